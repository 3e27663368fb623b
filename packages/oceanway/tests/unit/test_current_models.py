"""The names, tiers and counts that current models have behind the proxy."""

from decimal import Decimal

import pytest

from oceanway.contracts.errors import InvalidValue
from oceanway.litellm.deployments import Deployment, region_of
from oceanway.usage import estimates, reading

PRICES = {"input_tokens": Decimal(1), "input_tokens__priority": Decimal(2)}


@pytest.mark.parametrize(
    ("model", "region", "books"),
    [
        ("openai/responses/m", None, "openai/responses/m openai/m responses/m m"),
        ("bedrock/invoke/m", "eu-west-2", "bedrock/eu-west-2/m bedrock/invoke/m bedrock/m invoke/m m"),
        ("bedrock/m", "eu-west-2", "bedrock/eu-west-2/m bedrock/m m"),
        ("m", "eu-west-2", "bedrock/eu-west-2/m m"),
        ("bedrock/us-gov-west-1/m", "eu-west-2", "bedrock/us-gov-west-1/m bedrock/m us-gov-west-1/m m"),
    ],
)
def test_a_route_or_region_adds_the_names_of_the_price_file(model, region, books):
    """The former names are those that release 0.9.0 sent."""
    one = Deployment(model, "public", None, {}, region=region)
    assert one.price_books == [*books.split(), "public"]
    assert one.former_books == [name for name in (model, model.partition("/")[2], "public") if name]


def test_other_deployments_keep_their_names(monkeypatch):
    """The environment's region applies only to Bedrock."""
    monkeypatch.setenv("AWS_REGION_NAME", "eu-west-2")
    own = {"model": "bedrock/m", "aws_region_name": "us-east-1"}
    assert list(map(region_of, [{"model": "bedrock/m"}, own, {"model": "groq/m"}])) == ["eu-west-2", "us-east-1", None]
    one = Deployment("groq/openai/m", "public", {"base_model": "b"}, {})
    assert (one.price_books, one.former_books) == (["b", "groq/openai/m", "openai/m", "public"], [])
    named = Deployment("bedrock/converse/m", "public", {"oceanway_price_book": "own"}, {})
    assert (named.price_books, named.former_books) == (["own"], [])


def test_openais_fast_tier_has_the_priority_prices_unless_it_has_its_own():
    """In holds and in bills. Anthropic's fast mode is something else."""
    fast = {"input_tokens": 10, "service_tier": "fast"}
    for prices, cost in ((PRICES, 20), (PRICES | {"input_tokens__fast": Decimal(3)}, 30)):
        assert reading.cost(reading.read(fast, prices, 3), prices) == cost
        assert estimates.highest_cost({"input_tokens": Decimal(10)}, prices, "fast") == cost
    with pytest.raises(InvalidValue, match="input_tokens__fast"):
        reading.read({"input_tokens": 10, "speed": "fast"}, PRICES, 3)


def test_reasoning_is_cut_to_an_output_count_that_the_total_confirms():
    """Without a total, nothing shows which count is wrong."""
    report = {"prompt_tokens": 1000, "completion_tokens": 102, "completion_tokens_details": {"reasoning_tokens": 109}}
    for unit in ("output_tokens", "reasoning_tokens"):
        found = reading.read(report | {"total_tokens": 1102}, {"input_tokens", "output_tokens", unit}, 3)
        assert reading.canonical(found) == {"input_tokens": "1000", unit: "102"}
    with pytest.raises(InvalidValue, match="must not exceed"):
        reading.read(report, {"input_tokens", "output_tokens"}, 3)
