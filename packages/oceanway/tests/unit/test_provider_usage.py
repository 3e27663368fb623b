"""Every count in a provider's usage object is billed once, is part of another count, or is refused by name."""

import random
from copy import deepcopy

import pytest

from oceanway.contracts.errors import InvalidValue
from oceanway.usage import reading

IN, OUT, READ, WRITE = "input_tokens", "output_tokens", "cached_input_tokens", "cache_write_tokens"
HOUR, AUDIO, THINK = "cache_write_1h_tokens", "input_audio_tokens", "reasoning_tokens"
BASIC = (IN, OUT, READ, WRITE)
CHAT = {"prompt_tokens": 100, "completion_tokens": 20, "total_tokens": 120}
CLAUDE = {IN: 100, OUT: 20, "cache_read_input_tokens": 0}
GEMINI = {"promptTokenCount": 100, "candidatesTokenCount": 20, "totalTokenCount": 120}
TURN = {"type": "message", IN: 100, OUT: 20}


def billed(reported, *units):
    """The quantities that a price book with these units bills, without zeros."""
    quantities = reading.priced(reading.parse(reported, units), units)
    return {unit: quantity for unit, quantity in quantities.items() if quantity}


def formats(text, audio, read, write, hour, answer, thought):
    """One call as each provider writes it, with the units that the format cannot tell apart from their wholes."""
    writes, prompt, output = write + hour, text + audio + read + write + hour, answer + thought
    total = prompt + output
    lifetimes = {"ephemeral_5m_input_tokens": write, "ephemeral_1h_input_tokens": hour}
    anthropic = {"cache_read_input_tokens": read, "cache_creation_input_tokens": writes}
    chat = {"prompt_tokens": prompt, "completion_tokens": output, "total_tokens": total}
    chat["completion_tokens_details"] = {THINK: thought, "text_tokens": answer}
    details = {"cached_tokens": read, "cache_write_tokens": writes, "audio_tokens": audio}
    responses = {IN: prompt, OUT: output, "total_tokens": total}
    yield chat | {"prompt_tokens_details": details}, {HOUR}
    yield chat | {"prompt_tokens_details": details, "completion_tokens": answer}, {HOUR}  # xAI
    yield chat | anthropic | {"prompt_tokens_details": details | {"cache_creation_token_details": lifetimes}}, set()
    ttl = {"cache_write_tokens_details": {"ttl_1h_tokens": hour, "ttl_30m_tokens": write}}
    yield responses | {"input_tokens_details": details | ttl, "output_tokens_details": {THINK: thought}}, set()
    langchain = {"audio": audio, "cache_read": read, "cache_creation": 0} | lifetimes
    yield responses | {"input_token_details": langchain, "output_token_details": {"reasoning": thought}}, set()
    thinking = {"output_tokens_details": {"thinking_tokens": thought}}
    yield {IN: text + audio, OUT: output, "cache_creation": lifetimes} | anthropic | thinking, {AUDIO}
    bedrock = {"inputTokens": text + audio, "outputTokens": output, "totalTokens": total}
    bedrock |= {"cacheReadInputTokens": read, "cacheReadInputTokenCount": read, "cacheWriteInputTokens": writes}
    bedrock["cacheDetails"] = [{"ttl": "1h", "inputTokens": hour}, {"ttl": "5m", "inputTokens": write}]
    yield bedrock, {AUDIO, THINK}
    for names in (
        (
            "promptTokenCount cachedContentTokenCount candidatesTokenCount thoughtsTokenCount totalTokenCount "
            "promptTokensDetails tokenCount"
        ),
        (
            "prompt_token_count cached_content_token_count response_token_count thoughts_token_count total_token_count "
            "prompt_tokens_details token_count"
        ),
        (
            "total_input_tokens total_cached_tokens total_output_tokens total_thought_tokens total_tokens "
            "input_tokens_by_modality tokens"
        ),
    ):
        *fields, count = names.split()
        media = [{"modality": "AUDIO", count: audio}, {"modality": "TEXT", count: prompt - audio}]
        yield dict(zip(fields, (prompt, read, answer, thought, total, media), strict=True)), {WRITE, HOUR}


