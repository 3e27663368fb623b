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
    "output_audio_tokens": 30,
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


def response(parts=(), provider_details=None, state="complete", run_id="this", attempts=(), **counts):
    """Its `ModelResponse`."""
    found = {"parts": parts, "provider_details": provider_details, "state": state, "failed_attempts": attempts}
    return SimpleNamespace(kind="response", usage=usage(**counts), run_id=run_id, model_id="azure:m", **found)


def result(*rounds, earlier=(), dropped=(), counted=None, **counts):
    """Its result of a run with these responses. Its usage is that of `counted` requests, or else of all."""
    whole, new = [*earlier, *dropped, *rounds], [{"kind": "request"}, *rounds]
    counted = counted or len(whole)
    total = usage(input_tokens=1000 * counted, output_tokens=200 * counted, requests=counted, **counts)
    return SimpleNamespace(usage=total, run_id="this", new_messages=lambda: new, conversation={"messages": whole})


def agents_usage(*prompts):
    """That of openai-agents, for requests with these inputs."""
    entries = [{"input_tokens": one, "output_tokens": 200, "total_tokens": one + 200} for one in prompts]
    sums = {name: sum(one[name] for one in entries) for name in ("input_tokens", "output_tokens", "total_tokens")}
    return sums | {"requests": len(prompts), "request_usage_entries": entries, "input_tokens_details": {}}


def agents_result(*calls, counted=None, asked="", pending="", models="", **more):
    """Its result of a run in which each response calls a tool. A letter names the call, or its agent's model."""
    rounds = [{"usage": agents_usage(1000), "output": [{"call_id": call}]} for call in calls]
    items = [
        {"raw_item": {"call_id": call}, "agent": {"model": model}} for call, model in zip(calls, models, strict=False)
    ]
    approvals = {call: {"type": "tool_approval_item", "raw_item": {"call_id": call}} for call in asked + pending}
    return more | {
        "context_wrapper": {"usage": agents_usage(*[1000] * (counted or len(calls)))},
        "raw_responses": rounds,
        "new_items": [*items, *approvals.values()],
        "interruptions": [approvals[call] for call in pending],
    }


def message(details=None, **more):
    """LangChain's, with these details of the input."""
    return {"type": "ai", "usage_metadata": answers.USAGE | {"input_token_details": details or {}}} | more


def codex(**counts):
    """The end of a turn."""
    return {"type": "turn.completed", "usage": answers.USAGE | counts}


