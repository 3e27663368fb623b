"""A call of `meter` that was served is billed once, or is in review."""

import asyncio
from contextlib import AsyncExitStack, ExitStack, nullcontext, suppress
from decimal import Decimal
from uuid import uuid4

import httpx2
import pytest

from oceanway.client import AsyncClient, Conflict, InsufficientFunds, InvalidRequest, UsageRecord

pytestmark = pytest.mark.req("REF-59")

USAGE, COST = {"input_tokens": 1_000_000}, Decimal("0.15")
SEARCHED = USAGE | {"server_tool_use": {"web_search_requests": 2}}
HOLD = Decimal("0.6")
BOTH = pytest.mark.parametrize("own_run", [False, True])


@pytest.fixture
def expire(api, tenant):
    """Let the open calls and runs of `acme` expire."""

    def expire():
        acme = f"ow.api/{tenant}|acme"
        api.sql("update api.call set expires_at = now() where outcome is null and account = %s", acme)
        api.sql(
            "update api.run set expires_at = now(), forward_at = now() where outcome is null and tenant = %s", tenant
        )
        api.forwarder.step(100)

    return expire


@pytest.fixture
def books(api, client, http):
    """The causes of the calls in review by ID, what is held and what is charged. The audit must agree at the end."""

    def books():
        account = client.account("acme")
        return {one["id"]: one["cause"] for one in http.get("/v1/reviews").json()}, account.reserved, account.charged

    yield books
    api.settle()
    check = api.prove()
    assert (check.wrong_calls, check.wrong_windows, check.wrong_accounts) == (0, 0, 0)


def meter(client, **options):
    """A block for the call `a`, of which the account can hold only one."""
    return client.meter("acme", "mini", **{"reserve": HOLD, "run_id": "a"} | options)


@BOTH
def test_a_killed_call_is_in_review_and_an_unused_hold_is_not(api, client, expire, books, oceanway, own_run):
    """The operator can bill it."""
    block = meter(client, own_run=own_run)
    block.__enter__()
    client.admit("acme", "mini", reserve="0.1", own_run=own_run)
    expire()
    api.settle()
    assert books() == ({"a": "expired"}, 0, 0)
    assert oceanway("review", "a", "--bill", "--usage=input_tokens=1000000")[0] == 0
    assert books() == ({}, 0, COST)


@BOTH
def test_a_late_count_is_billed_once_even_above_the_balance(api, client, expire, books, own_run):
    """Also if it is repeated or recorded. Another count is refused."""
    usage = {"input_tokens": 10_000_000}
    with meter(client, own_run=own_run) as call:
        expire()
        bill = call.report(usage)
    assert (bill.total, client.close_run("a", usage).id, client.report("a", usage).id) == (10 * COST, bill.id, bill.id)
    record = UsageRecord(id="a", account="acme", price_book="mini", usage=usage)
    assert client.record([record], bill_expired=True)[0].metered == "billed"
    with pytest.raises(Conflict, match="has expired"):
        client.close_run("a", USAGE)
    api.settle()
    assert books() == ({}, 0, 10 * COST)


@BOTH
def test_a_late_count_corrects_the_interim_one_that_the_expiry_has_billed(api, client, expire, books, own_run):
    """It can be repeated."""
    with meter(client, own_run=own_run) as call:
        call.report({"input_tokens": 10}, interim=True)
        expire()
        call.report(USAGE)
    client.close_run("a", USAGE)
    api.settle()
    assert books() == ({}, 0, COST)


def test_an_expired_call_stays_in_review_only_if_it_may_have_been_served(client, expire, books, oceanway):
    """An interim report shows that it was, and closing it as failed the opposite. A waived call stays free."""
    with suppress(ConnectionError), meter(client, run_id="hung"):
        expire()
        raise ConnectionError
    client.admit("acme", "mini", reserve=HOLD, run_id="failed", attempt_id=uuid4())
    expire()
    client.close_run("failed", outcome="failed")
    with suppress(Conflict), meter(client, run_id="streamed") as call:
        expire()
        call.report(USAGE, interim=True)
    with suppress(Conflict), meter(client, run_id="waived") as call:
        expire()
        oceanway("review", "waived", "--waive")
        call.report(USAGE)
    expire()
    assert books() == ({"hung": "unanswered", "streamed": "no_count"}, 0, 0)


