"""Images and the objects of agent frameworks cost what the provider charges, or are refused.

These are the libraries' fields; `make verify WHAT=providers` has their real objects.
"""

from decimal import Decimal
from types import SimpleNamespace

import pytest

from oceanway.client.operations import read_usage
from oceanway.contracts.errors import InvalidValue
from oceanway.usage import reading
from oceanway.wire import UsageRecord
from tests.providers import answers
from tests.providers.billing import amount

pytestmark = pytest.mark.req("REF-64")

_PRICES = {"input_tokens": 4, "cached_input_tokens": 1, "cache_write_tokens": 5, "cache_write_1h_tokens": 8}
_PRICES |= {"output_tokens": 10, "reasoning_tokens": 11, "input_audio_tokens": 20, "output_image_tokens": 40}
_PRICES |= {
    "input_tokens__flex": 2,
    "output_tokens__flex": 5,
    "input_tokens__above_2k": 7,
    "web_search_requests": 10**4,
}
PRICES = {unit: Decimal(price) for unit, price in _PRICES.items()}
PLAIN, IMAGE, SEARCH, REFUSED = 6000, 12_000, 10_000, None
SEARCH_PART = {"part_kind": "builtin-tool-call", "tool_name": "web_search", "provider_name": "openai"}


def usage(**counts):
    """That of pydantic-ai, for 1,000 input and 200 output tokens."""
    return SimpleNamespace(**answers.USAGE | {"cache_audio_read_tokens": 0, "details": {}, "cost": Decimal(1)} | counts)


def response(parts=(), provider_details=None, state="complete", **counts):
    """Its `ModelResponse`."""
    return SimpleNamespace(
        kind="response", usage=usage(**counts), parts=parts, provider_details=provider_details, state=state
    )


def result(*rounds, **counts):
    """Its result of a run with these responses."""
    total = usage(input_tokens=1000 * len(rounds), output_tokens=200 * len(rounds), requests=len(rounds), **counts)
    return SimpleNamespace(usage=total, response=rounds[-1], new_messages=lambda: [{"kind": "request"}, *rounds])


def agents_usage(*prompts):
    """That of openai-agents, for requests with these inputs."""
    entries = [{"input_tokens": one, "output_tokens": 200, "total_tokens": one + 200} for one in prompts]
    sums = {name: sum(one[name] for one in entries) for name in ("input_tokens", "output_tokens", "total_tokens")}
    return sums | {"requests": len(prompts), "request_usage_entries": entries, "input_tokens_details": {}}


def codex(**counts):
    """The end of a turn."""
    return {"type": "turn.completed", "usage": answers.USAGE | counts}


SEARCHED = {"usage": agents_usage(1000), "output": [answers.SEARCH]}
FLEX = response(provider_details={"service_tier": "flex"})
CASES = {
    "an image": (answers.IMAGE, IMAGE),
    "its usage alone": (answers.IMAGE["usage"], IMAGE),
    "a streamed edit": (answers.image_events("image_edit"), IMAGE),
    "an itemized image": (answers.IMAGE["usage"] | {"output_tokens_details": {"image_tokens": 100}}, 9000),
    "an answer about an image": (answers.IMAGE["usage"] | {"output_tokens_details": {"reasoning_tokens": 0}}, PLAIN),
    "an image without details": (answers.IMAGE | {"usage": answers.USAGE}, REFUSED),
    "LangChain's image": ({"type": "ai", "content": [{"type": "image_url"}], "usage_metadata": answers.USAGE}, REFUSED),
    "a response": (response(), PLAIN),
    "its usage": (usage(cache_read_tokens=800), 3600),
    "cache writes": (response(cache_write_tokens=300, cache_write_1h_tokens=100), PLAIN + 200 + 400),
    "reasoning and audio": (response(output_reasoning_tokens=50, input_audio_tokens=10), PLAIN + 50 + 160),
    "searches": (response([SEARCH_PART], web_searches=2), PLAIN + 2 * SEARCH),
    "search results": (response(web_searches=1, input_tool_tokens=900), 2400 + SEARCH),
    "an uncounted search": (response([SEARCH_PART]), REFUSED),
    "an opened page": (response([SEARCH_PART | {"args": {"type": "open_page"}}]), PLAIN),
    "an unpriced tool": (response([SEARCH_PART | {"tool_name": "file_search"}]), REFUSED),
    "an uncounted image": (response([{"content": {"media_type": "image/png"}}]), REFUSED),
    "an unpriced advisor": (response(details={"advisor_input_tokens": 5}), REFUSED),
    "an unknown count": (response(input_document_pages=3), REFUSED),
    "a tier": (FLEX, PLAIN // 2),
    "an unpriced speed": (response(provider_details={"speed": "fast"}), REFUSED),
    "no count": (response(input_tokens=0, output_tokens=0), REFUSED),
    "a cut stream": (response(state="interrupted"), REFUSED),
    "three short rounds": (result(*[response()] * 3, tool_calls=2), 3 * PLAIN),
    "rounds in a tier": (result(FLEX, FLEX), PLAIN),
    "rounds in two tiers": (result(FLEX, response()), REFUSED),
    "a round without a count": (result(response(), response(), unmeasured_requests=1), REFUSED),
    "a short sum": (result(*[response()] * 2).usage, 2 * PLAIN),
    "a sum that may have a long prompt": (result(*[response()] * 3).usage, REFUSED),
    "a response of openai-agents": (SEARCHED, PLAIN + SEARCH),
    "its result": ({"context_wrapper": {"usage": agents_usage(1000, 1000)}, "raw_responses": [SEARCHED] * 2}, 32_000),
    "its short rounds": (agents_usage(1500, 1500), 16_000),
    "its long rounds": (agents_usage(3000, 3000), 46_000),
    "its short and long rounds": (agents_usage(1000, 3000), REFUSED),
    "its empty usage": (agents_usage(), REFUSED),
    "Codex": (codex(cached_input_tokens=800, cache_write_input_tokens=100, reasoning_output_tokens=50), 3750),
    "a turn that may have a long prompt": (codex(input_tokens=3000), REFUSED),
}


@pytest.mark.parametrize("name", CASES)
def test_the_amount_is_right_or_refused(name):
    """Also after a second reading, as in the async client, and in a record."""
    reported, right = CASES[name]
    assert amount(reported, PRICES) == right
    if right:
        record = UsageRecord(id="a", account="a", price_book="a", usage=reported)
        assert amount(read_usage(reported), PRICES) == amount(record.usage, PRICES) == right


def test_searches_by_prompt_need_one_request():
    """A sum does not show how many of its requests searched."""
    prices = {"input_tokens": Decimal(4), "output_tokens": Decimal(10), "web_search_prompts": Decimal(SEARCH)}
    assert [amount(usage(web_searches=2, requests=count), prices) for count in (1, 2)] == [PLAIN + SEARCH, REFUSED]


def test_older_rules_bill_no_image_as_text():
    """Rules 1 cannot read it. A version with one price for all output keeps that price."""
    image, one_price = read_usage(answers.IMAGE), ("input_tokens", "output_tokens")
    assert reading.read(image, PRICES, 2)["output_image_tokens"] == 200
    with pytest.raises(InvalidValue, match="output_image_tokens"):
        reading.read(image, PRICES, 1)
    assert [reading.read(image, one_price, rules) for rules in (1, 2, 3)] == [answers.USAGE] * 3


def test_pydantic_ais_counts_are_refused_without_the_client():
    """They have the names of units, but overlap."""
    with pytest.raises(InvalidValue, match="pydantic-ai"):
        reading.read(vars(usage(cache_write_tokens=5)), PRICES, 3)