@pytest.mark.parametrize("seed", range(3))
def test_every_format_bills_the_tokens_of_the_call_once(seed):
    """A unit without a price is billed with the nearest whole that has one."""
    chance = random.Random(seed)
    wholes = {AUDIO: IN, READ: IN, WRITE: IN, HOUR: WRITE, THINK: OUT}
    for _ in range(40):
        call = {
            unit: chance.choice([0, chance.randint(1, 9999)]) for unit in (IN, AUDIO, READ, WRITE, HOUR, OUT, THINK)
        }
        units = {IN, OUT, *(unit for unit in wholes if chance.random() < 0.6)}
        for reported, unknown in formats(*call.values()):
            expected = {}
            for name, quantity in call.items():
                unit = name
                while unit not in units - unknown:
                    unit = wholes[unit]
                if quantity:
                    expected[unit] = expected.get(unit, 0) + quantity
            before = deepcopy(reported)
            assert billed(reported, *units) == expected, (reported, units)
            assert reported == before


def test_an_unknown_count_is_refused_in_every_object_of_every_format():
    """The same field is accepted when it is zero."""

    def objects(value):
        if isinstance(value, dict):
            yield value
        if isinstance(value, dict | list):
            for member in value.values() if isinstance(value, dict) else value:
                yield from objects(member)

    others = [CLAUDE | {"iterations": [dict(TURN)]}, {"billed_units": {IN: 1}}]
    for reported in [one for one, _ in formats(1, 2, 3, 4, 5, 6, 7)] + others:
        expected = billed(reported, *BASIC)
        for one in list(objects(reported)):
            for value in (3, "3", 0.5, [3], {"calls": 3}):
                one["novelty"] = value
                with pytest.raises(InvalidValue, match=r"novelty.*has no price"):
                    billed(reported, *BASIC)
            one["novelty"] = 0
            assert billed(reported, *BASIC) == expected


