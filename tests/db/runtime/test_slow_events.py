"""A slow event holds only itself, on every transport and with the default settings."""

import asyncio
import json
from contextlib import AsyncExitStack, asynccontextmanager
from types import SimpleNamespace

import pytest

import seapost
from seapost import runtime
from seapost.dispatcher import slots
from seapost.runtime.keys import ensure_pair
from tests.kit.broker import servers
from tests.kit.eventually import eventually_async
from tests.kit.serving import serving
from tests.kit.webhooks import NEW, endpoint, status

pytestmark = pytest.mark.req("DLV-21")

TRANSPORTS = ["in process", "http", "nats", "webhook"]


class Placed(seapost.Event, type="order.placed@1", producer="shop"):
    """An order."""

    name: str


@asynccontextmanager
async def shop(database, folder, transport, *, ordered=False, is_effect=True, **destination):  # noqa: C901
    """A worker whose consumer holds each event named `slow…` until `release` is set."""
    seen = SimpleNamespace(started=[], observed=[], release=asyncio.Event())

    async def handle(name):
        seen.started.append(name)
        if name.startswith("slow"):
            await seen.release.wait()

    async def answer(request):
        await handle(json.loads(request.body)["data"]["name"])
        return status(204)

    async def effect(event):
        await handle(event.name)

    async def handler(_transaction, event):
        await handle(event.name)

    def place(*names, key=None):
        with runtime.connect(database.dsn) as connection, connection.transaction():
            for name in names:
                seapost.append(connection, Placed(name=name), key=key or name, revision="next")

    application, inbox = seapost.Application("shop"), seapost.Inbox("billing")
    application.route(Placed, seapost.Destination("billing", webhook=transport == "webhook", ordered=ordered))
    if is_effect:
        inbox.effect(Placed)(effect)
    else:
        inbox.consumer(Placed)(handler)
    await runtime.apply_routes_async(application, database.dsn)
    ensure_pair(folder / "key.pem", folder / "key.pub")
    values = {
        "database": {"dsn": database.dsn},
        "workload": {"private_key_file": folder / "key.pem"},
        "receiver": {"public_key_files": [folder / "key.pub"], "concurrency_max": 5},
    }
    admin = database.connect(autocommit=True)
    seen.place, seen.count = place, lambda table: admin.execute(f"select count(*) from seapost.{table}").fetchone()[0]  # noqa: S608
    async with AsyncExitStack() as stack:
        settings = runtime.load_settings(values)
        if transport == "http":
            url = await stack.enter_async_context(serving(runtime.Receiver(inbox, settings=settings)))
            destination |= {"url": url, "allow_networks": ["127.0.0.1"]}
        elif transport == "nats":
            destination |= {"url": stack.enter_context(servers(folder / "nats")).url}
            await stack.enter_async_context(runtime.Consumer(inbox, url=destination["url"], settings=settings))
        elif transport == "webhook":
            url, _ = await stack.enter_async_context(endpoint(answer))
            destination |= {"url": url, "allow_networks": ["127.0.0.1"], "webhook_secrets": [NEW]}
        worker = runtime.Worker(
            *([inbox] if transport == "in process" else []),
            settings=runtime.load_settings(values | {"destinations": {"billing": destination}}),
            on_outcome=lambda claim, _: seen.observed.append(claim.fence.event_id),
        )
        await stack.enter_async_context(worker)
        stack.callback(seen.release.set)
        seen.calls = worker._running[0]._loops["billing"].slots.heartbeats
        yield seen


async def start_one_by_one(seen, number):
    """Each slow event gets a call of its own."""
    for name in (f"slow-{one}" for one in range(number)):
        seen.place(name)
        await eventually_async(lambda name=name: name in seen.started, what=f"the start of {name}")


async def finish(seen, number):
    """Every event was started, attempted and observed once."""
    seen.release.set()
    await eventually_async(lambda: seen.count("delivery_acknowledgement") == number)
    assert len(seen.started) == len(seen.observed) == seen.count("delivery_attempt_start") == number
    await eventually_async(lambda: not seen.calls, what="the end of the slow calls")


