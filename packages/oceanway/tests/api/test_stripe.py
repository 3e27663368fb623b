"""Stripe's events, from the point where their signature has been verified."""

import json
import os
import random
import secrets
import sys
from concurrent.futures import ThreadPoolExecutor
from decimal import ROUND_HALF_UP, Decimal
from itertools import permutations

import pytest
from fastapi import HTTPException

from oceanway.api.stripe_endpoint import PATH, StripeEndpoint
from oceanway.cli.main import run
from oceanway.client import Client, Conflict, NotFound
from oceanway.installation.layout import Database
from oceanway.installation.release import activate_release, version_of
from oceanway.installation.settings import load_settings
from oceanway.runtime.composition import release
from packages.oceanway.tests.api.test_console_books import console  # noqa: F401 - a fixture
from packages.oceanway.tests.api.test_corrections import rows
from packages.oceanway.tests.api.test_funds import _proved, use  # noqa: F401 - an autouse fixture
from packages.oceanway.tests.kit.retention import simulated
from packages.oceanway.tests.kit.stripe_events import checkout, dispute, event, refund, refunded
from seapost.console import Access
from seapost.errors import InvalidSetting
from tests.kit.html_pages import all_rows, mounted
from tests.kit.seeds import varied

pytestmark = pytest.mark.req("REF-68")


@pytest.fixture(scope="module")
def take(api):
    """Deliver events, and give the last answer. Until `oceanway init` has run, Stripe is told to repeat them."""
    endpoint = StripeEndpoint(api.pools[Database.BILLING])
    with pytest.raises(HTTPException, match=r"503.*oceanway init"):
        endpoint.take(checkout("pi_early", "acme", 1))
    dsn = api.pipeline.databases[Database.BILLING].dsn
    activate_release(dsn, release(has_stripe=True), version=version_of("1", has_stripe=True))
    return lambda *events: [endpoint.take(one) for one in events][-1]


def new_id():
    """Stripe's IDs are the same for all tenants."""
    return f"pi_{secrets.token_hex(8)}"


@pytest.fixture
def pi():
    """A payment intent."""
    return new_id()


def causes(client):
    """Of the listed payments."""
    return [one.cause for one in client.unbooked_payments()]


def test_a_payment_is_booked_once(api, client, tenant, take, pi):
    """However often and concurrently its two events come. Each is in the outbox once, without personal data."""
    events = [checkout(pi, "acme", 2550, tenant=tenant, step=step) for step in ("completed", "async_payment_succeeded")]
    with ThreadPoolExecutor(4) as pool:
        assert list(pool.map(take, events * 4)) == [{"payment": pi, "status": "booked"}] * 8
    entry = client.entries("acme")[1]
    assert (client.account("acme").balance, entry.reference, entry.occurred_at.year) == (Decimal("26.5"), pi, 2025)
    stored = [bytes(one) for (one,) in rows(api, "select envelope from seapost.event") if pi.encode() in bytes(one)]
    assert [b"ana@" in one for one in stored] == [False, False]


def test_a_delayed_payment_is_booked_when_it_succeeds(api, client, tenant, take):
    """One without a result is listed after 30 days."""
    for step, status, gain in [("async_payment_succeeded", "paid", 10), ("async_payment_failed", "unpaid", 0)]:
        for order in (1, -1):
            pi, before = new_id(), client.account("acme").balance
            unpaid = checkout(pi, "acme", 1000, tenant=tenant, payment_status="unpaid")
            take(*[unpaid, checkout(pi, "acme", 1000, tenant=tenant, step=step, payment_status=status)][::order])
            assert client.account("acme").balance == before + gain
    assert take(checkout(new_id(), "acme", 1000, tenant=tenant, payment_status="unpaid"))["status"] == "waiting"
    assert causes(client) == []
    api.sql("update api.payment set reported_at = now() - interval '31 days' where tenant = %s", tenant)
    assert (causes(client), client.account("acme").balance) == (["unpaid"], 21)


def test_each_currency_has_the_decimal_places_that_stripe_gives_it(client, tenant, take):
    """ISK, UGX and MGA differ from ISO 4217."""
    expected = {"JPY": 5000, "MGA": 5000, "KWD": 5, "ISK": 50, "UGX": 50, "HUF": 50, "TWD": 50, "EUR": 50}
    for code in expected:
        client.create_account(code, code)
        pi, currency = new_id(), code.lower()
        take(checkout(pi, code, 10_000, tenant=tenant, currency=currency), refunded(pi, 5000, currency=currency))
    assert {code: client.account(code).balance for code in expected} == expected