SEARCHED = {"usage": agents_usage(1000), "output": [answers.SEARCH]}
FLEX = response(provider_details={"service_tier": "flex"})
EARLIER = response(run_id="earlier", web_searches=1)
RETRIED = response(attempts=[{"kind": "retry", "usage": usage()}])
FALLEN_BACK = response(attempts=[{"kind": "fallback", "model_name": "other", "usage": usage()}])
AFTER_ERROR = response(attempts=[{"kind": "fallback", "model_name": "other"}])
CHECKPOINT = agents_result("a", "b") | {"raw_responses": [SEARCHED | {"checkpoint_reason": "deadline"}, SEARCHED]}
REPLAYED = message()["usage_metadata"] | {"total_tokens": 1200, "total_cost": 0}
WRITES = {"prompt_tokens_details": {"cache_write_tokens_details": {"ttl_1h_tokens": 100}}}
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
    "a batch without a price": (response(provider_details={"processing": "batch"}), REFUSED),
    "a suspended response": (response(state="suspended"), REFUSED),
    "a later turn": (result(response(), response(), earlier=[EARLIER] * 3), 2 * PLAIN),
    "a turn with a part of the earlier usage": (result(response(), earlier=[EARLIER] * 3, counted=2), PLAIN),
    "a turn without the earlier usage": (result(response(), earlier=[EARLIER], counted=1), PLAIN),
    "a round that a processor dropped": (result(response(), dropped=[response()], earlier=[EARLIER]), 2 * PLAIN),
    "a replayed response": (result(EARLIER), 0),
    "a delegate's usage": (result(response(), earlier=[EARLIER], counted=3), REFUSED),
    "discarded attempts in a run": (result(RETRIED, RETRIED, counted=4), 4 * PLAIN),
    "a discarded attempt": (RETRIED, 2 * PLAIN),
    "another model's attempt": (FALLEN_BACK, REFUSED),
    "a run that fell back": (result(AFTER_ERROR), REFUSED),
    "a fallback to the same model": (result(response(attempts=[{"kind": "fallback", "model_name": "m"}])), PLAIN),
    "the fallback's response": (AFTER_ERROR, PLAIN),
    "a running total": (result(*[response()] * 2).usage, REFUSED),
    "a short sum": ({"usage": result(*[response()] * 2).usage}, 2 * PLAIN),
    "a sum that may have a long prompt": ({"usage": result(*[response()] * 3).usage}, REFUSED),
    "a response of openai-agents": (SEARCHED, PLAIN + SEARCH),
    "its result": ({"context_wrapper": {"usage": agents_usage(1000, 1000)}, "raw_responses": [SEARCHED] * 2}, 32_000),
    "a run that pauses": (agents_result("a", "b", pending="b"), 2 * PLAIN),
    "a resumed run": (agents_result("a", "b", "c", "d", "e", asked="ab"), 3 * PLAIN),
    "one that pauses again": (agents_result("a", "b", asked="a", pending="b"), PLAIN),
    "one that asks no model": (agents_result("a", asked="a"), 0),
    "one after a checkpoint": (CHECKPOINT, PLAIN + SEARCH),
    "a stopped stream": (agents_result("a", is_complete=True), REFUSED),
    "a finished stream": (agents_result("a", is_complete=True, final_output=""), PLAIN),
    "an agent as a tool": (agents_result("a", "b", counted=3), REFUSED),
    "a handoff to the same model": (agents_result("a", "b", models="xx"), 2 * PLAIN),
    "a handoff to another model": (agents_result("a", "b", models="xy"), REFUSED),
    "its running total": (SimpleNamespace(**agents_usage(1000, 1000)), REFUSED),
    "its short rounds": (agents_usage(1500, 1500), 16_000),
    "its long rounds": (agents_usage(3000, 3000), 46_000),
    "its short and long rounds": (agents_usage(1000, 3000), REFUSED),
    "its empty usage": (agents_usage(), REFUSED),
    "LangChain's cached answer": (message(usage_metadata=REPLAYED, content=[answers.SEARCH]), 0),
    "its cache lifetimes": (message({"cache_creation": 100}, response_metadata={"token_usage": WRITES}), PLAIN + 400),
    "its uncounted audio": (message(additional_kwargs={"audio": b"a"}), REFUSED),
    "its conversation": ([message(), {"type": "human"}, message()], REFUSED),
    "Codex": (codex(cached_input_tokens=800, cache_write_input_tokens=100, reasoning_output_tokens=50), 3750),
    "a turn that may have a long prompt": (codex(input_tokens=3000), REFUSED),
}


@pytest.mark.parametrize("name", CASES)
def test_the_amount_is_right_or_refused(name):
    """Also after a second reading, as in the async client, and in a record."""
    reported, right = CASES[name]
    assert amount(reported, PRICES) == right
    if right is not REFUSED:
        record = UsageRecord(id="a", account="a", price_book="a", usage=reported)
        assert amount(read_usage(reported), PRICES) == amount(record.usage, PRICES) == right


@pytest.mark.parametrize(
    ("reported", "right"),
    [
        (result(response(), response(), response(), counted=9).new_messages(), 3 * PLAIN),
        ([EARLIER, response()], REFUSED),
        ([SEARCHED] * 3, 3 * (PLAIN + SEARCH)),
        (REPLAYED, 0),
        (dict(sorted(REPLAYED.items())), REFUSED),
        (answers.USAGE | {"total_tokens": 1200, "total_cost": 0}, PLAIN),
    ],
)
def test_a_live_report_takes_lists_and_cached_usage(reported, right):
    """LangChain's sum of a cached answer and others has its fields in order. A seller's own cost is no such sign."""
    assert amount(reported, PRICES) == right
    if right is not REFUSED:
        assert amount(read_usage(reported), PRICES) == right


def test_searches_by_prompt_need_one_request():
    """A sum does not show how many of its requests searched."""
    prices = {"input_tokens": Decimal(4), "output_tokens": Decimal(10), "web_search_prompts": Decimal(SEARCH)}
    assert [amount({"usage": usage(web_searches=2, requests=count)}, prices) for count in (1, 2)] == [
        PLAIN + SEARCH,
        REFUSED,
    ]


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
