"""The manual's recipes, and `meter` blocks that are cancelled."""

import asyncio
from contextlib import suppress
from decimal import Decimal

import pytest
from fastapi import HTTPException
from pydantic import BaseModel

from oceanway.client import AsyncClient, InvalidRequest, Unavailable
from packages.oceanway.tests.kit.recipes import examples, recipes, tutorial
from tests.kit.cancelling import cancel_at_each_await
from tests.providers import answers

PRICES = {"input_tokens": 2, "output_tokens": 10, "input_tokens__flex": 1, "output_tokens__flex": 5}
WHOLE, SEARCH = Decimal("0.004"), Decimal("0.01")
USAGE = {"input_tokens": 1000, "output_tokens": 200}


class Event(BaseModel, extra="allow"):
    """An SDK's event."""


async def chunks():
    """Anthropic's stream, whose fourth event has the count."""
    for event in answers.MESSAGE_EVENTS:
        yield Event(**event)


@pytest.fixture
def service(api, tenant, client):
    """Give an async client as a module has it, and the manual's price book."""
    client.publish_prices("large-model", PRICES | {"web_search_requests": 10_000}, per=1_000_000)
    return AsyncClient(api.url, api.key(tenant), retry_seconds=0)


def books(client):
    """What is held, and what is charged."""
    account = client.account("acme")
    return account.reserved, account.charged


@pytest.mark.parametrize("version", ["2.3", "2.4"])
async def test_a_customer_who_hangs_up_pays_what_the_provider_charges(service, client, version):
    """After each event in turn. From ASGI 2.4 on, a server raises in `send`."""
    async with service:
        for count in range(1, len(answers.MESSAGE_EVENTS) + 1):
            sent, gone = [], asyncio.Event()

            async def send(message, sent=sent, gone=gone, count=count):
                sent += [message] if message.get("body") else []
                if len(sent) >= count:
                    if version == "2.4":
                        raise OSError
                    gone.set()
                await asyncio.sleep(0)

            async def receive(gone=gone):
                await gone.wait()
                return {"type": "http.disconnect"}

            response = await recipes()["respond"](service, "acme", chunks(), 5000)
            await response({"type": "http", "asgi": {"spec_version": version}}, receive, send)
            assert books(client) == (0, count * WHOLE), count


async def test_the_recipe_reports_through_an_outage(service, client, monkeypatch):
    """It lasts longer than the client's own retries."""
    close_run, failures = service.close_run, [Unavailable("down")] * 3

    async def flaky(*arguments, **options):
        if failures:
            raise failures.pop()
        return await close_run(*arguments, **options)

    monkeypatch.setattr(service, "close_run", flaky)
    async with service:
        assert [one async for one in recipes()["answer"](service, "acme", chunks(), 5000)]
    assert (failures, books(client)) == ([], (0, WHOLE))


async def test_a_stream_that_ends_before_its_count_is_in_review(service, client, caplog):
    """It keeps its hold."""
    async with service:
        await anext(events := recipes()["answer"](service, "acme", chunks(), 5000))
        with pytest.raises(InvalidRequest):
            await events.aclose()
    (run,) = client.list_runs(state="expired").runs
    assert (run.error.partition(":")[0], books(client)) == ("no_count", (run.reserved, 0))
    assert "was refused" in caplog.text


async def test_a_stream_is_refused_before_its_status_and_before_the_provider_is_called(service, client):
    """The provider's generator never starts."""
    client.admit("acme", "mini", reserve=1)
    async with service:
        with pytest.raises(HTTPException, match="402"):
            await recipes()["respond"](service, "acme", recipes()["provider_chunks"](None), 1000)


@pytest.mark.usefixtures("service")
def test_the_tutorial_and_the_tool_loop_bill_whole_responses(client):
    """With the service tier, the searches and every round."""
    assert tutorial(client, answers.response() | {"service_tier": "flex"}).total == WHOLE / 2
    assert tutorial(client, answers.response(answers.SEARCH)).total == WHOLE + SEARCH
    replies = iter([["a"], ["b"], []])
    recipes()["run_tools"](client, "acme", lambda _: answers.response(), lambda _: next(replies), [])
    assert books(client) == (0, WHOLE / 2 + WHOLE + SEARCH + 3 * WHOLE)


