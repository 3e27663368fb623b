"""A refund or dispute is in the month in which the money moved, whenever OceanWay learns of it."""

from datetime import UTC, datetime
from itertools import permutations

import pytest

from packages.oceanway.tests.api.test_cash_movements import during, papers  # noqa: F401 - a fixture
from packages.oceanway.tests.api.test_stripe import new_id, pi, take  # noqa: F401 - fixtures
from packages.oceanway.tests.kit.stripe_events import START, checkout, dispute, priced, refund, refunded

# ruff: noqa: F811

pytestmark = pytest.mark.req("REF-68")

JAN, FEB, MAR = (int(datetime(2025, month, 10, tzinfo=UTC).timestamp()) - START for month in (1, 2, 3))


def months(client, account="acme"):
    """The top-ups and the refunds of January to March."""
    found = [client.statement(account, period=f"2025-{month:02}") for month in (1, 2, 3)]
    return [one.top_ups for one in found], [one.refunds for one in found]


@pytest.mark.parametrize("is_late", [False, True])
@pytest.mark.parametrize("kind", ["refund", "chargeback"])
def test_a_repetition_by_hand_leaves_the_month_alone(client, tenant, take, pi, papers, kind, is_late):
    """Stripe takes 10 plus tax in January. Its event comes before or after February's entry, and again later."""
    taken = refund(pi, "re_1", 1200) if kind == "refund" else dispute(pi, 1200)
    take(checkout(pi, "acme", tenant=tenant, **priced(5000, tax=1000)), *([] if is_late else [taken]))
    getattr(client, kind)("acme", 10, reference="ticket", top_up=pi, occurred_at=during(2))
    take(taken)
    entries = client.entries("acme")
    client.dismiss_payment(pi)
    take(taken)
    assert client.entries("acme") == entries
    take(refund(pi, "re_2", 600, made=MAR))
    client.close_period("2025-01")
    assert [papers(month)[:2] for month in (1, 2, 3)] == [(50, 10), (0, 0), (0, 5)]


HISTORIES = {
    "totals": (lambda pi: [refunded(pi, 1000, at=JAN), refunded(pi, 1500, at=FEB)], [50, 0, 0], [10, 5, 0]),
    "refunds": (
        lambda pi: [refund(pi, "a", 1000, made=JAN), refund(pi, "b", 500, made=FEB), refunded(pi, 1500, at=FEB)],
        [50, 0, 0],
        [10, 5, 0],
    ),
    "updated": (lambda pi: [refund(pi, "a", 1000, kind="refund.updated", made=JAN, at=FEB)], [50, 0, 0], [10, 0, 0]),
    "failed": (
        lambda pi: [refund(pi, "a", 1000, made=JAN), refund(pi, "a", 1000, status="failed", made=JAN, at=FEB)],
        [50, 10, 0],
        [10, 0, 0],
    ),
    "lost": (lambda pi: [dispute(pi, 900, at=JAN), dispute(pi, 900, "closed", "lost", at=MAR)], [50, 0, 0], [9, 0, 0]),
    "won": (lambda pi: [dispute(pi, 900, at=FEB), dispute(pi, 900, "closed", "won", at=MAR)], [50, 0, 9], [0, 9, 0]),
}


@pytest.mark.scenario(cases=5)
@pytest.mark.parametrize("name", HISTORIES)
def test_the_order_of_events_changes_no_month(client, tenant, take, name):
    """Every order, also with the checkout last."""
    history, *expected = HISTORIES[name]
    for order in permutations(range(len(history("")) + 1)):
        pi = client.create_account(new_id()).id
        events = [checkout(pi, pi, 5000, tenant=tenant), *history(pi)]
        take(*(events[place] for place in order))
        assert months(client, pi) == tuple(expected), order