BILLED = {
    "embedding": ({"prompt_tokens": 8, "total_tokens": 8}, {IN: 8}),
    "transcription by time": ({"type": "duration", "seconds": 2.5}, {"seconds": 2.5}),
    "costs and timings": (
        CHAT | {"cost": 0.1, "cost_details": {"upstream": 1}, "queue_time": 0.2, "is_byok": True, "tier": "a"},
        {IN: 100, OUT: 20},
    ),
    "a total of zero": (CHAT | {"total_tokens": 0}, {IN: 100, OUT: 20}),
    "Mistral's cache": (CHAT | {"num_cached_tokens": 60}, {IN: 40, READ: 60, OUT: 20}),
    "DeepSeek's cache": (
        CHAT | {"prompt_cache_hit_tokens": 60, "prompt_cache_miss_tokens": 40},
        {IN: 40, READ: 60, OUT: 20},
    ),
    "a cache that only the total includes": (
        CHAT | {"cache_read_input_tokens": 60, "total_tokens": 180},
        {IN: 100, READ: 60, OUT: 20},
    ),
    "a total without Anthropic's cache": (
        CLAUDE | {"cache_read_input_tokens": 60, "total_tokens": 120},
        {IN: 100, READ: 60, OUT: 20},
    ),
    "LangChain's service tier": (
        {IN: 100, OUT: 20, "input_token_details": {"flex_cache_read": 60, "flex": 40}},
        {f"{IN}__flex": 40, f"{READ}__flex": 60, f"{OUT}__flex": 20},
    ),
    "LiteLLM's search results": (
        CHAT | {"total_tokens": 150, "prompt_tokens_details": {"tool_use_tokens": 30}},
        {IN: 130, OUT: 20},
    ),
    "an unknown detail within the total": (CHAT | {"prompt_tokens_details": {"new_tokens": 9}}, {IN: 100, OUT: 20}),
    "tokens only in the total": (CHAT | {"total_tokens": 150}, {IN: 100, OUT: 20, "unitemized_tokens": 30}),
    "searches, and free fetches": (
        CLAUDE | {"server_tool_use": {"web_search_requests": 5, "web_fetch_requests": 2}},
        {IN: 100, OUT: 20, "web_search_requests": 5},
    ),
    "priced fetches": (
        CLAUDE | {"server_tool_use": {"web_fetch_requests": 2}},
        {IN: 100, OUT: 20, "web_fetch_requests": 2},
    ),
    "searches that the caller repeats": (
        CLAUDE | {"server_tool_use": {"web_search_requests": 5}, "web_search_requests": 5},
        {IN: 100, OUT: 20, "web_search_requests": 5},
    ),
    "audio that the caller subtracted": (
        CHAT | {"prompt_tokens": 10, "audio_tokens": 90, "prompt_tokens_details": {"audio_tokens": 90}},
        {IN: 10, OUT: 20, "audio_tokens": 90},
    ),
    "a price for the total": (CHAT | {"total_tokens": 150}, {IN: 100, OUT: 20, "total_tokens": 150}),
    "a price for the cost": (CHAT | {"cost": 2}, {IN: 100, OUT: 20, "cost": 2}),
    "units with the provider's names": (
        CLAUDE | {"cache_creation_input_tokens": 9, "cache_creation": {"ephemeral_1h_input_tokens": 7}},
        {IN: 100, OUT: 20, WRITE: 2, "ephemeral_1h_input_tokens": 7},
    ),
    "realtime audio": (
        {
            IN: 100,
            OUT: 20,
            "input_token_details": {
                "audio_tokens": 70,
                "cached_tokens": 50,
                "cached_tokens_details": {"audio_tokens": 40, "text_tokens": 10},
            },
            "output_token_details": {"audio_tokens": 15, "text_tokens": 5},
        },
        {IN: 20, AUDIO: 30, READ: 10, "cached_audio_tokens": 40, OUT: 5, "output_audio_tokens": 15},
    ),
    "hosted tools": (
        CHAT | {"tool_usage": {"web_search": {"num_requests": 2}, "image_gen": {IN: 0, OUT: 7, "total_tokens": 7}}},
        {IN: 100, OUT: 20, "web_search_requests": 2, "image_gen_output_tokens": 7},
    ),
    "Perplexity": (
        CHAT | {THINK: 5, "num_search_queries": 3},
        {IN: 100, OUT: 20, THINK: 5, "num_search_queries": 3},
    ),
    "a compaction": (
        CLAUDE | {"iterations": [{"type": "compaction", IN: 5, OUT: 1, "cache_creation_input_tokens": 900}, TURN]},
        {IN: 105, OUT: 21, WRITE: 900},
    ),
    "a compaction that LiteLLM added": (
        {"prompt_tokens": 105, "completion_tokens": 21, "iterations": [{"type": "compaction", IN: 5, OUT: 1}, TURN]},
        {IN: 105, OUT: 21},
    ),
    "lifetimes in the call and its iteration": (
        CLAUDE
        | {"cache_creation": {"ephemeral_1h_input_tokens": 7}}
        | {"iterations": [TURN | {"cache_creation": {"ephemeral_1h_input_tokens": 7}}]},
        {IN: 100, OUT: 20, HOUR: 7},
    ),
    "an advisor": (
        CLAUDE | {"iterations": [TURN, {"type": "advisor_message", IN: 7, OUT: 3, "cache_read_input_tokens": 2}]},
        {IN: 100, OUT: 20, "advisor_input_tokens": 9, "advisor_output_tokens": 3},
    ),
    "an advisor that LiteLLM added": (
        {"prompt_tokens": 107, "completion_tokens": 23, "prompt_tokens_details": {"text_tokens": 107}}
        | {"iterations": [TURN, {"type": "advisor_message", IN: 7, OUT: 3}]},
        {IN: 100, OUT: 20, "advisor_input_tokens": 7, "advisor_output_tokens": 3},
    ),
    "Gemini's tools": (GEMINI | {"toolUsePromptTokenCount": 30, "totalTokenCount": 150}, {IN: 130, OUT: 20}),
    "thoughts within Gemini's output": (GEMINI | {"thoughtsTokenCount": 15}, {IN: 100, OUT: 5, THINK: 15}),
    "Gemini's images": (
        GEMINI | {"candidatesTokensDetails": [{"modality": "IMAGE", "tokenCount": 18}]},
        {IN: 100, OUT: 2, "output_image_tokens": 18},
    ),
    "Gemini's grounding": (
        {"total_input_tokens": 9, "grounding_tool_count": [{"type": "google_search", "count": 2}]},
        {IN: 9, "web_search_requests": 2},
    ),
    "Cohere's chat": (
        {"billed_units": {IN: 4.0, OUT: 2.0}, "tokens": {IN: 500, OUT: 9}, "cached_tokens": 400},
        {IN: 4, OUT: 2},
    ),
    "Cohere's rerank": ({"api_version": {"version": "2"}, "billed_units": {"search_units": 1}}, {"search_units": 1}),
}


