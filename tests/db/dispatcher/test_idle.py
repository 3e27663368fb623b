"""Idle destinations share one poll and one heartbeat, and the poll misses no work."""

from collections import Counter
from datetime import timedelta

import pytest

from seapost.dispatcher import DestinationSettings
from seapost.dispatcher.destination import OpenDestination
from seapost.dispatcher.poll import POLLS_PER_CLAIM
from seapost.runtime.workers.dispatching import assemble_dispatcher
from seapost.store import delivery, dispatcher, health
from tests.kit.builders import BILLING, PLACED, ROUTES
from tests.kit.dispatching import DEFAULT_RECEIPTS, QUICK, ScriptedTransport, all_acknowledged, destination, serving
from tests.kit.eventually import eventually_async
from tests.kit.tenants import append_of, fair, tenant_in

pytestmark = pytest.mark.req("F72")

NAMES = [f"idle-{number}" for number in range(30)]


async def test_one_query_polls_for_all_idle_destinations(database, lean_kernel, monkeypatch):
    """They neither claim nor report one by one, and without notifications the poll alone finds an event."""
    calls = Counter()

    def count(module, name):
        function = getattr(module, name)

        async def counted(*arguments, **keywords):
            calls[name] += 1
            return await function(*arguments, **keywords)

        monkeypatch.setattr(module, name, counted)

    for module, name in ((delivery, "claim"), (dispatcher, "due"), (health, "report")):
        count(module, name)
    lean_kernel.route("2", {**ROUTES, "idle.happened@1": NAMES})
    others = [(destination(name), ScriptedTransport()) for name in NAMES]
    async with serving(database, (QUICK, ScriptedTransport()), *others, listening=False) as service:
        await eventually_async(lambda: all(loops.is_idle for loops in service.dispatcher._loops.values()))
        await eventually_async(lambda: lean_kernel.count("live_dispatchers") == len(NAMES) + 1)
        calls.clear()
        await eventually_async(lambda: calls["due"] >= 2 * POLLS_PER_CLAIM)
        assert calls["claim"] <= calls["due"] / 2
        assert calls["report"] < len(NAMES)
        monkeypatch.setattr("seapost.dispatcher.poll.POLLS_PER_CLAIM", 10**9)
        lean_kernel.append_new(PLACED)
        await all_acknowledged(lean_kernel, 1)


def test_the_poll_names_a_destination_exactly_when_a_claim_has_work(lean_kernel):
    """Each kind of waiting delivery, in a tenant shard other than the first."""
    kernel = lean_kernel

    def due():
        return [name for (name,) in kernel.rows("select seapost.dispatcher_due_v1(%s)", [BILLING, "unknown"])]

    fair(kernel, 8)
    assert due() == []
    append_of(kernel, tenant_in(kernel, 5, 8))
    assert due() == [BILLING]
    kernel.run("select seapost.destination_set_paused_v1(%s, true, 'test')", BILLING)
    assert due() == []
    kernel.run("select seapost.destination_set_paused_v1(%s, false, 'test')", BILLING)
    claim = kernel.claim_one()
    assert due() == []
    kernel.retry(claim, lost=True, delay=timedelta())
    assert due() == [BILLING]
    kernel.retry(*kernel.claim(suspects=True), delay=timedelta(hours=1))
    assert due() == []


async def test_the_pool_has_a_ceiling(database):
    """Thirty destinations leave the server's connections to the application."""
    destinations = [OpenDestination(DestinationSettings(name=name), ScriptedTransport()) for name in NAMES]
    async with assemble_dispatcher(database.dsn, destinations, receipts=DEFAULT_RECEIPTS) as (running, _):
        assert running._context.pool.max_size == 8
