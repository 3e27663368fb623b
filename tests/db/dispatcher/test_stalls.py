"""A transport that gets no request out is replaced, and the dispatcher says so if that does not help."""

import asyncio
import errno
from contextlib import asynccontextmanager
from dataclasses import replace

import pytest

from seapost import runtime
from seapost.dispatcher import link
from seapost.dispatcher.destination import OpenDestination
from seapost.model.outcome import ErrorCode, Retryable
from seapost.runtime.workers.dispatching import assemble_dispatcher
from seapost.transport import HttpTransport
from seapost.transport.address import AddressPolicy
from tests.kit.dispatching import DEFAULT_RECEIPTS, QUICK, QUICK_PROCESS, ScriptedTransport, all_acknowledged, serving
from tests.kit.eventually import eventually_async
from tests.kit.redelivery import retire

pytestmark = pytest.mark.req("DLV-22")

SETTINGS = replace(QUICK, timeout_seconds=0.5, breaker_open_seconds=0.01)


class Closing(ScriptedTransport):
    """Notes that it was closed."""

    is_closed = False

    async def aclose(self):
        """Note it."""
        self.is_closed = True


async def hang(_claims):
    """A transport that ignores its timeout."""
    await asyncio.Event().wait()


async def crash(_claims):
    """A transport with broken state."""
    raise RuntimeError("the client is closed")


async def unreachable(claims):
    """A transport that reports a consumer that is down."""
    return [Retryable(ErrorCode.DEPENDENCY_UNAVAILABLE, "unreachable-0", reached=False)] * len(claims)


@asynccontextmanager
async def running(database, open_transport):
    """A dispatcher with one replaceable destination."""
    destinations = [OpenDestination.replaceable(SETTINGS, open_transport)]
    options = {"receipts": DEFAULT_RECEIPTS, "settings": QUICK_PROCESS}
    async with assemble_dispatcher(database.dsn, destinations, **options) as (dispatcher, _):
        task = asyncio.create_task(dispatcher.run())
        try:
            yield dispatcher
        finally:
            dispatcher.stop()
            await task
            await destinations[0].transport.aclose()


def overdue(dispatcher):
    """What `/livez` fails for."""
    return [status.name for status in dispatcher.progress() if status.overdue]


@pytest.mark.parametrize("script", [hang, crash, unreachable])
async def test_a_new_transport_takes_over(database, lean_kernel, monkeypatch, script):
    """Also if the old one blames the network. The dispatcher closes the one that it built."""
    monkeypatch.setattr(link, "REPLACE_SECONDS", 0.3 if script is unreachable else 3_600)
    broken, fresh = Closing(script), Closing()
    lean_kernel.append_new(count=3)
    async with running(database, iter([broken, fresh]).__next__) as dispatcher:
        await all_acknowledged(lean_kernel, 3)
        assert overdue(dispatcher) == []
        await eventually_async(lambda: broken.is_closed)
        assert not fresh.is_closed
    assert fresh.is_closed


@pytest.mark.parametrize("script", [crash, hang])
async def test_a_stall_that_remains_is_reported_until_it_ends(database, lean_kernel, script):
    """By liveness, readiness and the destination's diagnosis."""
    transport, operator = ScriptedTransport(script), runtime.Operator(database.dsn)

    async def is_stuck():
        return (await operator.status()).diagnoses["billing"].code == "dispatcher_stuck"

    lean_kernel.append_new()
    async with running(database, lambda: transport) as dispatcher:
        await eventually_async(lambda: overdue(dispatcher) == ["billing/transport"])
        assert dispatcher.obstacles() == ["billing/transport: stalled"]
        await eventually_async(is_stuck)
        transport.script = ScriptedTransport().script
        await all_acknowledged(lean_kernel, 1)
        assert overdue(dispatcher) == dispatcher.obstacles() == []


async def test_a_consumer_that_is_down_is_no_stall(database, lean_kernel):
    """A restart of the dispatcher would not help."""
    transport = ScriptedTransport(unreachable)
    lean_kernel.append_new()
    async with running(database, lambda: transport) as dispatcher:
        await eventually_async(lambda: len(transport.calls) > 2 * link.STALLED_REQUESTS_MIN)
        assert overdue(dispatcher) == []


async def test_a_process_without_sockets_is_stalled(database, lean_kernel, monkeypatch):
    """The HTTP transport tells that from a consumer that is down, and the event uses no attempt."""

    def exhausted(*_):
        raise OSError(errno.EMFILE, "Too many open files")

    monkeypatch.setattr("seapost.transport.connector.CheckedResolver.new_socket", exhausted)
    lean_kernel.append_new()
    policy = AddressPolicy.allowing("127.0.0.1")
    async with running(database, lambda: HttpTransport("http://127.0.0.1:1", policy=policy)) as dispatcher:
        await eventually_async(lambda: overdue(dispatcher) == ["billing/transport"])
    assert lean_kernel.count("delivery_ready where failure_count = 0") == 1
    assert await retire_all(database, lean_kernel) == 0


async def retire_all(database, kernel):
    """The exit code of retiring every delivery."""
    event_ids = kernel.value("select array_agg(event_id) from seapost.outbox_events")
    return await asyncio.to_thread(retire, database, *event_ids)


async def test_a_transport_that_broke_during_a_call_leaves_doubt(database, lean_kernel):
    """It may have sent the request first."""
    transport = ScriptedTransport(crash)
    lean_kernel.append_new()
    async with running(database, lambda: transport):
        await eventually_async(lambda: lean_kernel.count("delivery_attempt_finish") > 0)
    assert await retire_all(database, lean_kernel) == 8


@pytest.mark.scenario(cases=3)
@pytest.mark.parametrize("reference", ["0123456789abcdef", "req-17"])
@pytest.mark.parametrize("message", [None, "busy"])
@pytest.mark.parametrize(("error", "code"), [(ErrorCode.TIMEOUT, 8), (ErrorCode.DEPENDENCY_UNAVAILABLE, 0)])
async def test_the_last_attempt_is_judged_by_the_code_it_had(database, lean_kernel, error, code, message, reference):
    """`policy_max_attempts` replaces that code, and a consumer's own reference says nothing about it."""

    async def fail(claims):
        return [Retryable(error, reference, message=message)] * len(claims)

    lean_kernel.append_new()
    async with serving(database, (replace(QUICK, max_attempts=1), ScriptedTransport(fail))):
        await eventually_async(lambda: lean_kernel.count(f"delivery_attempt_finish where error_ref = '{reference}'"))
    assert await retire_all(database, lean_kernel) == code