@pytest.mark.parametrize(("reported", "expected"), BILLED.values(), ids=BILLED)
def test_counts_are_billed_in_the_units_of_the_price_book(reported, expected):
    """The price book has the basic units and the expected ones."""
    assert billed(reported, *BASIC, *expected) == expected


def test_cached_audio_falls_back_to_the_cache_price_and_then_to_the_audio_price():
    """Audio is never billed as text while the price book has a closer unit."""
    audio = [{"modality": "AUDIO", "tokenCount": 60}]
    reported = GEMINI | {"cachedContentTokenCount": 60, "promptTokensDetails": audio, "cacheTokensDetails": audio}
    assert billed(reported, IN, OUT, AUDIO, READ) == {IN: 40, READ: 60, OUT: 20}
    assert billed(reported, IN, OUT, AUDIO) == {IN: 40, AUDIO: 60, OUT: 20}


REFUSED = [
    (CLAUDE | {"server_tool_use": {"web_search_requests": 5}}, "server_tool_use.web_search_requests", "has no price"),
    (CLAUDE | {"iterations": [TURN, TURN | {"type": "advisor_message"}]}, "iterations[1]", "add advisor_input_tokens"),
    (CLAUDE | {"iterations": [TURN | {"type": "fallback_message"}]}, "iterations[0].type", "each model"),
    (CLAUDE | {"iterations": [TURN | {IN: 99}]}, "iterations", "must add up"),
    (CLAUDE | {"iterations": [TURN | {"total_tokens": 500}]}, "iterations[0]", "must itemize"),
    (CLAUDE | {"iterations": 5}, "iterations", "must be a list"),
    (CLAUDE | {"helper": {IN: 5}}, "helper.input_tokens", "add helper_input_tokens"),
    (CLAUDE | {"output_tokens_details": {"new_tokens": 5}}, "output_tokens_details.new_tokens", "has no price"),
    (CHAT | {"total_tokens": 150}, "total_tokens", "by 30"),
    (CHAT | {"total_tokens": 119}, "total_tokens", "at least"),
    (CHAT | {IN: 0}, IN, "contradicts"),
    (CHAT | {"prompt_tokens": None}, "prompt_tokens", "must not be empty"),
    (CHAT | {"extra_tokens": "many"}, "extra_tokens", "decimal number"),
    (CHAT | {"low_latency_tokens": 5}, "low_latency_tokens", "has no price"),
    (CHAT | {"cached_tokens": 101}, "cached_tokens", "must not exceed"),
    (CHAT | {"cached_tokens": 5, "cache_read_input_tokens": 6}, "cache_read_input_tokens", "contradicts"),
    (CHAT | {"prompt_cache_hit_tokens": 5, "prompt_cache_miss_tokens": 6}, "prompt_cache_miss_tokens", "minus"),
    ({OUT: 20, "completion_tokens_details": {THINK: 21}}, f"completion_tokens_details.{THINK}", "must not exceed"),
    (CHAT | {"prompt_tokens_details": {"audio_tokens": -1}}, "prompt_tokens_details.audio_tokens", "negative"),
    (CHAT | {"prompt_tokens_details": [1]}, "prompt_tokens_details", "must be an object"),
    (CHAT | {THINK: 5, "search_context_size": "low"}, THINK, "has no price"),
    (CHAT | {"a": [[[[[[[[[1]]]]]]]]]}, "a" + ".0" * 8, "levels deep"),
    (GEMINI | {"totalTokenCount": 121}, "totalTokenCount", "by 1"),
    (GEMINI | {OUT: 5}, OUT, "does not belong"),
    ({"candidatesTokenCount": 5}, "candidatesTokenCount", "prompt"),
    ({"inputTokens": 5, "outputTokens": 5, "totalTokens": 9}, "totalTokens", "at least"),
    ({"outputTokens": 5}, "inputTokens", "must not be empty"),
    ({"billed_units": {IN: 1, "image_tokens": 5}}, "billed_units.image_tokens", "has no price"),
    ({IN: 1, AUDIO: 5}, AUDIO, "has no price"),
    ({IN: 1, "gpu_time": 5}, "gpu_time", "has no price"),
]


