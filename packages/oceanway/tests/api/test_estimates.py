"""Holds that come from a request's limits, and the list of calls whose usage is unknown."""

from decimal import Decimal

import pytest

from oceanway.client import Conflict, InsufficientFunds, InvalidRequest, UsageRecord

PRICES = {
    "input_tokens": 2,
    "cached_input_tokens": 1,
    "cache_write_tokens": 3,
    "input_tokens__above_1k": 5,
    "output_tokens": 10,
    "output_tokens__priority": 20,
    "web_search_requests": 10_000,
}


@pytest.fixture
def shop(client):
    """An account with 1 USD, and a model with tiers."""
    client.publish_prices("tiered", PRICES, per=10**6)
    client.create_account("shop", "USD")
    client.top_up("shop", 1, reference="shop")
    return client


@pytest.mark.parametrize("own_run", [False, True])
def test_an_estimate_holds_the_most_that_its_limits_can_cost(shop, own_run):
    """The dearest unit and service tier count, and a long-context price only if the prompt can reach it."""
    for estimate, held in [
        ({"input_tokens": 1000, "output_tokens": 100}, "0.005"),
        ({"input_tokens": 1001, "output_tokens": 100}, "0.007005"),
        ({"web_search_requests": 2}, "0.02"),
    ]:
        assert shop.admit("shop", "tiered", estimate=estimate, own_run=own_run).reserved == Decimal(held)
    with shop.meter("shop", "tiered", estimate={"input_tokens": 10, "output_tokens": 10}) as call:
        assert call.report({"input_tokens": 10, "output_tokens": 1}).total == Decimal("0.00003")
    with pytest.raises(InsufficientFunds, match="for 2 USD"):
        shop.admit("shop", "tiered", estimate={"output_tokens": 100_000}, own_run=own_run)


def test_an_estimate_for_one_tier_holds_its_prices(shop):
    """A tier without a price is refused, and a search can be priced by the prompt."""
    for tier, held in {"default": "0.001", "standard": "0.001", "priority": "0.002"}.items():
        assert shop.admit("shop", "tiered", estimate={"output_tokens": 100}, service_tier=tier).reserved == Decimal(
            held
        )
    with pytest.raises(InvalidRequest, match="service_tier: has no price; add units such as input_tokens__flex"):
        shop.admit("shop", "tiered", estimate={"output_tokens": 100}, service_tier="flex")
    shop.publish_prices("grounded", {"web_search_prompts": "0.03"})
    assert shop.admit("shop", "grounded", estimate={"web_search_requests": 1}).reserved == Decimal("0.03")


def test_a_repeated_estimate_keeps_its_hold_after_a_price_change(shop):
    """Its limits identify the request, not the amount."""
    first = shop.admit("shop", "tiered", estimate={"output_tokens": 100}, run_id="a")
    shop.publish_prices("tiered", {"output_tokens": 99}, per=10**6, version="2")
    assert shop.admit("shop", "tiered", estimate={"output_tokens": 100}, run_id="a") == first
    with pytest.raises(Conflict):
        shop.admit("shop", "tiered", estimate={"output_tokens": 101}, run_id="a")


def test_a_wrong_estimate_is_refused_by_name(shop):
    """Nothing is held."""
    for hold, message in [
        ({}, "either reserve or estimate"),
        ({"reserve": 1, "estimate": {"input_tokens": 1}}, "either reserve or estimate"),
        ({"estimate": {"max_tokens": 1}}, "estimate.max_tokens: has no price"),
        ({"estimate": {"output_tokens": None}}, "estimate.output_tokens"),
        ({"estimate": {"output_tokens": -1}}, "estimate.output_tokens"),
    ]:
        with pytest.raises(InvalidRequest, match=message):
            shop.admit("shop", "tiered", **hold)
    assert shop.account("shop").reserved == 0


@pytest.mark.scenario
@pytest.mark.parametrize(("own_run", "tokens"), [(False, 5), (True, 5), (False, 0)])
def test_a_call_without_usage_is_listed_until_a_record_bills_it(api, shop, own_run, tokens):
    """Failed and billed calls are not listed, and a call with a report cannot be made to expire."""
    for name in ("unknown", "failed", "reported"):
        shop.admit("shop", "tiered", reserve="0.1", run_id=name, own_run=own_run)
    shop.close_run("unknown", outcome="expired")
    shop.close_run("failed", outcome="failed")
    shop.report("reported", {"input_tokens": 1})
    with pytest.raises(Conflict, match="cannot expire"):
        shop.close_run("reported", outcome="expired")
    shop.close_run("reported")
    for send, name, advice in (
        (shop.correct, "unknown", "the same ID with bill_expired=True"),
        (shop.correct, "failed", "a new ID"),
        (shop.report, "failed", "a new ID"),
    ):
        with pytest.raises(Conflict, match=advice):
            send(name, {"output_tokens": 1})
    assert [run.id for run in shop.list_runs(state="expired").runs] == ["unknown"]
    record = UsageRecord(id="unknown", account="shop", price_book="tiered", usage={"output_tokens": tokens})
    assert shop.record([record], bill_expired=True)[0].status == "accepted"
    assert shop.list_runs(state="expired").runs == []
    api.settle()
    assert shop.account("shop").available == 1 - Decimal(2 + 10 * tokens) / 10**6
