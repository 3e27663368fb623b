"""What a payment from Stripe means: whose it is, what of it is cash, and that it counts once."""

import csv
import io
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal
from importlib.resources import files
from itertools import permutations

import pytest

from oceanway.api.stripe_endpoint import StripeEndpoint
from oceanway.cli.main import run
from oceanway.client import Client, Conflict, InsufficientFunds, NotFound
from oceanway.installation.layout import Database
from packages.oceanway.tests.api.test_funds import _proved, funds, use  # noqa: F401 - an autouse fixture
from packages.oceanway.tests.api.test_stripe import causes, new_id, pi, take  # noqa: F401 - fixtures
from packages.oceanway.tests.kit.stripe_events import (
    checkout,
    dispute,
    event,
    intent,
    metadata,
    priced,
    refund,
    refunded,
)

# ruff: noqa: F811

pytestmark = pytest.mark.req("REF-68")


@pytest.fixture
def strict(api, take):
    """Deliver events to an endpoint that ignores references, and give the last answer's status."""
    _ = take
    endpoint = StripeEndpoint(api.pools[Database.BILLING], client_reference_id=False)
    return lambda *events: [endpoint.take(one) for one in events][-1]["status"]


def listed_by_default(api, *payments):
    """The causes of those payments that the default tenant has to handle."""
    with Client(api.url, api.key("default")) as default:
        return [one.cause for one in default.unbooked_payments() if one.id in payments]


def test_only_what_was_paid_is_cash(client, tenant, take, pi):
    """100 less a discount of 20, plus tax of 16. A refund takes its share of both, and a reversal returns it."""
    take(checkout(pi, "acme", tenant=tenant, **priced(10_000, 2000, 1600)))
    assert funds(client, "acme") == (20, 81)
    with pytest.raises(InsufficientFunds):
        client.refund("acme", 82, reference="too-much")
    take(refund(pi, "re_1", 2400))
    assert funds(client, "acme") == (15, 61)
    take(refund(pi, "re_1", 2400, status="failed", at=50))
    assert funds(client, "acme") == (20, 81)
    use(client, "acme", "call", 12)
    take(dispute(pi, 9600))
    assert funds(client, "acme") == (0, 1)
    take(dispute(pi, 9600, "closed", "won", at=200))
    assert funds(client, "acme") == (8, 81)
    assert sum(one.amount for one in client.entries("acme")) == client.account("acme").deposited == 101


def test_a_free_checkout_gives_no_cash(client, tenant, take, pi):
    """Included tax stays cash, and an operator's amount is divided as the price was."""
    free = {"payment_intent": None, "payment_status": "no_payment_required"}
    assert take(checkout(new_id(), "acme", tenant=tenant, **priced(500, 500), **free))["status"] == "booked"
    assert funds(client, "acme") == (5, 1)
    take(checkout(new_id(), "acme", 1190, tenant=tenant, total_details={"amount_discount": 0, "amount_tax": 190}))
    assert funds(client, "acme") == (5, Decimal("12.9"))
    take(checkout(pi, "acme", tenant=tenant, currency="eur", **priced(1000, 250)))
    for _ in range(2):
        client.book_payment(pi, "acme", amount=12)
    assert funds(client, "acme") == (8, Decimal("21.9"))


def test_a_payment_intent_is_booked_once_with_its_checkout(client, tenant, strict):
    """In every order, whichever of the two names the account, and also if the money is captured later."""
    for in_checkout, in_intent, status in [(1, 1, "paid"), (1, 0, "paid"), (0, 1, "paid"), (1, 0, "unpaid")]:
        for order in permutations(range(3)):
            pi = new_id()
            client.create_account(pi)
            fields = priced(10_000, 2000, 1600) | {"payment_status": status}
            events = [
                checkout(pi, pi * in_checkout, tenant=tenant * in_checkout, **fields),
                intent(pi, pi * in_intent, 9600, tenant=tenant * in_intent),
                refunded(pi, 2400),
            ]
            strict(*(events[place] for place in order))
            assert funds(client, pi) == (15, 60), (in_checkout, in_intent, status, order)
    assert strict(intent(new_id(), "acme", 500, tenant=tenant)) == "booked"
    assert (funds(client, "acme"), causes(client)) == ((0, 6), [])


