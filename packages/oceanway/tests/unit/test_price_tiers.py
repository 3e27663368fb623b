"""A request is billed in the tier that its response names and its prompt reaches, or is refused."""

from decimal import Decimal
from types import SimpleNamespace

import pytest

from oceanway.contracts.errors import InvalidValue
from oceanway.usage import reading, tiers
from oceanway.usage.providers.responses import usage_of

IN, OUT, READ, SEARCH = "input_tokens", "output_tokens", "cached_input_tokens", "web_search_requests"
TIERS = ("", "__above_1k", "__above_2500", "__batch", "__batch__above_1k", "__flex", "__fast_us")
UNITS = (READ, f"{READ}__above_1k", SEARCH, *(unit + tier for unit in (IN, OUT) for tier in TIERS))
PLAIN = {IN: 9, OUT: 4}
CHAT = {"prompt_tokens": 9, "completion_tokens": 4}
GEMINI = {"promptTokenCount": 9, "candidatesTokenCount": 4}
BEDROCK = {"inputTokens": 9, "outputTokens": 4}


def billed(response, units=UNITS):
    """What the server stores for a response that the client was given."""
    stored = reading.canonical(reading.priced(reading.parse(usage_of(response), units), units))
    return {unit: int(quantity) for unit, quantity in stored.items()}


def turns(*lengths):
    """Anthropic's usage for a call with several prompts."""
    return {IN: sum(lengths), OUT: 0, "iterations": [{"type": "message", IN: one, OUT: 0} for one in lengths]}


@pytest.mark.parametrize(
    ("response", "tier"),
    [
        ({"usage": CHAT, "service_tier": "default"}, ""),
        (SimpleNamespace(usage=CHAT, service_tier="flex"), "__flex"),
        ([{"response": {"service_tier": "auto"}}, {"response": {"service_tier": "flex", "usage": CHAT}}], "__flex"),
        ([{"response": {"service_tier": "flex"}}, {"response": {"service_tier": "default", "usage": CHAT}}], ""),
        ([{"service_tier": "flex"}, {"usage": CHAT}], "__flex"),
        ({"usage_metadata": PLAIN, "response_metadata": {"service_tier": "flex"}}, "__flex"),
        ({"usage": PLAIN | {"service_tier": "batch", "inference_geo": "global", "speed": "standard"}}, "__batch"),
        (PLAIN | {"service_tier": "standard", "inference_geo": "us", "speed": "fast"}, "__fast_us"),
        (GEMINI | {"trafficType": "ON_DEMAND_FLEX"}, "__flex"),
        (GEMINI | {"trafficType": "ON_DEMAND", "serviceTier": "SERVICE_TIER_UNSPECIFIED"}, ""),
        ({"usage": BEDROCK, "serviceTier": {"type": "flex"}}, "__flex"),
        ([{"metadata": {"usage": BEDROCK, "serviceTier": {"type": "flex"}}}], "__flex"),
    ],
)
def test_the_service_tier_comes_from_the_response(response, tier):
    """It survives the client's reduction of a response to its usage."""
    assert billed(response) == {IN + tier: 9, OUT + tier: 4}


@pytest.mark.parametrize(
    ("reported", "expected"),
    [
        ({IN: 1000, OUT: 5000}, {IN: 1000, OUT: 5000}),
        ({IN: 1001, OUT: 1}, {f"{IN}__above_1k": 1001, f"{OUT}__above_1k": 1}),
        ({IN: 2501, READ: 1}, {f"{IN}__above_2500": 2501, f"{READ}__above_1k": 1}),
        ({IN: 1, READ: 1000}, {f"{IN}__above_1k": 1, f"{READ}__above_1k": 1000}),
        ({IN: 1, "cache_creation_input_tokens": 1000}, {f"{IN}__above_1k": 1001}),
        ({"prompt_tokens": 1000, "prompt_tokens_details": {"cached_tokens": 900}}, {IN: 100, READ: 900}),
        ({IN: 1001, SEARCH: 2, "service_tier": "batch"}, {f"{IN}__batch__above_1k": 1001, SEARCH: 2}),
        ({IN: 5000, f"{IN}__above_1k": 0}, {IN: 5000}),
        (turns(900, 900), {IN: 1800}),
    ],
)
def test_the_whole_prompt_chooses_the_context_tier(reported, expected):
    """Cached tokens count once, iterations count apart, and a report that names a tiered unit is taken as it is."""
    assert billed(reported) == expected


@pytest.mark.parametrize(
    ("reported", "reason"),
    [
        (PLAIN | {"service_tier": "priority"}, f"add {IN}__priority "),
        ({SEARCH: 1, "service_tier": "priority"}, f"add {SEARCH}__priority "),
        (PLAIN | {"inference_geo": "us"}, f"add {IN}__us "),
        ({IN: 1001, "service_tier": "flex"}, f"add {IN}__flex__above_1k "),
        ({IN: 1, READ: 1, "service_tier": "batch"}, f"add {READ}__batch "),
        (GEMINI | {"trafficType": "ON_DEMAND_FLEX", "service_tier": "batch"}, "one tier"),
        (PLAIN | {"service_tier": "a b"}, "name of a tier"),
        (turns(900, 1100), "both sides of 1,000"),
    ],
)
def test_a_tier_without_a_price_is_refused(reported, reason):
    """Another tier's price would be a wrong bill."""
    with pytest.raises(InvalidValue, match=reason):
        billed(reported)


@pytest.mark.parametrize(
    ("earlier", "correction", "is_accepted"),
    [
        ([IN], {IN: 9}, True),
        ([f"{IN}__above_1k"], {IN: 1500}, True),
        ([f"{IN}__batch"], {IN: 9, "service_tier": "standard"}, True),
        ([f"{IN}__batch"], {f"{IN}__batch": 9}, True),
        ([IN], {"prompt_tokens": 1500}, True),
        ([f"{IN}__batch"], {IN: 9}, False),
        ([f"{IN}__batch"], CHAT, False),
        ([IN], {IN: 1500}, False),
        ([IN, f"{IN}__above_1k"], {IN: 1500}, False),
    ],
)
def test_a_correction_changes_the_tier_only_if_it_says_so(earlier, correction, is_accepted):
    """The earlier usage may be a sum of short requests, or in a service tier."""
    try:
        reading.require_tier(correction, UNITS, lambda: dict.fromkeys(earlier, Decimal(1)))
    except InvalidValue:
        assert not is_accepted
    else:
        assert is_accepted


@pytest.mark.parametrize("tier", ["standard", "above_1000", "above_1k_tokens", "above_1k__batch", "200k", "_batch"])
def test_a_misspelled_tier_cannot_be_published(tier):
    """Its price would never apply. Other units may contain two underscores, as they always could."""
    tiers.check_names([*UNITS, "gpu__80gb"])
    with pytest.raises(InvalidValue, match="must be named like"):
        tiers.check_names([IN, f"{IN}__{tier}"])
    with pytest.raises(InvalidValue, match=f"needs a price for {READ}"):
        tiers.check_names([IN, f"{READ}__batch"])
