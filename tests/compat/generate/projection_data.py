"""Writes `stored/RELEASE/projection.tar.xz`: a projection's serial queue with failing events, and a concurrent one."""

import sys
from pathlib import Path

from tests.compat.installation import empty
from tests.kit.eventually import eventually

VIEWS = """
import os
import sys

import psycopg

import seapost

class Priced(seapost.Event, type="priced@1"):
    name: str

def projection(name, **options):
    return seapost.Projection(
        name,
        "1",
        consumer=name,
        tables=(f"public.{name}_1",),
        migration=f"create table public.{name}_1 (position int generated always as identity, name text);"
        f" grant select, insert on public.{name}_1 to seapost_consumer",
        **options,
    )

prices, counts = projection("prices"), projection("counts", concurrent=True)
shop = seapost.Application("shop")
shop.route(
    Priced,
    seapost.Destination("prices", projection=seapost.ProjectionTarget("prices", "1")),
    seapost.Destination("counts", projection=seapost.ProjectionTarget("counts", "1", concurrent=True)),
)

@prices.on(Priced)
def price(transaction, event, context):
    if "OUTAGE" in os.environ and event.name == "waiting":
        raise seapost.Retry(after_seconds=600)
    assert not ("OUTAGE" in os.environ and event.name == "failing")
    transaction.execute("insert into public.prices_1 (name) values (%s)", [event.name])

@counts.on(Priced)
def count(transaction, event, context):
    transaction.execute("insert into public.counts_1 (name) values (%s)", [event.name])

if __name__ == "__main__":
    with psycopg.connect("user=postgres") as connection:
        for name in sys.argv[1:]:
            seapost.append(connection, Priced(name=name))
"""
FAILED_OFTEN = "select from seapost.outbox_deliveries where status = 'pending' and attempt_count >= 5"


def write(site):
    """Of the events of `prices`, one has asked to wait, one has failed five times, and three have not been tried."""
    for name, text in {"seapost.toml": '[database]\ndsn = "user=postgres"\n', "views.py": VIEWS}.items():
        (site.folder / name).write_text(text, encoding="utf-8")
    site.run("seapost migrate --app views")
    for name in ("prices", "counts"):
        site.run(f"seapost projection cutover views:{name}")
    site.run("python views.py applied waiting failing")
    with site.start("dispatch --app views:prices.inbox --app views:counts.inbox", OUTAGE="1"):
        eventually(lambda: site.rows("postgres", FAILED_OFTEN), deadline_seconds=90)
    assert site.rows("postgres", "select name from prices_1") == [("applied",)]
    site.run("python views.py first second third")


if __name__ == "__main__":
    with empty() as installation:
        write(installation)
        installation.save(Path(sys.argv[1], "projection.tar.xz"))