@pytest.mark.usefixtures("service")
def test_the_examples_of_the_metering_page_run(client, monkeypatch):
    """They bill a corrected call, an estimated one, a record and a tagged call."""
    monkeypatch.setattr("oceanway.client.Client", lambda: client)
    names = {"ask_model": answers.response}
    exec(examples("metering.md"), names)  # noqa: S102 - the manual's code
    corrected, input_only = Decimal("0.0026"), Decimal("0.0024")
    assert books(client) == (0, corrected + WHOLE + 2 * input_only)
    assert [run.total for run in names["page"].runs] == [input_only]


@pytest.mark.scenario(cases=1)
@pytest.mark.parametrize("usage", [{"images": 1}, USAGE, answers.MESSAGE_EVENTS[:2]])
async def test_a_cancellation_at_any_await_closes_the_call(service, client, http, caplog, usage):
    """Admission included. A report is billed, or logged and listed if the server or the client refuses it."""
    reported, listed = [], []

    async def call():
        with suppress(InvalidRequest):
            async with service.meter("acme", "large-model", reserve="0.1") as metered:
                reported.append(metered.id)
                await metered.report(usage)

    async def check():
        await service.close()
        for one in http.get("/v1/reviews").json():
            listed.append(one["id"])
            http.post(f"/v1/runs/{one['id']}/decision", json={"waive": True}).raise_for_status()
        assert books(client) == (0, WHOLE * len(reported) if usage is USAGE else 0)
        refused = [one.args[0] for one in caplog.records if "was refused" in one.getMessage()]
        assert refused == listed == ([] if usage is USAGE else reported)

    assert await cancel_at_each_await(call, check, before=service.close) > 10
    await check()


@pytest.mark.filterwarnings("ignore:asynchronous generator .* was scheduled after:ResourceWarning")
@pytest.mark.parametrize("place", ["admission", "report", "generator"])
def test_the_end_of_the_loop_waits_for_a_cancelled_call(service, client, place):
    """Under WSGI, the loop ends with the view. The ID is the caller's."""
    kept = []

    async def view():
        if place == "generator":
            kept.append(recipes()["answer"](service, "acme", chunks(), 1000))
            for _ in answers.MESSAGE_EVENTS:
                await anext(kept[0])
            return
        cancel = asyncio.current_task().cancel
        if place == "admission":
            cancel()
        async with service.meter("acme", "large-model", reserve="0.1", run_id="a") as call:
            try:
                cancel()
                await call.report(USAGE)
            finally:
                cancel()

    with suppress(asyncio.CancelledError):
        asyncio.run(view())
    assert [run.outcome for run in client.list_runs().runs] == ["failed" if place == "admission" else "succeeded"]
    assert books(client) == (0, 0 if place == "admission" else WHOLE)


async def test_an_outage_at_the_end_of_a_block_is_logged(service, client, caplog, monkeypatch):
    """A cancelled task would not see it. The call stays open for its report."""

    async def unavailable(*_arguments, **_options):
        raise Unavailable("down")

    monkeypatch.setattr(service, "close_run", unavailable)
    async with service:
        with pytest.raises(Unavailable):
            async with service.meter("acme", "large-model", reserve="0.1", run_id="a") as call:
                await call.report(USAGE)
        with pytest.raises(KeyError, match="could not close run b"):
            async with service.meter("acme", "large-model", reserve="0.1", run_id="b"):
                raise KeyError
    assert caplog.messages == [
        "The report of run a may be lost: down",
        "Run b may keep its reservation until it expires: down",
    ]
    assert client.close_run("a", USAGE).total == WHOLE


def test_the_synchronous_client_logs_a_refusal_that_the_block_does_not_repair(client, caplog):
    """The program may swallow the exception."""
    for name, reports in (("a", [{"images": 1}]), ("b", [{"images": 1}, USAGE]), ("c", [USAGE, object()])):
        with client.meter("acme", "mini", reserve="0.1", run_id=name) as call:
            for usage in reports:
                with suppress(InvalidRequest):
                    call.report(usage)
    assert [one.partition(":")[0] for one in caplog.messages] == ["The report of run a was refused"]