@pytest.mark.parametrize(
    ("steps", "refunds"),
    [
        ("stripe 10 1, hand 10 2, separate, stripe 5 3", [10, 10, 5]),
        ("stripe 10 1, hand 10 1, separate, stripe 10 2, hand 10 3, dismiss", [20, 10, 0]),
        ("stripe 10 1, hand 10 2, dismiss, hand 10 3, separate", [10, 0, 10]),
        ("stripe 10 1, hand 1 2, hand 10 3", [10, 1, 0]),
        ("stripe 10 1, stripe 5 2, hand 10 3, hand 5 3", [10, 5, 0]),
        ("hand 9 1, stripe 10 1, stripe 5 2", [10, 5, 0]),
        ("hand 3 2, stripe 10 1, stripe 5 3", [10, 0, 5]),
        ("stripe 3 1, hand 7 2, stripe 7 3", [3, 7, 0]),
        ("stripe 10 2, hand 10 1", [10, 0, 0]),
    ],
)
def test_several_entries_by_hand(client, tenant, take, pi, steps, refunds):
    """Each step has an amount and a month. A refund with two dates counts at the earlier one."""
    take(checkout(pi, "acme", 5000, tenant=tenant))
    actions = {
        "stripe": lambda amount, month: take(refund(pi, new_id(), amount * 100, made=(JAN, FEB, MAR)[month - 1])),
        "hand": lambda amount, month: client.refund("acme", amount, reference=new_id(), occurred_at=during(month)),
        "separate": lambda: client.book_payment(pi, "acme", separate=True),
        "dismiss": lambda: client.dismiss_payment(pi),
    }
    for action, *numbers in map(str.split, steps.split(",")):
        actions[action](*map(int, numbers))
    assert months(client) == ([50, 0, 0], refunds)


def test_an_event_after_the_close_changes_no_statement(client, tenant, take, pi, papers):
    """January's refund stays in February, which has counted it as part of a total."""
    take(checkout(pi, "acme", 5000, tenant=tenant), refunded(pi, 1500, at=FEB))
    for month in ("2025-01", "2025-02"):
        client.close_period(month)
    before = papers(1), papers(2), client.account("acme")
    take(refunded(pi, 1000, at=JAN))
    assert (papers(1), papers(2), client.account("acme"), papers(3)[:2]) == (*before, (0, 0))


def test_a_month_of_any_time_zone_keeps_its_refund(client, tenant, take, pi):
    """Both refunds are on 31 January in UTC, with Tokyo's midnight between them."""
    midnight = int(datetime(2025, 1, 31, 15, tzinfo=UTC).timestamp()) - START
    take(checkout(pi, "acme", 5000, tenant=tenant), refunded(pi, 1500, at=midnight))
    take(refunded(pi, 1000, at=midnight - 1))
    client.close_period("2025-01", time_zone="Asia/Tokyo")
    assert months(client) == ([50, 0, 0], [10, 5, 0])


def test_a_discount_is_taken_back_in_the_month_of_its_refund(client, tenant, take):
    """100 with a coupon for 20. A quarter is refunded in January and a tenth in February, in any order of events."""
    for order in permutations(range(3)):
        pi = client.create_account(new_id()).id
        paid = checkout(pi, pi, tenant=tenant, **priced(10_000, 2000))
        events = paid, refunded(pi, 2000, at=JAN), refunded(pi, 2800, at=FEB)
        take(*(events[place] for place in order))
        balances = [client.statement(pi, period=f"2025-0{month}").closing_balance for month in (1, 2)]
        assert (*balances, client.account(pi).balance) == (75, 65, 65), order


def test_a_close_warns_of_unbooked_payments(tenant, take, pi, oceanway):
    """Their cash is on no statement yet."""
    assert "unbooked" not in oceanway("period", "close", "2024-12")[2]
    take(checkout(pi, "acne", 5000, tenant=tenant))
    code, _, errors = oceanway("period", "close", "2025-01")
    assert (code, "unbooked payments: 1" in errors) == (0, True)
    code, _, errors = oceanway("period", "close", "2999-01")
    assert (code != 0, "unbooked payments: 1" in errors) == (True, True), "the warning precedes the close"


def test_a_refund_by_hand_says_when_it_matches_stripes(client, tenant, take, pi, oceanway):
    """Another amount is another refund."""
    take(checkout(pi, "acme", 5000, tenant=tenant), refund(pi, "re_1", 1000))
    by_hand = ("account", "refund", "acme", f"--top-up={pi}")
    assert "matches 10 that Stripe" in oceanway(*by_hand, "10", "--reference=same")[2]
    assert oceanway(*by_hand, "3", "--reference=other")[::2] == (0, "")
    assert client.account("acme").balance == 38
