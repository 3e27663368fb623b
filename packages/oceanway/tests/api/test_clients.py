"""`meter` blocks that end badly, and the client for asyncio."""

import asyncio
import inspect
from contextlib import suppress
from decimal import Decimal
from typing import get_type_hints

import pytest

from oceanway.api.keys import Scope
from oceanway.client import AsyncClient, Client, Conflict, InsufficientFunds, InvalidRequest, NotFound, Run, Unavailable

USAGE = {"input_tokens": 1000}
COST = Decimal("0.00015")


@pytest.fixture
async def service(api, tenant, client):
    """Give an async client of the same tenant."""
    _ = client
    async with AsyncClient(api.url, api.key(tenant), retry_seconds=0) as service:
        yield service


def test_a_refused_report_goes_to_review_unless_another_is_accepted(client):
    """Usage stored earlier is billed, and a report that the block repairs counts."""
    with pytest.raises(InvalidRequest, match="images"), client.meter("acme", "mini", reserve="0.2", run_id="a") as call:
        call.report({"images": 1})
    with client.meter("acme", "mini", reserve="0.5", run_id="b") as call, suppress(InvalidRequest):
        client.report("b", USAGE)
        call.report(object())
    with client.meter("acme", "mini", reserve="0.5", run_id="c") as call:
        with suppress(InvalidRequest):
            call.report({"images": 1})
        call.report(USAGE)
    assert [client.run(name).outcome for name in "abc"] == ["expired", "succeeded", "succeeded"]
    assert (client.account("acme").reserved, client.account("acme").charged) == (Decimal("0.2"), 2 * COST)


@pytest.mark.scenario
@pytest.mark.parametrize("own_run", [False, True])
def test_the_last_report_of_a_stream_is_billed(api, client, own_run):
    """It replaces interim reports and corrections, and can be repeated. A call takes any number of interim ones."""
    with client.meter("acme", "mini", reserve="0.1", run_id="a", own_run=own_run) as call:
        for count in range(1, 4 if own_run else 104):
            assert call.report({"input_tokens": count}, interim=True).usage == {"input_tokens": count}
            if count == 2:
                api.settle()
        client.correct("a", {"input_tokens": 5000})
        with pytest.raises(Conflict, match="send a correction"):
            client.report("a", {"input_tokens": 7000})
        call.report(USAGE)
    client.close_run("a", USAGE)
    with pytest.raises(Conflict, match="send a correction"):
        client.report("a", {"input_tokens": 7000}, interim=True)
    client.report(client.admit("acme", "mini", reserve="0.1", run_id="b", own_run=own_run).id, {"input_tokens": 1})
    client.correct("b", USAGE)
    client.close_run("b", {"input_tokens": 1})  # a repeated first report undoes no correction
    api.settle()
    assert [client.bill(name, wait_seconds=0).total for name in "ab"] == [COST, COST]


@pytest.mark.scenario
@pytest.mark.req("REF-59")
def test_a_final_report_may_equal_an_interim_one(api, client):
    """It replaces what came between, even a correction. Afterwards it, and no interim one, is the first report."""
    client.publish_prices("units", {"a": "0.01", "b": "0.01"})
    three, five, seven = ({"a": count} for count in (3, 5, 7))
    for own_run in (False, True):
        for is_corrected in (False, True):
            with client.meter("acme", "units", reserve="0.1", own_run=own_run) as call:
                call.report(three, interim=True)
                if is_corrected:
                    client.correct(call.id, five)
                else:
                    call.report(five, interim=True)
                assert call.report(three).total == Decimal("0.03")
        with client.meter("acme", "units", reserve="0.1", own_run=own_run) as call:
            call.report(three, interim=True)
            call.report(five)
        for correction in (seven, {"b": 7}, {"b": 6}):  # the second makes a whole run a call
            client.correct(call.id, correction)
            assert client.close_run(call.id, five).usage == client.report(call.id, five).usage == correction
            for send in (client.close_run, client.report):
                with pytest.raises(Conflict, match="send a correction"):
                    send(call.id, three)
    for _ in range(2):
        api.settle()
    assert (client.statement("acme").pending_runs, client.account("acme").charged) == (0, Decimal("0.24"))


