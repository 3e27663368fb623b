"""Writes `stored/RELEASE/gained.tar.xz`: a projection version that has gained a type, and lacks its earlier events."""

import sys
from pathlib import Path

from tests.compat.installation import empty
from tests.e2e.shop_release import RELEASE
from tests.kit.eventually import eventually

APPEND = """
import sys
import psycopg
import seapost
import sales

with psycopg.connect("user=postgres dbname=outbox") as connection:
    for kind, key, cents in (one.split(":") for one in sys.argv[1:]):
        seapost.append(connection, getattr(sales, kind)(cents=int(cents)), key=key, revision="next")
"""


def _deploy(site, events):
    source = RELEASE.format(versions=f"version('1', {events})", declared="")
    (site.folder / "sales.py").write_text(source, encoding="utf-8")
    site.run("seapost migrate --app sales")


def write(site):
    """Two refunds precede their handler, and a third waits for it."""
    site.run("seapost init")
    (site.folder / "append.py").write_text(APPEND, encoding="utf-8")
    _deploy(site, "Paid")
    site.run("seapost projection cutover sales:sales --consumer")
    site.run("python append.py Paid:a:1000 Paid:b:200 Refunded:a:300 Refunded:c:40")
    with site.start("dispatch --app sales:served"):
        eventually(lambda: site.deliveries("outbox") == {"acknowledged": 2}, deadline_seconds=60)
    _deploy(site, "Paid, Refunded")
    site.run("seapost projection register sales:sales --consumer")
    site.run("python append.py Refunded:b:50")
    assert site.rows("consumer", "select has_gained_types from seapost.projection_rebuild") == [(True,)]


if __name__ == "__main__":
    with empty() as installation:
        write(installation)
        installation.save(Path(sys.argv[1], "gained.tar.xz"))
