"""Adds a spending limit, an interim report, a chargeback and Stripe's payments to the books bundle."""

from oceanway.api.stripe_endpoint import StripeEndpoint
from oceanway.installation.layout import Database
from oceanway.installation.release import activate_release, version_of
from oceanway.runtime.composition import release
from packages.oceanway.tests.kit.stripe_events import checkout, refunded
from tests.compat.books import post


def write(site, pipeline, client):
    """Leave `limited` with an interim report, `disputed` with an open dispute, and a payment without an account."""
    for account in ("limited", "disputed", "payer"):
        client.create_account(account)
    for account in ("limited", "disputed"):
        client.top_up(account, 100, reference=f"pay-{account}")
    client.admit("limited", "model", reserve=20, run_id="streamed", tags={"key": "test"})
    client.set_limit("limited", 30, tag="key", value="test", period="year")
    client.report("streamed", {"input_tokens": 8}, interim=True)
    client.chargeback("disputed", 40, reference="dispute", top_up="pay-disputed")
    line = "oceanway key create --tenant default --json --account limited"
    site.client["account key"] = site.run(line).document["key"]

    activate_release(site.dsn("oceanway_billing"), release(has_stripe=True), version=version_of("1", has_stripe=True))
    endpoint = StripeEndpoint(pipeline.pools[Database.BILLING])
    for event in (checkout("pi_1", "payer", 5_000), refunded("pi_1", 1_000), checkout("pi_2", "newcomer", 700)):
        endpoint.take(event)
    assert client.account("payer").balance == 40


def write_reviews_and_tax(site, pipeline, client):
    """Leave `taxed` with a discounted, taxed payment and a call in review, and a deployment with its price book."""
    client.create_account("taxed")
    details = {"amount_discount": 2_000, "amount_tax": 1_600}
    paid = checkout("pi_3", "taxed", 10_000, amount_total=9_600, total_details=details)
    StripeEndpoint(pipeline.pools[Database.BILLING]).take(paid)
    client.admit("taxed", "model", reserve=20, run_id="reviewed")
    post(site, "runs/reviewed/review", cause="unpriced", detail="a search", usage={"input_tokens": 3})
    assert post(site, "price-books/choose", names=["preferred", "model"]) == ["model"]


def write_separate_refunds(pipeline, client):
    """Leave `twice` with Stripe's refund and one by hand, which an operator has declared separate."""
    client.create_account("twice")
    endpoint = StripeEndpoint(pipeline.pools[Database.BILLING])
    endpoint.take(checkout("pi_4", "twice", 10_000))
    client.refund("twice", 30, reference="by-transfer", top_up="pi_4")
    endpoint.take(refunded("pi_4", 3_000))
    assert client.book_payment("pi_4", "twice", separate=True).balance == 40
