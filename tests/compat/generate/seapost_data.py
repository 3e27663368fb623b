"""Writes `stored/RELEASE/seapost.tar.xz`: an outbox, a consumer with a projection, an archive, settings and keys."""

import shutil
import sys
from datetime import UTC, datetime
from importlib import import_module
from pathlib import Path

import psycopg

from tests.compat.installation import empty
from tests.kit.eventually import eventually

DISPATCH = "dispatch --app shop:billing --app shop:orders.inbox"
DESTINATION = "\n[destinations.{}]\nbatch_size = 100\nlanes = 1\nlease_seconds = 10.0\ntimeout_seconds = 5.0\n"
RETRYING = "select from seapost.outbox_deliveries where status = 'pending' and attempt_count = 1"
TERMINATE = """select pg_terminate_backend(pid, 10000) from pg_stat_activity
where datname = 'outbox' and backend_type = 'client backend' and pid <> pg_backend_pid()"""


def _deliveries(site):
    return site.deliveries("outbox", "billing", "views")


def write(site, release):
    """Leave one order in each state, and from 0.2.0 on the parcels of a second application."""
    tracking = None if release == "0.1.0" else import_module(f"{__package__}.tracking_data")
    shutil.copy(Path(__file__).with_name("shop.py"), site.folder)
    site.run("seapost init")
    with (site.folder / "seapost.toml").open("a", encoding="utf-8") as file:
        file.write(DESTINATION.format("billing") + DESTINATION.format("views"))
    with psycopg.connect(site.dsn("consumer")) as connection:
        connection.execute("create table invoices (order_id text, note text, cents int)")
    site.run("seapost routes apply shop:application --consumer")
    site.run("seapost routes apply shop:application")
    site.run("seapost projection register shop:orders --consumer")
    if tracking:
        tracking.write_history(site)

    site.run("python shop.py archived-1 archived-2")
    with site.start(DISPATCH):
        eventually(lambda: _deliveries(site) == {"acknowledged": 4})
    site.run("python shop.py retrying quarantined")
    with site.start(DISPATCH, SHOP_OUTAGE="1"):
        expected = {"acknowledged": 6, "pending": 1, "quarantined": 1}
        eventually(lambda: _deliveries(site) == expected and site.rows("outbox", RETRYING))
    site.run(f"seapost archive run --to archives --before {datetime.now(UTC):%Y-%m-%dT%H:%M:%S}")

    # The dispatcher is killed after the consumers have committed, while this lock blocks its acknowledgements.
    site.run("python shop.py unacknowledged")
    with psycopg.connect(site.dsn("outbox")) as connection:
        connection.execute("lock table seapost.delivery_acknowledgement in share mode")
        with site.start(DISPATCH):
            both = "select from invoices join orders_1 using (order_id) where order_id = 'unacknowledged'"
            eventually(lambda: site.rows("consumer", both))
        connection.execute(TERMINATE)

    site.run("python shop.py leased")
    site.claim("outbox", "billing", 1)
    site.run("python shop.py pending")
    if tracking:
        tracking.write_backlog(site)


if __name__ == "__main__":
    with empty() as installation:
        write(installation, Path(sys.argv[1]).name)
        installation.save(Path(sys.argv[1], "seapost.tar.xz"))
