"""A subscriber that needs a person says so through Python's logging."""

from types import SimpleNamespace
from typing import get_args

import pytest

from seapost.model.streams import State
from seapost.store import streams as store
from seapost.streams import watch
from tests.kit.eventually import eventually_async
from tests.kit.streams import ChangedAgain, stream

__all__ = ["stream"]

pytestmark = pytest.mark.req("STR-04")


@pytest.fixture(autouse=True)
def _quick_looks(monkeypatch):
    monkeypatch.setattr(watch, "LOOK_SECONDS", 0.05)


def logged(caplog, event):
    """The records of one kind."""
    return [one for one in caplog.records if one.name == "seapost.streams" and one.seapost["event"] == event]


@pytest.mark.scenario
async def test_a_stall_is_an_error_with_its_remedy(stream, caplog):
    """Intake has only the producer's role."""
    shop, books = await stream.producer(), await stream.subscriber(gap_seconds=30)
    shop.append("a", 1, kind=ChangedAgain)
    async with shop.worker(), books.worker():
        await eventually_async(lambda: logged(caplog, "stream.subscription_stalled"), deadline_seconds=30)
    [record] = logged(caplog, "stream.subscription_stalled")
    assert (record.levelname, record.seapost["state"]) == ("ERROR", "version_not_routed")
    assert "route it, or declare it without a route" in record.getMessage()


async def test_a_subscriber_without_its_broker_logs_that_it_has_stopped(stream, caplog, monkeypatch):
    """Intake itself gets nowhere."""
    monkeypatch.setattr(watch, "GRACE_SECONDS", 0)
    books = await stream.subscriber()
    stream.broker.is_down = True
    async with books.worker():
        await eventually_async(
            lambda: any(one.seapost["state"] == "stopped" for one in logged(caplog, "stream.subscription_stalled")),
            deadline_seconds=30,
        )


@pytest.mark.scenario
async def test_a_state_that_cannot_be_read_is_logged_once(stream, caplog, monkeypatch):
    """Events are still applied."""
    reads, read = [], store.subscriptions
    monkeypatch.setattr(store, "subscriptions", lambda connection: reads.append(1) or read(connection))
    shop, books = await stream.producer(), await stream.subscriber()
    books.connection.execute("revoke select on seapost.stream_subscriptions from seapost_producer")
    shop.append("a", 1)
    async with shop.worker(), books.worker():
        await books.applies(1)
        await eventually_async(lambda: len(reads) > 5 and logged(caplog, "stream.state_unreadable"))
    assert len(logged(caplog, "stream.state_unreadable")) == 1


@pytest.mark.parametrize("state", sorted({*get_args(State)} - {"ok"}))
def test_each_state_is_logged_when_it_begins_and_then_hourly(state, monkeypatch):
    """Looks are a minute apart, and one in the third hour finds `ok`."""
    may_end = state in {"stopped", "paused", "blocked", "silent", "restored", "upstream", "disagreement"}
    watching, minutes = watch.SubscriptionWatch("orders"), []
    monkeypatch.setattr(watch, "_LOG", SimpleNamespace(error=lambda *_, **__: minutes.append(minute)))
    for minute in range(150):
        watching.observe(SimpleNamespace(state="ok" if minute == 130 else state, advice=""), minute * 60)
    assert minutes == ([5, 65, 125, 136] if may_end else [0, 60, 120, 131])