def test_other_products_are_ignored_with_their_refunds(api, strict):
    """Even if the refund comes first. A test event of another product is not refused."""
    with Client(api.url, api.key("default")) as default:
        buyer = default.create_account(new_id()).id
        first, second = new_id(), new_id()
        licence = checkout(first, None, 49_900, client_reference_id=buyer)
        assert strict(licence | {"livemode": False}) == strict(licence, refunded(first, 100)) == "ignored"
        assert strict(dispute(second, 100), checkout(second, None, 100, client_reference_id=buyer)) == "ignored"
        assert (default.account(buyer).balance, listed_by_default(api, first, second)) == (0, [])
        assert not {first, second} & {one.id for one in default.payments("2025-01")}


def test_a_reference_never_books_to_a_later_account(api, client, tenant, take, strict):
    """A setting takes any checkout's reference, and otherwise the metadata must ask for it."""
    trusting = StripeEndpoint(api.pools[Database.BILLING], client_reference_id=True)

    def trust(*events):
        return [trusting.take(one) for one in events]

    for deliver, named in ((trust, None), (strict, "/client_reference_id"), (take, "/client_reference_id")):
        pi, order, before = new_id(), new_id(), client.account("acme").balance
        deliver(checkout(new_id(), named, 1000, tenant=tenant, client_reference_id="acme"))
        assert client.account("acme").balance == before + 10
        paid = checkout(pi, named, 1000, tenant=tenant, client_reference_id=order)
        deliver(paid)
        assert client.create_account(order).balance == 0
        deliver(paid, refunded(pi, 100))
        assert (client.account(order).balance, causes(client)) == (0, ["account_newer"])
        assert client.book_payment(pi, order).balance == 9


def test_a_checkout_that_only_its_reference_names_is_listed(api, client, tenant, take, pi):
    """It may have sold anything. An operator books it with its refund, and one that names nothing is ignored."""
    paid = checkout(pi, None, 30_000, tenant=tenant, client_reference_id="acme")
    assert take(paid, refunded(pi, 500)) == {"payment": pi, "status": "unbooked", "cause": "unmarked"}
    assert (client.account("acme").balance, causes(client)) == (1, ["unmarked"])
    assert (client.book_payment(pi, "acme").balance, causes(client)) == (296, [])
    course, mug = new_id(), new_id()
    take(checkout(course, None, 900, client_reference_id="acme"), checkout(mug, None, 900), refunded(mug, 900))
    assert listed_by_default(api, course, mug) == ["unmarked"]


def test_an_intent_or_a_top_up_marks_a_checkout(client, tenant, take):
    """In every order of the events. The top-up counts once, and takes the refund."""
    for is_by_hand in (False, True):
        for order in permutations(range(3)):
            pi = client.create_account(new_id()).id
            if is_by_hand:
                client.top_up(pi, 10, reference=pi)
            events = [
                checkout(pi, None, 1000, tenant=tenant, client_reference_id=pi),
                intent(pi, None, 1000) if is_by_hand else intent(pi, pi, 1000, tenant=tenant),
                refunded(pi, 300),
            ]
            take(*(events[place] for place in order))
            assert (client.account(pi).balance, causes(client)) == (7, []), (is_by_hand, order)


@pytest.mark.scenario(cases=1)
@pytest.mark.parametrize("is_first", [True, False])
def test_a_refund_that_is_also_posted_by_hand_counts_once(client, tenant, take, is_first):
    """However the entry is named, and as a refund or a chargeback. The operator can say that they were two."""
    for post in (client.refund, client.chargeback):
        for origin in (None, "{}", "cs_{}"):
            pi = new_id()
            client.create_account(pi)
            take(checkout(pi, pi, tenant=tenant, **priced(10_000, tax=1900)))
            reported = [refund(pi, f"re_{pi}", 3570), refunded(pi, 3570)]
            if not is_first:
                take(*reported)
            for _ in range(2):
                post(pi, 30, reference=f"ticket-{pi}", top_up=origin and origin.format(pi))
                take(*reported)
            assert (client.account(pi).balance, causes(client)) == (70, ["posted_by_hand"]), origin
            assert [client.book_payment(pi, pi, separate=two).balance for two in (False, True, True)] == [70, 40, 40]
            assert causes(client) == []


def test_a_refund_by_hand_races_stripes(client, tenant, take):
    """Neither deadlocks, and one of them sees the other."""
    with ThreadPoolExecutor(2) as pool:
        for _ in range(10):
            pi = new_id()
            take(checkout(pi, "acme", 1000, tenant=tenant))
            reporting = pool.submit(take, refunded(pi, 300))
            client.refund("acme", 3, reference=f"back-{pi}", top_up=pi)
            reporting.result()
    assert (client.account("acme").balance, causes(client)) == (71, ["posted_by_hand"] * 10)


