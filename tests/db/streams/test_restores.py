"""A restored subscriber is not `ok` until it can tell that nothing is lost, also if its producer was restored too."""

from datetime import UTC, datetime, timedelta

import pytest

import seapost
from tests.kit.streams import Changed, stream

__all__ = ["stream"]

pytestmark = pytest.mark.req("STR-04")


async def _lose_two(stream):
    """The subscriber applies 1, 2 and 3, and is restored to 1. Return both services and the producer's backup."""
    shop, books = await stream.producer(), await stream.subscriber()
    async with shop.worker(), books.worker():
        shop.append("a", 1)
        await books.applies(1)
        await shop.publishes()
    backups = shop.back_up(), books.back_up()
    async with books.worker():
        async with shop.worker():
            shop.append("a", 2, 3)
            await books.applies(3)
            await shop.publishes()
        await books.catches_up(stream.broker)
    books.restore(backups[1])
    books.connection.execute("update seapost.stream_subscription set grace = '1 h'")
    return shop, books, backups[0]


@pytest.mark.scenario
@pytest.mark.parametrize("is_snapshot", [False, True])
async def test_both_restored_the_subscriber_reads_the_broker_again(stream, is_snapshot):
    """A snapshot of the disk is the same incarnation in a new server process, so only the broker's position tells."""
    shop, books, backup = await _lose_two(stream)
    shop.restore(backup)
    if is_snapshot:
        books.connection.execute("update seapost.stream_position set identity = seapost.incarnation_identity()")
        books.connection.execute("update seapost.stream_position set server_started_at = now()")
    async with shop.worker(), books.worker():
        await books.applies(3)
        await books.reaches(state="ok")
        shop.append("a", 2)
        await books.reaches(state="forked", forked_keys=1)
    assert books.applied() == [1, 2, 3]


@pytest.mark.scenario
@pytest.mark.parametrize("history", ["none", "wiped"])
async def test_both_restored_without_history_waits_for_an_operator(stream, history):
    """The advice clears the state."""
    shop, books, backup = await _lose_two(stream)
    shop.restore(backup)
    if history == "wiped":
        stream.broker.wipe()
    stream.broker.keeps_history = history != "none"
    async with shop.worker(), books.worker():
        shop.append("b", 4)
        await books.applies(2)
        await books.reaches(state="restored", awaited=0, lag=0)
        await books.catches_up(stream.broker)
        assert (await books.run("stream status"))[0] == 7
        [advice] = await books.advice()
        assert (await books.run(advice))[1]["dismissed"] == 1
        await books.reaches(state="ok")


@pytest.mark.scenario
async def test_a_restored_subscriber_is_never_ok_before_it_has_everything(stream):
    """Not before intake starts, nor before the next heartbeat, nor while what that names is awaited."""
    shop, books, backup = await _lose_two(stream)
    stream.server.drop(backup)
    stream.broker.keeps_history = False
    books.values["subscriptions"]["orders"]["gap_seconds"] = 60
    assert books.status()["state"] == "restored"
    async with books.worker():
        await books.reaches(lag=0, state="restored")
        async with shop.worker():
            await books.reaches(awaited=1)
            await books.catches_up(stream.broker)
            assert books.status()["state"] == "restored"
            await shop.run("stream republish out --case OPS-1 --yes")
            await books.reaches(state="ok")
            assert books.rows("select count(*) from seapost.event") == [(3,)]


@pytest.mark.slow
async def test_a_restart_is_no_restore(stream):
    """Even if the broker has been wiped and the producer has a new branch."""
    shop, books = await stream.producer(), await stream.subscriber()
    for step in (1, 2):
        async with shop.worker(), books.worker():
            shop.append("a", step)
            await books.applies(step)
            await books.reaches(state="ok")
            await shop.publishes()
        stream.broker.wipe()
        books.connection.execute("update seapost.stream_position set server_started_at = now()")
        shop.connection.execute("update seapost.stream_chain set home = ''")


@pytest.mark.scenario
@pytest.mark.req("DLY-02")
@pytest.mark.parametrize("key", ["a", None])
async def test_a_copy_s_delayed_events_are_applied_once_unless_the_original_has_cancelled_them(stream, key):
    """The copy publishes both."""
    east, west, books = await stream.producer(), await stream.producer(), await stream.subscriber()
    async with east.worker():
        east.append("c", 1)
        await east.publishes()
    soon = datetime.now(UTC) + timedelta(seconds=1)
    east.append("b", 2, not_before=soon)
    with east.connection.transaction():
        options = {"key": key, "revision": 3} if key else {}
        event = seapost.append(east.connection, Changed(step=3), not_before=soon, **options)
    west.restore(east.back_up())
    with east.database.connect("producer") as connection:
        assert seapost.cancel(connection, event)
    async with books.worker(), east.worker():
        await books.applies(2)
        async with west.worker():
            await books.reaches(state="rejected", rejected=1, held=0, producers=2)
            await west.publishes()
            await books.catches_up(stream.broker)
            assert books.rows("select reason, event_id from seapost.stream_rejections") == [("cancelled", event)]
            await books.run((await books.advice())[0])
            await books.reaches(state="ok")
    assert books.applied() == [1, 2]