def test_a_refund_of_spent_money_is_booked_and_a_failed_one_returns(client, tenant, take, pi):
    """Stripe has paid it already, so it cannot be refused."""
    take(checkout(pi, "acme", 1000, tenant=tenant))
    use(client, "acme", "call", 8)
    take(refund(pi, "re_1", 1000), refunded(pi, 1000))
    assert client.account("acme").balance == -7
    take(refund(pi, "re_1", 1000, status="failed", kind="refund.failed", at=50))
    assert [(one.reason, one.amount, one.origin) for one in client.entries("acme")[2:]] == [
        ("refund", -10, pi),
        ("refund_reversed", 10, pi),
    ]


@pytest.mark.scenario(cases=1)
@pytest.mark.parametrize(
    ("steps", "left"),
    [
        ([("created", "needs_response", ()), ("funds_withdrawn", "needs_response", ()), ("closed", "won", ())], 10),
        ([("created", "needs_response", ()), ("updated", "under_review", ()), ("closed", "lost", ())], 0),
        ([("created", "warning_needs_response", ()), ("closed", "warning_closed", ())], 10),
        ([("created", "warning_needs_response", ()), ("funds_withdrawn", "needs_response", ())], 0),
        ([("closed", "lost", (-900,)), ("funds_reinstated", "lost", (-900, 270))], 3),
        ([("closed", "lost", (-900,)), ("funds_reinstated", "won", (-900, 880))], 10),
        ([("closed", "prevented", ())], 10),
    ],
)
def test_a_dispute_ends_the_same_in_every_order(client, tenant, take, steps, left):
    """Also before its payment, and if all events are of one second."""
    for pause in (0, 60):
        for order in permutations(range(len(steps) + 1)):
            pi, before = new_id(), client.account("acme").balance
            events = [
                dispute(pi, 1000, step, status, moved=moved, at=100 + pause * place)
                for place, (step, status, moved) in enumerate(steps)
            ] + [checkout(pi, "acme", 1000, tenant=tenant)]
            take(*(events[place] for place in order))
            assert client.account("acme").balance - before == left, order