@pytest.mark.parametrize(("reported", "field", "reason"), REFUSED)
def test_a_refusal_names_the_field(reported, field, reason):
    """Counts without a price and counts that do not add up are refused."""
    with pytest.raises(InvalidValue, match=reason) as refusal:
        billed(reported, *BASIC)
    assert refusal.value.field == f"usage.{field}"


def test_a_repeated_count_must_agree_with_the_nested_one():
    """A caller's own field replaces the provider's only if both say the same."""
    reported = CLAUDE | {"server_tool_use": {"web_search_requests": 5}, "web_search_requests": 4}
    with pytest.raises(InvalidValue, match=r"contradicts usage\.web_search_requests"):
        billed(reported, *BASIC, "web_search_requests")


@pytest.mark.parametrize(
    "reported",
    [
        CHAT | {"num_cached_tokens": 60},
        CHAT | {"total_tokens": 150},
        CHAT | {"prompt_tokens_details": {"audio_tokens": 60}},
        CLAUDE | {"server_tool_use": {"web_search_requests": 5}},
        CLAUDE | {"iterations": [TURN | {"type": "compaction"}, TURN]},
    ],
)
def test_usage_keeps_the_identity_that_release_0_2_0_stored(reported):
    """Otherwise a repeated record would conflict, and an imported row would get a new ID and be billed again."""
    units = (*BASIC, AUDIO, "web_search_requests", "unitemized_tokens")
    assert billed(reported, *units) != {IN: 100, OUT: 20}
    assert reading.identity(reported, units) == {IN: "100", OUT: "20"}
    assert reading.billed_by_0_2(reported, (IN, OUT)) == {IN: "100", OUT: "20"}


def test_the_identity_of_other_usage_is_its_counts():
    """It depends neither on the prices nor on the spelling of the SDK."""
    rest = {"promptTokenCount": 9, "promptTokensDetails": [{"modality": "AUDIO", "tokenCount": 4}]}
    sdk = {"prompt_token_count": "9", "prompt_tokens_details": [{"modality": "AUDIO", "token_count": 4}]}
    expected = {"usage.prompt_token_count": "9", "usage.prompt_tokens_details.0.token_count": "4"}
    assert reading.identity(rest, BASIC) == reading.identity(sdk, (IN, AUDIO)) == expected