@pytest.mark.scenario(cases=1)
@pytest.mark.parametrize("transport", TRANSPORTS)
async def test_a_quick_event_passes_slow_ones(database, tmp_path, transport):
    """More slow calls than there are lanes, and than the receiver's `concurrency_max`."""
    async with shop(database, tmp_path, transport) as seen:
        await start_one_by_one(seen, 7)
        seen.place("quick")
        await eventually_async(lambda: seen.count("delivery_acknowledgement") == 1)
        await finish(seen, 8)


@pytest.mark.scenario(cases=2)
@pytest.mark.parametrize("transport", TRANSPORTS)
async def test_a_key_goes_on_while_an_event_of_its_batch_is_slow(database, tmp_path, transport):
    """The first revision shares a call with the slow event, and the later ones need its acknowledgement."""
    async with shop(database, tmp_path, transport, ordered=True, lanes=2) as seen:
        with database.connect() as connection:
            for name, key in (("slow", "a"), ("after-slow", "a"), ("1", "b"), ("2", "b"), ("3", "b")):
                seapost.append(connection, Placed(name=name), key=key, revision="next")
        await eventually_async(lambda: seen.count("delivery_acknowledgement") == 3)
        assert [name for name in seen.started if name != "slow"] == ["1", "2", "3"]
        await finish(seen, 5)


async def test_transactional_handlers_pass_each_other(database, tmp_path):
    """Their capacity is the consumer's connections."""
    async with shop(database, tmp_path, "in process", is_effect=False) as seen:
        await start_one_by_one(seen, 6)
        seen.place("quick")
        await eventually_async(lambda: seen.count("delivery_acknowledgement") == 1)
        await finish(seen, 7)


async def test_an_explicit_number_of_lanes_limits_all_calls(database, tmp_path):
    """Outcomes are still settled early, and the lease of the slow event alone is renewed."""
    async with shop(database, tmp_path, "in process", lanes=1, lease_seconds=3, renew_before_seconds=2.9) as seen:
        seen.place("slow", "beside")
        await eventually_async(lambda: seen.count("delivery_acknowledgement") == 1)
        seen.place("behind")
        await eventually_async(lambda: seen.count("delivery_lease where expires_at > created_at + '4 s'") == 1)
        assert sorted(seen.started) == ["beside", "slow"]
        await finish(seen, 3)


async def test_claims_stop_at_the_bound_of_slow_calls(database, tmp_path, monkeypatch):
    """Two slow calls give up their slots, and four more calls then keep theirs."""
    monkeypatch.setattr(slots, "SLOW_REQUESTS_MAX", 2)
    async with shop(database, tmp_path, "in process", batch_size=1, lease_seconds=3) as seen:
        seen.place(*(f"slow-{one}" for one in range(10)))
        await eventually_async(lambda: seen.count("delivery_lease where expires_at > created_at + '4.5 s'") >= 6)
        assert (seen.count("delivery_lease"), len(seen.calls)) == (6, 6)
        await finish(seen, 10)


async def test_a_handler_that_turns_slow_releases_its_shared_transaction(database, tmp_path):
    """The events behind it do not wait for its end."""
    async with shop(database, tmp_path, "in process", is_effect=False, timeout_seconds=3_600) as seen:
        seen.place(*map(str, range(100)))
        await eventually_async(lambda: seen.count("delivery_acknowledgement") == 100)
        seen.place("slow", "a", "b")
        await eventually_async(lambda: seen.count("delivery_acknowledgement") == 102)


async def test_many_idle_inboxes_share_one_connection(database):
    """Readiness is still checked, and an inbox connects when it gets an event."""
    application, seen = seapost.Application("shop"), []
    application.route(Placed, "inbox-0")
    await runtime.apply_routes_async(application, database.dsn)
    inboxes = [seapost.Inbox(f"inbox-{number}") for number in range(20)]
    for inbox in inboxes:
        inbox.consumer(Placed)(lambda _transaction, event: seen.append(event.name))
    sessions = "select count(*) from pg_stat_activity where datname = current_database() and application_name ~ 'inbox'"
    worker = runtime.Worker(*inboxes, dsn=database.dsn)
    async with worker:
        await eventually_async(lambda: not worker.problems())
        with runtime.connect(database.dsn) as connection:
            assert connection.execute(sessions).fetchone() == (1,)
            seapost.append(connection, Placed(name="a"))
        await eventually_async(lambda: seen == ["a"])
