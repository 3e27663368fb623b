"""`restored copy` leaves a copy of production nothing to deliver."""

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
from tests.kit.redelivery import Jobs, quarantined
from tests.kit.streams import has_step, stream

__all__ = ["stream"]
pytestmark = pytest.mark.req("RTY-06")


async def retire_all(database, folder, *flags):
    """Run the command with the operator's role."""
    (folder / "seapost.toml").write_text('[database]\nrole = "seapost_operator"\n')
    line = ("restored", "copy", "--dsn", database.dsn, *flags)
    return await asyncio.to_thread(commands.seapost, *line, folder=folder)


@pytest.mark.scenario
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
    for words in (
        one.kernel.connection.info.dbname,
        "reports: 4",
        "shop/report: the scheduled runs since",
        "Not confirmed",
    ):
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


async def test_a_running_redelivery_cannot_go_on(database, lean_kernel, tmp_path):
    """Both what it has queued and what it has yet to reach are retired."""

    def interrupt(_count):
        raise InterruptedError

    quarantined(lean_kernel, 5)
    jobs = await Jobs.open(database)
    preview = await jobs.preview()
    with pytest.raises(InterruptedError):
        await jobs.start(preview, key="repair", progress=interrupt)
    assert (await retire_all(database, tmp_path, "--yes")).code == 0
    job = await jobs.start(preview, key="repair")
    assert (job.state, job.processed) == ("cancelled", 2)
    assert [lean_kernel.count(name) for name in ("delivery_queue", "outbox_quarantine")] == [0, 0]
    assert lean_kernel.defects() == []


@pytest.mark.scenario
async def test_copies_of_both_ends_of_a_stream_deliver_only_what_comes_after(stream, tmp_path):
    """The producer has an unsent event, and the subscriber holds one behind a gap."""
    producer, subscriber = await stream.producer(), await stream.subscriber()
    stream.broker.drops = has_step(1)
    producer.append("a", 1, 2)
    async with producer.worker(), subscriber.worker():
        await producer.publishes()
        await subscriber.catches_up(stream.broker)
    producer.append("b", 3)
    held = "select from seapost.stream_event where envelope is not null"
    assert len(subscriber.rows(held)) == 1
    for one in (producer, subscriber):
        done = await retire_all(one.database, tmp_path, "--yes")
        assert done.code == 0, done
    assert subscriber.rows(held) == []
    producer.append("c", 4)
    assert (await producer.run("destination resume out"))[0] == 0
    subscriber.connection.execute("update seapost.database_role set subscribers = '{}'")  # as on a broker of its own
    async with producer.worker(), subscriber.worker():
        await producer.publishes()
        await subscriber.catches_up(stream.broker)
    assert subscriber.applied() == [4]
