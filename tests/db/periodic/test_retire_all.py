"""`destination retire-all` leaves a copy of production nothing to deliver."""

from __future__ import annotations

import asyncio
from datetime import timedelta

import psycopg
import pytest

import seapost
from seapost.runtime import Worker
from tests.db.periodic.test_ticks import HOUR, Due, appended, inbox, shop
from tests.db.periodic.test_turns import Hourly
from tests.kit import commands
from tests.kit.kernel import Kernel

pytestmark = pytest.mark.req("RTY-06")


async def retire_all(database, folder, *flags):
    """Run the command with the operator's role."""
    (folder / "seapost.toml").write_text('[database]\nrole = "seapost_operator"\n')
    line = ("destination", "retire-all", "--case", "staging", "--dsn", database.dsn, *flags)
    return await asyncio.to_thread(commands.seapost, *line, folder=folder)


async def test_a_copy_delivers_only_what_comes_after(strict_database, tmp_path):
    """Waiting, blocked, leased, quarantined and delayed deliveries end, and so do missed ticks."""
    database = strict_database
    one = Hourly(database, seapost.Destination("reports", ordered=True))
    await one.wait(3 * HOUR)
    one.kernel.quarantine(*one.kernel.claim("reports"))
    assert one.claim("audit") == [1]
    with database.connect() as connection:
        seapost.append(connection, Due(), occurred_at=one.clock.start, not_before=timedelta(hours=2.5))
    one.clock.advance(2 * HOUR + 1)
    asked = (await retire_all(database, tmp_path)).stderr
    for words in (one.kernel.connection.info.dbname, "reports: 4", "shop/report: the ticks since", "Not confirmed"):
        assert words in asked
    done = await retire_all(database, tmp_path, "--yes")
    assert "8 deliveries retired" in done.stdout, done.stderr
    assert one.kernel.rows("select distinct status from seapost.outbox_deliveries") == [("retired",)]
    assert one.kernel.value("select count(*) from seapost.audit_record where action = 'redelivery.retire_all'") == 1
    await one.wait(HOUR)
    assert (appended(database), one.claim(), one.claim("audit"), one.kernel.defects()) == (
        [0, 1, 2, 3, 6],
        [6],
        [6],
        [],
    )


async def test_it_refuses_while_a_dispatcher_is_connected(database, tmp_path):
    """As on production, or before a dispatcher's first heartbeat."""
    database.route(shop(None))
    with database.connect() as connection:
        seapost.append(connection, Due(), not_before=timedelta(days=1))
    with psycopg.connect(database.dsn, application_name="seapost-dispatcher"):
        assert "a dispatcher is connected" in (await retire_all(database, tmp_path, "--yes")).stderr
    async with Worker(inbox([]), dsn=database.dsn):
        assert "a dispatcher is connected" in (await retire_all(database, tmp_path, "--yes")).stderr
    assert Kernel(database.connect()).count("delivery_ready") == 1