def history(rng, pi, account, tenant):
    """A payment's events, and what it leaves in the account, from the money that really moved."""
    price = rng.randrange(500, 20_000)
    paid = rng.choice([price, price * 119 // 100, price * 8 // 10])
    events = [checkout(pi, account, price, tenant=tenant, amount_total=paid)]
    if rng.random() < 0.4:
        events[0]["data"]["object"]["payment_status"] = "unpaid"
        events.append(checkout(pi, account, price, tenant=tenant, amount_total=paid, step="async_payment_succeeded"))
    has_singles, has_totals = rng.choice([(True, True), (True, False), (False, True)])
    standing, now, disputed = {}, 5, 0
    for number in range(rng.randrange(6)):
        now += rng.choice([0, 1, 60] if has_singles else [1, 60])
        if standing and rng.random() < 0.4:
            amount, made = standing.pop(name := rng.choice(sorted(standing)))
            kind = "refund.failed" if has_singles else "charge.refund.updated"
            events.append(refund(pi, name, amount, status="failed", kind=kind, made=made, at=now))
        elif left := paid - sum(amount for amount, _ in standing.values()):
            amount, name = rng.choice([left, rng.randint(1, left)]), f"re_{number}"
            standing[name] = amount, now
            events += [refund(pi, name, amount, status="pending", made=now)] * has_singles
            events += [refunded(pi, paid - left + amount, at=now)] * has_totals
    if rng.random() < 0.6:
        disputed = rng.choice([paid, rng.randint(1, paid)])
        events += [dispute(pi, disputed, step, at=900, moved=[-disputed]) for step in ("created", "funds_withdrawn")]
        if result := rng.choice([None, "won", "lost"]):
            moved = [-disputed, disputed] if result == "won" else [-disputed]
            events.append(dispute(pi, disputed, "closed", result, at=rng.choice([900, 999]), moved=moved))
            disputed = -sum(moved)
    cash, back = Decimal(min(price, paid)), sum(amount for amount, _ in standing.values())
    shares = cash * back / paid, cash * disputed / paid, (price - cash) * min(back + disputed, paid) / paid
    return events, (price - sum(share.quantize(1, ROUND_HALF_UP) for share in shares)) / 100


@pytest.mark.scenario(cases=1)
@pytest.mark.parametrize("seed", range(int(os.environ.get("OCEANWAY_MODEL_SEEDS", "3"))))
def test_random_histories_in_random_order(client, tenant, take, seed):
    """Events are shuffled, repeated and concurrent. One account is created only after half of them."""
    print(f"seed {(seed := varied(seed))}")  # noqa: T201
    rng, events, expected = random.Random(seed), [], {"acme": 1, "late": 0}
    for account in rng.choices(list(expected), k=20):
        own, left = history(rng, new_id(), account, tenant)
        events += own + rng.sample(own, len(own) // 2)
        expected[account] += left
    rng.shuffle(events)
    with ThreadPoolExecutor(3) as pool:
        list(pool.map(take, events[::2]))
        client.create_account("late")
        list(pool.map(take, events[1::2]))
    assert {name: client.account(name).balance for name in expected} == expected
    assert causes(client) == []


def test_a_payment_without_a_known_account_is_kept_until_it_is_booked(api, client, tenant, take, monkeypatch, capsys):
    """It brings its refund along. Another tenant can neither see nor book it."""
    monkeypatch.setenv("OCEANWAY_API_URL", api.url)
    monkeypatch.setenv("OCEANWAY_API_KEY", api.key(tenant))
    for named in ("amce", None, "ow.api/other|acme", "a\x00"):
        pi, before = new_id(), client.account("acme").balance
        paid = checkout(pi, named, 1000, tenant=tenant)
        assert take(paid, refunded(pi, 300)) == {"payment": pi, "status": "unbooked", "cause": "account_unknown"}
        assert run(["payment", "list", "--json"]) == 0
        [listed] = json.loads(capsys.readouterr().out)["payments"]
        assert (listed["id"], listed["amount"], listed["account"]) == (pi, "10", named if named == "amce" else None)
        with Client(api.url, api.key()) as other, pytest.raises(NotFound, match="payment"):
            other.book_payment(pi, other.create_account("acme").id)
        with pytest.raises(NotFound, match="account"):
            client.book_payment(pi, "ghost")
        assert [run(["payment", "book", pi, "acme"]) for _ in range(2)] == [0, 0]
        capsys.readouterr()
        take(paid | {"id": f"evt_again_{pi}"}, refunded(pi, 400, at=20))
        assert (client.account("acme").balance - before, causes(client)) == (6, [])
    assert client.create_account("amce").balance == 0
    with pytest.raises(Conflict, match="another account"):
        client.book_payment(pi, "amce")


def test_the_default_tenant_handles_a_payment_for_a_misspelt_tenant(api, client, tenant, take):
    """But not that of a tenant with a key."""
    booked, dismissed, foreign = new_id(), new_id(), new_id()
    take(*(checkout(one, "acme", 1000, tenant=f"{tenant}x") for one in (booked, dismissed)), refunded(booked, 300))
    take(checkout(foreign, "ghost", 1000, tenant=tenant))
    with Client(api.url, api.key("default")) as default:

        def listed():
            return {one.id for one in default.unbooked_payments()} & {booked, dismissed, foreign}

        assert listed() == {booked, dismissed}
        assert [one.id for one in client.unbooked_payments()] == [foreign]
        assert default.book_payment(booked, default.create_account(f"for-{tenant}").id).balance == 7
        default.dismiss_payment(dismissed)
        assert listed() == set()


def test_another_currency_needs_an_amount(client, tenant, take, pi):
    """Nothing is converted. A later dispute takes its share of that amount."""
    assert take(checkout(pi, "acme", 1000, tenant=tenant, currency="eur"))["cause"] == "currency_differs"
    with pytest.raises(Conflict, match="amount: is required"):
        client.book_payment(pi, "acme")
    client.book_payment(pi, "acme", amount="11.5")
    take(dispute(pi, 500, currency="eur"))
    assert client.account("acme").balance == Decimal("6.75")


def test_a_total_that_the_single_refunds_do_not_explain_is_listed(api, client, tenant, take, pi):
    """It is either another refund, whose own event then follows, or the same one with an earlier time."""
    take(checkout(pi, "acme", 1000, tenant=tenant), refund(pi, "re_1", 300, made=11), refunded(pi, 300, at=10))
    assert causes(client) == []
    api.sql("update api.payment set reported_at = now() - interval '11 minutes' where tenant = %s", tenant)
    assert causes(client) == ["refunds_differ"]
    assert take(refund(pi, "re_0", 300, made=10))["status"] == "booked"
    assert (client.account("acme").balance, causes(client)) == (5, [])


def test_a_dismissed_payment_is_listed_again_but_not_booked(client, tenant, take, pi):
    """The operator may have credited it in another way."""
    paid = checkout(pi, "new", 1000, tenant=tenant)
    take(paid)
    client.dismiss_payment(pi)
    assert (client.create_account("new").balance, take(paid)["status"], causes(client)) == (0, "unbooked", [])
    take(dispute(pi, 1000))
    assert (client.account("new").balance, causes(client)) == (0, ["dismissed"])


def test_what_is_no_plain_payment_is_ignored_or_listed(api, client, tenant, take, pi):
    """None of these credits anything."""
    for one in (
        event("customer.created", {"id": "cus_1"}),
        checkout(pi, "acme", 100, tenant=tenant, step="expired"),
        checkout(pi, "acme", None, tenant=tenant, mode="setup"),
        checkout(pi, None, 100, tenant=tenant, mode="subscription"),
    ):
        assert take(one) == {"status": "ignored"}
    take(
        checkout(new_id(), "acme", 100, tenant=tenant, mode="subscription", payment_intent=None),
        checkout(new_id(), "acme", 100, tenant=tenant) | {"account": "acct_1"},
        *(checkout(new_id(), "acme", amount, tenant=tenant) for amount in (None, -1, "100", 10**20)),
    )
    assert causes(client) == ["subscription", "connected_account", *["unreadable"] * 4]
    assert take(refunded(pi, 5))["cause"] == "checkout_missing"
    with Client(api.url, api.key("default")) as default:
        assert pi in {one.id for one in default.unbooked_payments()}
    assert client.account("acme").balance == 1


def test_an_event_of_a_booked_payment_that_cannot_be_read_is_listed(client, tenant, take):
    """Until it is dismissed; later events are still booked."""
    for fields in ({"status": "novel"}, {"currency": "eur"}):
        pi, before = new_id(), client.account("acme").balance
        take(checkout(pi, "acme", 1000, tenant=tenant), dispute(pi, 1000, **fields))
        assert causes(client) == ["unreadable"]
        client.dismiss_payment(pi)
        take(refunded(pi, 100))
        assert (causes(client), client.account("acme").balance - before) == ([], 9)


def test_what_the_endpoint_refuses(api, client, http, tenant, take, pi, monkeypatch):
    """Each refusal names its remedy, and Stripe repeats the event."""
    played = checkout(pi, "acme", 1000, tenant=tenant) | {"livemode": False}
    for document, text in [(played, "stripe.test_mode"), ({"object": "v2.core.event"}, "snapshot"), ([], "body")]:
        with pytest.raises(HTTPException, match=f"422.*{text}"):
            take(document)
    answer = http.post(PATH, json=played)
    assert (answer.status_code, answer.json()["detail"][:14]) == (503, "stripe.secrets")
    assert client.account("acme").balance == 1
    assert StripeEndpoint(api.pools[Database.BILLING], test_mode=True).take(played)["status"] == "booked"
    monkeypatch.setitem(sys.modules, "stripe", None)
    with pytest.raises(InvalidSetting, match=r"seapost-oceanway\[stripe\]"):
        StripeEndpoint(api.pools[Database.BILLING], ["whsec_a"])
    with pytest.raises(InvalidSetting, match="whsec_"):
        load_settings(None, {"OCEANWAY_STRIPE_SECRETS": "sk_live_1"})
    assert len(load_settings(None, {"OCEANWAY_STRIPE_SECRETS": "whsec_a"}).stripe.secrets) == 1


@pytest.mark.scenario
def test_a_purge_changes_nothing(api, client, tenant, take, pi, tmp_path):
    """A repeat after Seapost has forgotten the message is still one, and a dispute still finds its payment."""
    paid = checkout(pi, "acme", 1000, tenant=tenant)
    take(paid)
    api.settle()
    with simulated(api.pipeline, tmp_path) as site:
        site.advance(100)
        site.maintain()
        assert rows(api, "select count(*) from seapost.event where event_type = 'payment.reported@1'") == [(0,)]
        api.sql("set session_replication_role = replica; delete from seapost.ingested_message")
        take(paid, dispute(pi, 400))
    assert client.account("acme").balance == 7


async def test_the_console_lists_unbooked_payments(tenant, take, pi, console):  # noqa: F811
    """With the auditor's rights. A name stays text."""
    take(checkout(pi, "<b>new", 1000, tenant=tenant))
    listed = await all_rows(mounted(console(Access())), "/unbooked")
    assert [row[1].startswith("<b>new") for row in listed if row[0] == pi] == [True]
