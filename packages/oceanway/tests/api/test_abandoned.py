"""In an outage, only reported usage delays a cancelled caller of `meter` for long."""

import asyncio
import gc
from contextlib import nullcontext, suppress

import pytest

from oceanway.client import AsyncClient, InvalidRequest, Unavailable, async_calls, transport

USAGE = {"input_tokens": 1000, "output_tokens": 200}
GRACE_SECONDS = 0.05
HOLD = "Run a may keep its reservation until it expires"


@pytest.fixture
def service(api, tenant, client, monkeypatch):
    """Give an async client with a short grace period."""
    for module in (transport, async_calls):
        monkeypatch.setattr(module, "GRACE_SECONDS", GRACE_SECONDS)
    client.publish_prices("large-model", {"input_tokens": 2, "output_tokens": 10}, per=1_000_000)
    return AsyncClient(api.url, api.key(tenant))


def abandon(service, monkeypatch, place, *, outage_seconds, ending):
    """Cancel a call when its request `place` meets an outage; return how many such requests outlasted the outage."""
    method = "admit" if place == "admission" else "close_run"
    send, answered, callers = getattr(service, method), [], []

    async def delayed(*arguments, **options):
        if callers and place != "block":
            callers.pop().cancel()
        await asyncio.sleep(outage_seconds)
        answered.append(method)
        return await send(*arguments, **options)

    async def call():
        async with service.meter("acme", "large-model", reserve="0.1", run_id="a") as metered:
            if place == "report":
                try:
                    await metered.report(USAGE)
                finally:
                    asyncio.current_task().cancel()  # again, or the block itself would wait for the report
            elif place == "block":
                callers.pop().cancel()
                await asyncio.Event().wait()

    async def main():
        async with service if ending == "close" else nullcontext():
            callers.append(caller := asyncio.create_task(call()))
            await asyncio.wait([caller])
            assert caller.cancelled()
            if ending == "never":
                await asyncio.wait(asyncio.all_tasks() - {asyncio.current_task()})

    monkeypatch.setattr(service, method, delayed)
    asyncio.run(main())
    gc.collect()  # asyncio would now log an exception that was never read
    return len(answered)


@pytest.mark.parametrize("ending", ["close", "loop"])
@pytest.mark.parametrize("place", ["admission", "block", "exit"])
def test_a_call_without_usage_gives_up_and_logs_its_hold(service, monkeypatch, caplog, place, ending):
    """Neither the block, nor `close`, nor the end of the event loop waits for the outage to end."""
    assert abandon(service, monkeypatch, place, outage_seconds=20, ending=ending) == 0
    assert [one.partition(":")[0] for one in caplog.messages] == [HOLD]


@pytest.mark.parametrize(
    ("place", "ending"), [("report", "close"), ("report", "loop"), ("admission", "never"), ("block", "never")]
)
def test_a_report_and_a_lasting_loop_outlast_the_outage(service, client, monkeypatch, caplog, place, ending):
    """The call is closed, and leaves no hold."""
    assert abandon(service, monkeypatch, place, outage_seconds=3 * GRACE_SECONDS, ending=ending)
    assert client.run("a").outcome == {"report": "succeeded", "admission": "failed", "block": "expired"}[place]
    assert (client.account("acme").reserved, caplog.messages) == (0, [])


@pytest.mark.parametrize(("error", "logged"), [(Unavailable, [f"{HOLD}: no"]), (InvalidRequest, [])])
async def test_a_failed_admission_is_logged_if_it_may_be_stored(service, monkeypatch, caplog, error, logged):
    """A refusal holds nothing."""

    async def fail(*_arguments, **_options):
        raise error("no")

    monkeypatch.setattr(service, "admit", fail)
    async with service:
        with suppress(TimeoutError):
            async with asyncio.timeout(0), service.meter("acme", "large-model", reserve="0.1", run_id="a"):
                pytest.fail("the call was not admitted")
    assert caplog.messages == logged
