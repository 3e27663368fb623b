"""Nested counts of a provider's usage object reach the bill, or the report changes nothing."""

from decimal import Decimal

import pytest

from oceanway.client import InvalidRequest, UsageRecord

SEARCH = {
    "input_tokens": 100,
    "output_tokens": 500,
    "cache_creation_input_tokens": 1000,
    "cache_creation": {"ephemeral_1h_input_tokens": 1000},
    "server_tool_use": {"web_search_requests": 5},
}


@pytest.mark.scenario
def test_nested_counts_are_billed_at_their_own_prices(api, client):
    """Without a price for the searches, the run stays open."""
    prices = {"input_tokens": 3, "output_tokens": 15, "cache_write_1h_tokens": 6, "web_search_requests": 10_000}
    client.publish_prices("search", prices, per=1_000_000)
    refused = client.admit("acme", "mini", reserve="0.1")
    with pytest.raises(InvalidRequest, match=r"usage\.server_tool_use\.web_search_requests: has no price"):
        client.close_run(refused.id, SEARCH)
    assert client.run(refused.id) == refused
    with client.meter("acme", "search", reserve="0.1") as call:
        call.report(SEARCH)
    api.settle()
    assert client.bill(call.id, wait_seconds=0).total == Decimal("0.0638")


def test_a_record_of_gemini_usage_is_billed_once(client):
    """Other counts under the same ID are a conflict."""
    usage = {"promptTokenCount": 1000, "candidatesTokenCount": 40, "thoughtsTokenCount": 60, "trafficType": "ON_DEMAND"}
    results = [
        client.record([UsageRecord(id="call", account="acme", price_book="mini", usage=one)])[0]
        for one in (usage, usage, usage | {"thoughtsTokenCount": 61})
    ]
    cost = Decimal("0.00021")
    assert [(one.status, one.amount) for one in results] == [
        ("accepted", cost),
        ("duplicate", cost),
        ("rejected", None),
    ]