def test_stripe_takes_only_what_exceeds_the_entries_by_hand(client, tenant, take, pi):
    """A dismissal keeps that result, and `separate` concerns only later entries."""
    client.top_up("acme", 10, reference=pi)
    client.refund("acme", 3, reference="back", top_up=pi)
    client.chargeback("acme", 2, reference="dp", top_up=pi)
    take(checkout(pi, "acme", 1000, tenant=tenant), refunded(pi, 400), dispute(pi, 200))
    assert (client.account("acme").balance, causes(client)) == (5, ["posted_by_hand"])
    client.dismiss_payment(pi)
    assert (client.account("acme").balance, causes(client)) == (5, [])
    take(dispute(pi, 200, "closed", "won", at=200))
    assert causes(client) == ["posted_by_hand"]
    assert client.reverse_chargeback("acme", "dp").balance == 7
    client.dismiss_payment(pi)
    assert (client.refund("acme", 1, reference="more", top_up=pi).balance, causes(client)) == (7, ["posted_by_hand"])
    assert client.book_payment(pi, "acme", separate=True).balance == 6


def test_a_refund_of_other_money_is_posted_in_full(client, tenant, take, pi):
    """One of another top-up is not even listed. Stripe's ID marks an entry as the same, whatever its amount."""
    take(checkout(pi, "acme", 1000, tenant=tenant), refund(pi, "re_1", 300), dispute(pi, 200))
    assert (client.refund("acme", "0.5", reference="other", top_up="first").balance, causes(client)) == (5.5, [])
    assert (client.refund("acme", 1, reference="by-transfer").balance, causes(client)) == (4.5, ["posted_by_hand"])
    assert client.refund("acme", "2.5", reference="re_1").balance == 4.5


def test_an_entry_by_hand_is_used_up_by_one_payment(client, tenant, take, pi):
    """It names no top-up. After the dismissal, the refund of another payment is taken in full."""
    other = new_id()
    take(checkout(pi, "acme", 1000, tenant=tenant), checkout(other, "acme", 1000, tenant=tenant))
    client.refund("acme", 3, reference="ticket")
    take(refunded(pi, 300))
    client.dismiss_payment(pi)
    take(refunded(other, 200))
    assert (client.account("acme").balance, causes(client)) == (16, [])
    take(refunded(pi, 300))
    assert client.account("acme").balance == 16


def test_the_rest_of_a_refunded_payment_can_be_taken(client, tenant, take):
    """By a void or a refund, which returns nothing of Stripe's. A later refund of that rest is not taken again."""
    for back, is_void in ((300, False), (300, True), (500, True)):
        pi = new_id()
        client.create_account(pi)
        take(checkout(pi, pi, 1000, tenant=tenant), refunded(pi, back))
        left = client.void(pi, pi) if is_void else client.refund(pi, 7, reference=f"rest-{pi}", top_up=pi)
        client.dismiss_payment(pi)
        take(refunded(pi, 600, at=20), refunded(pi, 1000, at=30))
        assert (left.balance, client.account(pi).balance) == (0, 0)
    assert causes(client) == ["posted_by_hand"] * 3


def test_the_migration_keeps_what_was_posted(api, client, tenant, take):
    """Release 0.4.0 took some refunds once and others twice. A repeated event changes neither."""
    events = []
    for is_twice in (False, True):
        pi = new_id()
        take(checkout(pi, "acme", 1000, tenant=tenant))
        client.refund("acme", 3, reference=f"back-{pi}", top_up=pi)
        events.append(refunded(pi, 300))
        take(events[-1])
        client.book_payment(pi, "acme", separate=is_twice)
    api.sql("update api.payment set top_up = null, by_hand = 0, checked_at = '-infinity' where tenant = %s", tenant)
    [migration] = (one for one in (files("oceanway.api") / "sql/migrations").iterdir() if "payment_owners" in one.name)
    with api.pipeline.connect(Database.BILLING) as billing:
        billing.execute("update " + migration.read_text().split("\nupdate ", 1)[1])
    take(*events)
    assert client.account("acme").balance == 1 + 7 + 4