@pytest.mark.scenario(cases=2)
@BOTH
@pytest.mark.parametrize("is_caught", [False, True])
def test_a_refused_count_is_kept_and_billed_once_it_has_a_price(api, client, books, oceanway, own_run, is_caught):
    """A whole run keeps no hold."""
    with (
        nullcontext() if is_caught else pytest.raises(InvalidRequest, match="no price"),
        meter(client, own_run=own_run) as call,
        suppress(InvalidRequest) if is_caught else nullcontext(),
    ):
        call.report(SEARCHED)
    api.settle()
    assert books() == ({"a": "unpriced"}, 0 if own_run else HOLD, 0)
    client.publish_prices("mini", {"input_tokens": "0.15", "web_search_requests": 10_000}, per=10**6, version="2")
    assert oceanway("review", "--bill", "--yes")[0] == 0
    assert books() == ({}, 0, COST + Decimal("0.02"))


def test_an_interim_report_is_billed_only_if_the_provider_gave_no_count(client, expire, books):
    """The hold of a review ends at the call's expiry, and the program can still bill its own count."""
    for name, final in (("cut", [{"type": "message_start"}]), ("a", SEARCHED)):
        with suppress(InvalidRequest), meter(client, run_id=name) as call:
            call.report(USAGE, interim=True)
            call.report(final)
    assert books() == ({"a": "unpriced"}, HOLD, COST)
    expire()
    client.close_run("a", USAGE)
    assert books() == ({}, 0, 2 * COST)


@pytest.mark.parametrize("is_cancelled", [False, True])
async def test_the_async_block_lists_a_refused_count(api, tenant, books, is_cancelled):
    """Also if its task is cancelled before it sees the refusal."""

    async def call():
        async with AsyncClient(api.url, api.key(tenant)) as service, meter(service) as metered:
            if is_cancelled:
                asyncio.current_task().cancel()
            with suppress(InvalidRequest):
                await metered.report(SEARCHED)

    await asyncio.wait([asyncio.create_task(call())])
    assert books() == ({"a": "unpriced"}, HOLD, 0)


@pytest.mark.scenario(cases=1)
@BOTH
def test_a_block_that_raises_is_listed_and_holds_nothing(api, client, books, own_run):
    """Whatever the error. An interim report is billed, and a call that the block has closed stays so."""
    cuts = TimeoutError, httpx2.ConnectError, ValueError, KeyboardInterrupt, SystemExit, GeneratorExit
    for kind in cuts:
        with pytest.raises(kind), meter(client, run_id=kind.__name__, reserve="0.1", own_run=own_run):
            raise kind("cut")
    with suppress(TimeoutError), meter(client, run_id="interim", reserve="0.2", own_run=own_run) as call:
        call.report(USAGE, interim=True)
        raise TimeoutError
    with suppress(TimeoutError), meter(client, run_id="closed", reserve="0.1", own_run=own_run):
        client.close_run("closed", outcome="failed")
        raise TimeoutError
    api.settle()
    assert books() == ({kind.__name__: "unanswered" for kind in cuts}, 0, COST)


async def test_the_async_block_lists_any_error_by_its_name(api, client, tenant, books):
    """Its message can have the customer's text."""
    async with AsyncClient(api.url, api.key(tenant)) as service:
        with pytest.raises(LookupError):
            async with meter(service):
                raise LookupError("secret")
    assert books() == ({"a": "unanswered"}, 0, 0)
    assert client.run("a").error == "unanswered: LookupError ended the block before a report"


@pytest.mark.parametrize("is_inside", [False, True])
async def test_the_async_block_lists_a_call_that_is_cut_off(api, client, tenant, books, is_inside):
    """By a timeout inside it or a cancellation. The retry gets the ID, and a late count bills the first call."""
    async with AsyncClient(api.url, api.key(tenant)) as service:
        with suppress(TimeoutError):
            async with asyncio.timeout(None) as outer, meter(service), asyncio.timeout(None) as inner:
                (inner if is_inside else outer).reschedule(0)
                await asyncio.Event().wait()
    assert books() == ({"a": "unanswered"}, 0, 0)
    with meter(client) as call:
        call.report(USAGE)
    (first,) = books()[0]
    client.close_run(first, USAGE)
    assert books() == ({}, 0, 2 * COST)