async def test_leaving_the_block_keeps_what_was_reported(api, tenant, client, service):
    """With or without an exception, and with a key that cannot read."""
    with Client(api.url, api.key(tenant, [Scope.METER])) as metering:
        with suppress(KeyError), metering.meter("acme", "mini", reserve="0.1", run_id="a"):
            metering.report("a", USAGE)
            raise KeyError
        with metering.meter("acme", "mini", reserve="0.1", run_id="b") as call:
            call.report(USAGE, interim=True)
    with suppress(KeyError):
        async with service.meter("acme", "mini", reserve="0.1", run_id="c") as call:
            await call.report({"input_tokens": 1}, interim=True)
            await call.report(USAGE, interim=True)
            raise KeyError
    with pytest.raises(InvalidRequest, match="before leaving"):
        async with service.meter("acme", "mini", reserve="0.1", run_id="d"):
            pass
    found = [(run.outcome, run.total) for run in map(client.run, "abcd")]
    assert found == [("succeeded", COST)] * 3 + [("failed", 0)]


def test_an_outage_leaves_the_run_open_for_its_report(client, monkeypatch):
    """Closing it as failed would make the model call free."""

    def unavailable(*_arguments, **_options):
        monkeypatch.undo()
        raise Unavailable("down")

    monkeypatch.setattr(client, "close_run", unavailable)
    with pytest.raises(Unavailable), client.meter("acme", "mini", reserve=1, run_id="a") as call:
        call.report(USAGE)
    assert client.close_run("a", USAGE).total == COST


async def test_both_clients_use_the_environments_proxy_except_for_loopback(api, client, monkeypatch):
    """The API stands in for the proxy, and has no route for an absolute URL."""
    for name in ("no_proxy", "NO_PROXY"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("http_proxy", api.url)
    with Client("http://billing.invalid", "key", retry_seconds=0) as remote, pytest.raises(NotFound):
        remote.price_books()
    async with AsyncClient("http://billing.invalid", "key", retry_seconds=0) as service:
        with pytest.raises(NotFound):
            await service.price_books()
    with Client(api.url, api.key()) as local:
        assert local.price_books() == [] != client.price_books()


def test_both_clients_have_the_same_methods():
    """With the same parameters."""

    def methods(kind):
        return {name: inspect.signature(one).parameters for name, one in inspect.getmembers(kind) if name[0] != "_"}

    assert methods(AsyncClient) == methods(Client)


@pytest.mark.parametrize("kind", [Client, AsyncClient])
def test_a_method_shows_its_own_signature(kind):
    """Not that of the function which describes its requests."""
    assert str(inspect.signature(kind.run)) == "(self, run_id: str) -> oceanway.wire.runs.Run"
    assert get_type_hints(kind.taken_ids)["return"] == list[str]
    assert get_type_hints(kind.runs)["return"] == list[Run]
    assert inspect.iscoroutinefunction(kind.runs) == (kind is AsyncClient)


async def test_the_async_client_meters_and_reads(service):
    """A report returns the final bill, and a refused one keeps the hold for its review."""
    async with service.meter("acme", "mini", reserve=1) as call:
        with pytest.raises(InsufficientFunds):
            await service.admit("acme", "mini", reserve=1)
        bill = await call.report(USAGE)
    assert (bill.state, bill.total) == ("settled", COST)
    assert [await service.bill(call.id)] == await service.runs([call.id]) == [bill]
    with pytest.raises(InvalidRequest):
        async with service.meter("acme", "mini", reserve="0.5") as call:
            await call.report({"images": 1})
    assert (await service.account("acme")).available == Decimal("0.5") - COST
    assert "0.00015" in await service.statement_csv("acme")
    assert [book.name for book in await service.price_books()] == ["mini"]


@pytest.mark.parametrize("chunks", [0, 2])
async def test_a_cancelled_stream_is_billed_for_what_it_produced(service, client, chunks):
    """With its own count. The task is cancelled at every await, as under anyio's cancel scopes."""
    streaming = asyncio.Event()

    async def stream():
        async with service.meter("acme", "mini", reserve=1, run_id="a") as call:
            usage = None
            try:
                for count in range(1, chunks + 1):
                    usage = {"input_tokens": 500 * count}
                streaming.set()
                await asyncio.Event().wait()
            finally:
                if usage is not None:
                    await call.report(usage)

    task = asyncio.create_task(stream())
    await streaming.wait()
    while task.cancel():  # noqa: ASYNC110 - cancels at each turn of the loop
        await asyncio.sleep(0)
    await service.close()
    run = client.bill("a", wait_seconds=0)
    assert (run.outcome, run.total) == (("succeeded", COST) if chunks else ("expired", 0))