def test_a_top_up_under_one_of_stripes_ids_is_the_payments(client, tenant, take):
    """Before or after the event. Another amount is refused or listed."""
    for name in ("{}", "cs_{}"):
        for order in (1, -1):
            pi, before = new_id(), client.account("acme").balance
            for is_stripe in (True, False)[::order]:
                if is_stripe:
                    take(checkout(pi, "acme", tenant=tenant, **priced(1000, 200)))
                else:
                    client.top_up("acme", 10, reference=name.format(pi))
            take(refunded(pi, 400))
            assert (client.account("acme").balance - before, causes(client)) == (5, [])
            with pytest.raises(Conflict):
                client.top_up("acme", 11, reference=name.format(pi))
    client.top_up("acme", 1, reference=(other := new_id()))
    assert take(checkout(other, "acme", 1000, tenant=tenant))["cause"] == "reference_used"


def test_a_dispute_finds_a_top_up_from_before_the_endpoint(api, client, take, pi):
    """By its reference, or else through an operator, who cannot name another account's top-up."""
    client.top_up("acme", 10, reference=pi)
    assert (take(dispute(pi, 400))["status"], client.account("acme").balance) == ("booked", 7)
    client.top_up("acme", 20, reference="order-17")
    other = new_id()
    assert take(refunded(other, 500))["cause"] == "checkout_missing"
    with pytest.raises(Conflict, match="top_up: is required"):
        client.book_payment(other, "acme")
    with pytest.raises(NotFound, match="top_up"):
        client.book_payment(other, client.create_account("rival").id, top_up="order-17")
    assert [client.book_payment(other, "acme", top_up="order-17").balance for _ in range(2)] == [22, 22]
    take(refunded(other, 600, at=20))
    assert (client.account("acme").balance, listed_by_default(api, pi, other)) == (21, [])


def test_a_subscription_gets_its_dispute(api, client, tenant, strict, pi):
    """Its payment intent looks like another product's. A renewal is listed too."""
    strict(checkout(pi, "acme", tenant=tenant, mode="subscription", payment_intent=None, **priced(5000, tax=950)))
    client.book_payment(f"cs_{pi}", "acme")
    strict(intent(pi, None, 5950), dispute(pi, 5950))
    assert listed_by_default(api, pi) == ["checkout_missing"]
    assert [client.book_payment(pi, "acme").balance for _ in range(2)] == [1, 1]
    assert [(one.id, one.disputed) for one in client.payments("2025-01")] == [(f"cs_{pi}", 59.5)]
    assert (strict(dispute(pi, 5950, "closed", "won", at=200)), client.account("acme").balance) == ("booked", 51)
    invoice = {"id": f"in_{pi}", "currency": "usd", "amount_paid": 5950, "total_excluding_tax": 5000, "metadata": {}}
    assert strict(event("invoice.paid", invoice)) == "ignored"
    strict(
        event("invoice.paid", invoice | {"parent": {"subscription_details": {"metadata": metadata("acme", tenant)}}})
    )
    assert (causes(client), client.book_payment(f"in_{pi}", "acme").balance) == (["invoice"], 101)


def test_a_months_payments_are_listed(api, client, tenant, take, pi, monkeypatch, capsys):
    """Booked or not, with later refunds, and without another month's or tenant's. A name stays text."""
    kept, february = new_id(), 30 * 86_400
    take(
        checkout(pi, "acme", tenant=tenant, **priced(10_000, 2000, 1600)),
        refunded(pi, 2400, at=february),
        dispute(pi, 960),
        intent(kept, "=1+1", 500, tenant=tenant, at=5),
        checkout(new_id(), "acme", 100, tenant=tenant, at=february),
        checkout(new_id(), "acme", 100, tenant=tenant, payment_status="unpaid"),
    )
    monkeypatch.setenv("OCEANWAY_API_URL", api.url)
    monkeypatch.setenv("OCEANWAY_API_KEY", api.key(tenant))
    capsys.readouterr()
    assert run(["payment", "list", "--period", "2025-01", "--csv"]) == 0
    assert [[row[0], *row[2:]] for row in csv.reader(io.StringIO(capsys.readouterr().out))] == [
        ["id", "account", "currency", "paid", "tax", "discount", "refunded", "disputed", "top_up", "credit", "status"],
        [pi, "acme", "USD", "96", "16", "20", "24", "9.6", "80", "20", "booked"],
        [kept, "'=1+1", "USD", "5", "", "", "0", "0", "", "0", "account_unknown"],
    ]
    assert (run(["payment", "list", "--period", "2025-01"]), kept in capsys.readouterr().out) == (0, True)
    assert run(["payment", "list", "--period", "January"]) != 0
    assert [one.paid for one in client.payments("2025-02")] == [1]