@pytest.mark.scenario(cases=2)
@pytest.mark.parametrize("earlier", ["failed", "open", "expired"])
def test_a_retry_gets_the_id_of_a_call_that_billed_nothing(api, client, expire, books, earlier):
    """With other terms too, and after the earlier call's window is posted. A killed call stays in review."""
    client.close_run(client.admit("acme", "mini", reserve=HOLD).id, USAGE)
    client.admit("acme", "mini", reserve=HOLD, run_id="a", attempt_id=uuid4(), tags={"try": "1"})
    if earlier == "failed":
        client.close_run("a", outcome="failed")
    elif earlier == "expired":
        expire()
    api.settle()
    with meter(client, reserve="0.7") as call:
        call.report(USAGE)
    reviews, *money = books()
    assert ([name[:2] for name in reviews], money) == (["a."] * (earlier != "failed"), [0, 2 * COST])
    assert (client.run("a").total, len(client.list_runs(tags={"try": "1"}).runs)) == (COST, 1)
    with pytest.raises(Conflict), meter(client, reserve="0.7"):
        pytest.fail("a billed call was admitted again")


@pytest.mark.scenario(cases=3)
@pytest.mark.parametrize(
    ("usage", "is_interim", "error", "cause"),
    [
        (None, False, ConnectionError, "unanswered"),
        (USAGE, False, None, None),
        (USAGE, True, None, "no_count"),
        (SEARCHED, False, None, "unpriced"),
    ],
)
@pytest.mark.parametrize("is_async", [False, True])
async def test_a_slow_attempt_leaves_the_call_of_its_retry_alone(
    api, client, tenant, books, is_async, usage, is_interim, error, cause
):
    """However it ends while the retry is open, each attempt has its own bill or review."""
    name = "a" * 128
    async with AsyncClient(api.url, api.key(tenant)) as service:
        with ExitStack() as retry:
            with suppress(ConnectionError, InvalidRequest, Conflict):
                async with AsyncExitStack() as stack:
                    block = meter(service if is_async else client, run_id=name, reserve="0.3")
                    slow = await stack.enter_async_context(block) if is_async else stack.enter_context(block)
                    call = retry.enter_context(meter(client, run_id=name))
                    if error:
                        raise error
                    report = slow.report(usage, interim=is_interim)
                    if is_async:
                        await report
            assert (client.run(name).outcome, client.run(name).usage) == (None, None)
            assert call.report({"input_tokens": 2_000_000}).total == 2 * COST
    reviews, _, charged = books()
    assert reviews == ({f"{name[:91]}.{slow.attempt_id}": cause} if cause else {})
    assert charged == (2 if error or cause else 3) * COST


def test_a_delayed_admission_does_not_take_the_id_back(client, books):
    """Its report bills its own call, once."""
    first, second = uuid4(), uuid4()
    for attempt in (first, second, first):
        client.admit("acme", "mini", reserve=HOLD, run_id="a", attempt_id=attempt)
    for _ in range(2):
        client.report("a", USAGE, attempt_id=first)
    assert books() == ({}, HOLD, COST)
    assert client.close_run("a", USAGE, attempt_id=second).id == "a"


def test_only_a_new_attempt_of_the_account_takes_an_id(client, expire, books):
    """A repeated or refused admission changes nothing. An attempt adopts a hold that was made in advance."""
    attempt = uuid4()
    for _ in range(2):
        client.admit("acme", "mini", reserve=HOLD, run_id="a", attempt_id=attempt)
    with pytest.raises(InsufficientFunds), meter(client, reserve=2):
        pass
    assert books() == ({}, HOLD, 0)
    client.close_run("a", outcome="failed")
    for again in (attempt, None):
        assert client.admit("acme", "mini", reserve=HOLD, run_id="a", attempt_id=again).outcome == "failed"
    client.create_account("globex")
    with pytest.raises(Conflict):
        client.admit("globex", "mini", reserve=HOLD, run_id="a", attempt_id=uuid4())
    for new in (None, uuid4()):
        client.admit("acme", "mini", reserve=HOLD, run_id="b", attempt_id=new)
    expire()
    assert books() == ({"b": "expired"}, 0, 0)
