"""Dispatchers under `tenant_concurrency` (F23)."""

import asyncio
import random
from collections import Counter
from collections.abc import Sequence
from contextlib import AsyncExitStack
from dataclasses import replace

import pytest

from seapost.dispatcher.settings import DestinationSettings, DispatcherSettings
from seapost.model.delivery import Claim
from seapost.model.outcome import ErrorCode, Outcome, Retryable
from tests.kit.builders import BILLING
from tests.kit.database import TestDatabase
from tests.kit.dispatching import QUICK, ScriptedTransport, acknowledge_all, acknowledged, all_acknowledged, serving
from tests.kit.eventually import eventually_async
from tests.kit.kernel import Kernel
from tests.kit.seeds import new_seed
from tests.kit.tenants import append_of, by_tenant, limit, tenant_of

pytestmark = pytest.mark.req("CLM-01", "F23")


async def test_three_dispatchers_keep_one_limit(database: TestDatabase, lean_kernel: Kernel) -> None:
    """The consumer counts its own calls: with retries and lost answers, no tenant ever has more than three."""
    rng, running, most = random.Random(new_seed()), Counter[str](), Counter[str]()

    async def script(claims: Sequence[Claim]) -> Sequence[Outcome]:
        nonlocal most
        running.update(by_tenant(claims))
        most |= running
        await eventually_async(lambda: most.total() >= 9, what="every tenant at its limit")
        await asyncio.sleep(rng.uniform(0, 0.004))
        running.subtract(by_tenant(claims))
        failure = Retryable(ErrorCode.DEPENDENCY_UNAVAILABLE, answered=rng.random() < 0.7)
        return [failure if rng.random() < 0.05 else acknowledged(claim) for claim in claims]

    limit(lean_kernel, 3)
    for name in "abc":
        append_of(lean_kernel, name, 80)
    async with AsyncExitStack() as stack:
        for size in (1, 2, 500):
            settings = replace(QUICK, batch_size=size)
            await stack.enter_async_context(serving(database, (settings, ScriptedTransport(script))))
        await all_acknowledged(lean_kernel, 240)
    assert most == dict.fromkeys("abc", 3)


async def test_the_next_delivery_needs_no_poll(database: TestDatabase, lean_kernel: Kernel) -> None:
    """Without LISTEN and with a poll once a minute, the end of each call starts the next."""

    async def script(claims: Sequence[Claim]) -> Sequence[Outcome]:
        await asyncio.sleep(0.03)  # until the idle lane sleeps
        return await acknowledge_all(claims)

    limit(lean_kernel, 1)
    append_of(lean_kernel, "a", 5)
    consumer = (DestinationSettings(name=BILLING), ScriptedTransport(script))
    async with serving(database, consumer, settings=DispatcherSettings(poll_seconds=(60.0,)), listening=False):
        await all_acknowledged(lean_kernel, 5)


async def test_an_event_behind_an_older_backlog_needs_no_poll(database: TestDatabase, lean_kernel: Kernel) -> None:
    """Both were appended before the limit, into one shard. The dispatcher sorts on while the first tenant hangs."""
    released = asyncio.Event()

    async def script(claims: Sequence[Claim]) -> Sequence[Outcome]:
        if tenant_of(claims[0]) == "slow":
            await released.wait()
        return await acknowledge_all(claims)

    append_of(lean_kernel, "slow", 1_500)
    append_of(lean_kernel, "quick")
    limit(lean_kernel, 1)
    consumer = (DestinationSettings(name=BILLING, timeout_seconds=600), ScriptedTransport(script))
    async with serving(database, consumer, settings=DispatcherSettings(poll_seconds=(60.0,)), listening=False):
        try:
            await all_acknowledged(lean_kernel, 1)
        finally:
            released.set()


async def test_hanging_calls_of_one_tenant_leave_a_lane(database: TestDatabase, lean_kernel: Kernel) -> None:
    """Six calls hang without reporting progress, and there are four lanes. Another tenant is still served."""
    released = asyncio.Event()

    async def script(claims: Sequence[Claim]) -> Sequence[Outcome]:
        if tenant_of(claims[0]) == "slow":
            await released.wait()
        return await acknowledge_all(claims)

    limit(lean_kernel, 6)
    transport = ScriptedTransport(script)
    async with serving(database, (replace(QUICK, timeout_seconds=600), transport)):
        try:
            for number in range(1, 7):
                append_of(lean_kernel, "slow")
                await eventually_async(lambda number=number: len(transport.calls) == number, what="the next call")
            append_of(lean_kernel, "slow", 3)
            append_of(lean_kernel, "quick")
            await all_acknowledged(lean_kernel, 1)
            assert by_tenant(transport.delivered) == {"slow": 6, "quick": 1}
        finally:
            released.set()
        await all_acknowledged(lean_kernel, 10)


async def test_a_call_interleaves_its_tenants(database: TestDatabase, lean_kernel: Kernel) -> None:
    """A consumer that works through a call in order does not keep the later tenant waiting."""
    limit(lean_kernel, 4)
    append_of(lean_kernel, "a", 4)
    append_of(lean_kernel, "b", 2)
    transport = ScriptedTransport()
    async with serving(database, (QUICK, transport)):
        await all_acknowledged(lean_kernel, 6)
    assert "".join(map(tenant_of, transport.calls[0])) == "ababaa"
