"""Writes `stored/RELEASE/reminders.tar.xz`: a schedule, named and cancelled events, and a tenant at its limit."""

import asyncio
import sys
from datetime import UTC, datetime, timedelta
from pathlib import Path

import psycopg

import seapost
from seapost.runtime import apply_routes
from tests.compat import since
from tests.compat.installation import empty
from tests.compat.reminders import ACME, ReminderDue, application, worker
from tests.kit.eventually import eventually_async

HOLD = """select seapost.inbox_hold_v1('mail', gen_random_uuid(), array[event_id], '{null}', '1 minute')
from seapost.delivery_lease"""


async def _deliver(site):
    async with worker(site):
        await eventually_async(lambda: site.deliveries("outbox") == {"acknowledged": 1, "quarantined": 1})


def write(site, release):
    """Leave one reminder in each state. All but `waiting` are due by now."""
    site.run("seapost init")
    apply_routes(application(), site.dsn("outbox"))
    soon, distant = (datetime.now(UTC) + timedelta(days=days) for days in (1, 9 * 365))
    with psycopg.connect(site.dsn("outbox")) as connection:
        connection.execute("create table sent (text text)")
        connection.execute("grant insert on sent to seapost_consumer")
        for text in ("sent", "rejected"):
            seapost.append(connection, ReminderDue(text=text), name=text)
    asyncio.run(_deliver(site))
    with psycopg.connect(site.dsn("outbox")) as connection:
        for text in ("leased", "at-limit"):
            seapost.append(connection, ReminderDue(text=text), tenant=ACME)
        for text, not_before in {"cancelled": soon, "replaced": soon, "waiting": distant}.items():
            seapost.append(connection, ReminderDue(text=text), name=text, not_before=not_before)
        connection.commit()
        assert seapost.cancel(connection, name="cancelled")
        assert seapost.replace(connection, ReminderDue(text="replacement"), name="replaced", not_before=soon).previous
    assert site.claim("outbox", "mail", 10) == ["organization/acme"]
    if release in since("0.5.0"):  # the crashed process also owned the event's function
        assert len(site.rows("outbox", HOLD)) == 1


if __name__ == "__main__":
    with empty() as installation:
        write(installation, Path(sys.argv[1]).name)
        installation.save(Path(sys.argv[1], "reminders.tar.xz"))
