"""Today's code keeps the books that a release wrote through OceanWay's API, and bills its work in flight."""

from datetime import UTC, date, datetime

import pytest

from oceanway.api.balances import BalanceWatch
from oceanway.api.stripe_endpoint import StripeEndpoint
from oceanway.client import ApiError, Conflict, InsufficientFunds, LimitExceeded, UsageRecord
from oceanway.installation.layout import Database
from packages.oceanway.tests.kit.stripe_events import refunded
from tests.compat import since
from tests.compat.books import answers, import_usage, post, post_windows
from tests.compat.installation import restored, unchanged
from tests.compat.releases import LAST
from tests.compat.services import oceanway_api
from tests.kit.eventually import eventually

FACTS = ("api.price_book", "api.period", "api.statement", "api.import", "api.record", "billing.ledger_entry")
KEEP_OPEN = "update api.call set expires_at = now() + interval '1 hour' where call_id = 'open' returning 1"


def _released_part(current, released):
    """The current answer without the fields that were added since."""
    if isinstance(current, dict) and isinstance(released, dict):
        return {name: _released_part(value, released[name]) for name, value in current.items() if name in released}
    if isinstance(current, list) and isinstance(released, list) and len(current) == len(released):
        return [*map(_released_part, current, released, strict=False)]
    return current


def _check_work_in_flight(site, pipeline, client):
    """Each call is billed at the price of its admission, which is 2; a new one pays 3."""
    client.close_run("open", {"input_tokens": 4})
    client.admit("busy", "model", reserve=20, run_id="new")
    client.close_run("new", {"input_tokens": 5})
    eventually(lambda: "open" not in {run.state for run in client.runs(["reported", "silent"])}, what="expiry")
    post_windows(site, pipeline)
    expected = {"raised": 22, "lowered": 18, "in-closed-window": 2, "in-open-window": 4}
    expected |= {"open": 8, "reported": 6, "silent": 0, "new": 15}
    runs = client.list_runs("busy").runs
    assert {run.id: (run.state, run.total) for run in runs} == {name: ("settled", n) for name, n in expected.items()}
    assert {one.value: one.total for one in client.totals("stage", "busy")} == {
        "open": 8,
        "reported": 6,
        "silent": 0,
        None: 61,
    }
    busy = client.account("busy")
    assert (busy.charged, busy.reserved, busy.available) == (75, 0, 425)


def _check_payments(site, pipeline, client):
    """References are still posted once, credit expires, and a top-up pays the debt."""
    client.top_up("acme", 200, reference="second", occurred_at=datetime(2024, 12, 3, tzinfo=UTC))
    with pytest.raises((Conflict, InsufficientFunds)):
        client.refund("acme", 151, reference="too-much", top_up="second")
    assert client.void("acme", "second").balance == 1_000 - 15 - 14 - 8 - 4
    assert client.account("debtor").debt == 6
    client.top_up("debtor", 20, reference="repayment")
    BalanceWatch(pipeline.pools[Database.BILLING], has_webhook=False).step(100)

    def balances():
        post_windows(site, pipeline)
        debtor, promo = client.account("debtor"), client.account("promo")
        return (debtor.debt, debtor.available, promo.credit, promo.balance) == (0, 14, 5, 105)

    eventually(balances, what="the paid debt and the expired credit", deadline_seconds=60)


def _check_imports_and_months(site, pipeline, client):
    """Billed rows and records are duplicates, undone rows are free, and the next close states the adjustments."""
    fields = {"account": "acme", "price_book": "model", "usage": {"input_tokens": 2}, "tags": {"project": "search"}}
    repeated = UsageRecord(id="late", occurred_at=datetime(2024, 12, 20, tzinfo=UTC), **fields)
    assert [one.status for one in client.record([repeated])] == ["duplicate"]
    [billed] = [one for one in client.imports() if one.state == "billed"]
    for account in ("importer", "undone"):
        import_usage(site, account)
        assert client.account(account).balance == 100 - 24
    client.undo_import(billed.id, wait_seconds=0)
    post_windows(site, pipeline)
    assert client.account("importer").balance == 100

    assert client.close_period("2025-01").time_zone == "Europe/Berlin"
    january = client.statement("acme", period="2025-01")
    assert (january.opening_balance, january.adjusted, january.closing_balance) == (1_112, 5 - 6 + 4, 1_109)
    assert client.price_book("model", at=date(2024, 11, 30)).version == "1"


def _check_limits_and_stripe(site, connect, client, release):
    """The interim report is billed at its expiry, the limit holds, and the dispute and the early payment go on."""
    eventually(lambda: client.runs(["streamed"])[0].total == 16, what="the interim report's bill")
    with pytest.raises(LimitExceeded):
        client.admit("limited", "model", reserve=31, tags={"key": "test"})
    with connect(site.client["account key"]) as customer:
        assert customer.account("limited").charged == 16
        with pytest.raises(ApiError):
            customer.account("acme")
    assert client.account("disputed").balance == 60
    assert client.reverse_chargeback("disputed", "dispute").balance == 100
    assert [one.cause for one in client.unbooked_payments()] == ["account_unknown"]
    balance = client.create_account("newcomer").balance
    if release == "0.4.0":  # its checkout has a reference, which books to no later account by itself; metadata does
        assert balance == 0
        client.book_payment("pi_2", "newcomer")
    assert [client.account(name).balance for name in ("payer", "newcomer")] == [40, 7]
    assert client.unbooked_payments() == []


def _check_reviews_and_tax(site, pipeline, client):
    """A refund takes its share of cash and credit, the review is billed, and the chosen price book stays first."""
    taxed = client.account("taxed")
    assert (taxed.balance, taxed.available) == (100, 80)
    site.run("oceanway review reviewed --bill", OCEANWAY_API_KEY=site.client["key"])
    post_windows(site, pipeline)
    StripeEndpoint(pipeline.pools[Database.BILLING]).take(refunded("pi_3", 2_400))
    assert client.account("taxed").available == 100 - 6 - 25
    client.publish_prices("preferred", {"input_tokens": 1})
    assert post(site, "price-books/choose", names=["preferred", "model"]) == ["model", "preferred"]


@pytest.mark.slow
@pytest.mark.timeout(300)
@pytest.mark.parametrize("release", since("0.3.0"))
def test_oceanway_keeps_the_books_and_continues_them(release):
    """The API answers as the release did, and the closed months stay the same while the books go on."""
    with restored("books", release) as site:
        assert site.rows("oceanway_billing", KEEP_OPEN)
        with unchanged(site, ["oceanway_billing"], FACTS):
            site.run("oceanway init")
            if release == LAST:  # its objects stay until then, for a rollback
                site.run("oceanway init --post")
        released = site.client["answers"]
        with site.pipeline() as pipeline, oceanway_api(site) as connect, connect(site.client["key"]) as client:
            assert _released_part(answers(client), released) == released
            _check_work_in_flight(site, pipeline, client)
            _check_payments(site, pipeline, client)
            if release in since("0.4.0"):
                _check_limits_and_stripe(site, connect, client, release)
            if release in since("0.5.0"):
                _check_reviews_and_tax(site, pipeline, client)
            if release in since("0.7.0"):  # the separate refund of 30 does not count toward Stripe's new total
                StripeEndpoint(pipeline.pools[Database.BILLING]).take(refunded("pi_4", 4_000))
                assert client.account("twice").balance == 100 - 30 - 40
            if release in since("0.8.0"):  # the other call in review keeps its 20
                eventually(lambda: client.account("outage").available == 80, what="the end of a broken stream's hold")
            _check_imports_and_months(site, pipeline, client)
            closed = released["statements"][:2]
            assert _released_part(answers(client)["statements"][:2], closed) == closed
        site.run("oceanway prove")
