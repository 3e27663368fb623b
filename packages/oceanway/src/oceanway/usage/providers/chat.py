"""Reads the usage of OpenAI, Anthropic and the APIs that imitate them, also as LiteLLM and LangChain rewrite it.

Gateways mix the fields of these formats, so they share a reader. Cache counts are part of the input count, except
Anthropic's top-level ones in an object that has no `prompt_tokens`.
"""

import re
from collections.abc import Sequence
from decimal import Decimal
from typing import Final

from oceanway.contracts.errors import InvalidValue
from oceanway.usage.providers.counts import (
    CACHE_WRITE,
    CACHED,
    INPUT,
    OUTPUT,
    REASONING,
    SEARCHES,
    TOKEN_UNITS,
    Counts,
    OtherModel,
    prompt_length,
)
from oceanway.usage.providers.fields import ABSENT, Count, Fields, agreed, count_in, objects_in
from oceanway.usage.providers.top_level import DETAILS

_OUTPUT_DETAILS: Final = ("completion_tokens_details", "output_tokens_details", "output_token_details")
MARKERS: Final = frozenset({*_OUTPUT_DETAILS, "iterations", "inference_geo", "tool_usage"})
"""Fields that show a provider's object, besides `top_level.PROVIDER_FIELDS`."""
ENTRIES: Final = "request_usage_entries"
"""In openai-agents' usage, the requests of which it is the sum."""

_MEDIA: Final = ("audio", "image", "video")
_TIERS: Final = ("priority", "flex")  # LangChain prefixes its details with the service tier
_CACHE_READS: Final = ("cached_tokens", "cache_read", *(f"{tier}_cache_read" for tier in _TIERS))
_CACHE_WRITES: Final = (
    "cache_write_tokens",
    "cache_creation_tokens",
    "cache_creation_input_tokens",
    "cache_creation",
    *(f"{tier}_cache_creation" for tier in _TIERS),
)
_REASONING: Final = (REASONING, "thinking_tokens", "reasoning", *(f"{tier}_reasoning" for tier in _TIERS))
_LIFETIME: Final = re.compile(r"(?:ephemeral|ttl)_([0-9]+[a-z])_(?:input_)?tokens")


def read(usage: Fields) -> Counts:
    """The counts of a usage object."""
    counts, is_openais = Counts(), usage.has("input_tokens_details") and usage.has("total_tokens")
    inputs, outputs = usage.objects(*DETAILS, "prompt_token_details"), usage.objects(*_OUTPUT_DETAILS)
    includes_cache = usage.has("prompt_tokens")
    counts.add(INPUT, _same(usage.count(INPUT), usage.count("prompt_tokens")))
    counts.add(OUTPUT, output := _same(usage.count(OUTPUT), usage.count("completion_tokens")))
    if is_openais and not any(one.names() for one in outputs) and any(map(_is_image_prompt, inputs)):
        counts.add_output_medium("image", output)
    total = usage.count("total_tokens")
    _read_reasoning(counts, usage, outputs, total)
    _read_tool_prompts(counts, inputs, total)
    additional = _read_cache(counts, usage, inputs, total, includes_cache=includes_cache)
    if not additional or counts.surplus(total) != -additional:  # some totals omit Anthropic's cache counts
        counts.check_total(total)
    _read_media(counts, usage, inputs, outputs)
    if total and not counts.unitemized:
        _read_other_details(counts, INPUT, inputs)
        _read_other_details(counts, OUTPUT, outputs)
    _read_tools(counts, usage, inputs)
    if iterations := usage.items("iterations"):
        _read_iterations(counts, iterations, f"{usage.path}.iterations")
    if usage.has(ENTRIES):
        _read_requests(counts, usage)
    return counts


def _is_image_prompt(details: Fields) -> bool:
    """Only OpenAI's image endpoints have these details without any of the output, all of which is then an image."""
    return details.has("text_tokens") and details.has("image_tokens")


def _read_requests(counts: Counts, usage: Fields) -> None:
    """Where the entries do not give the prompts' lengths, each can be anything up to their sum."""
    entries, length = usage.items(ENTRIES), prompt_length(counts.tokens)
    prompts = [one.count(INPUT).value for one in entries]
    for one in entries:
        one.skip(*one.names())
    if usage.count("requests").value != 1:
        counts.is_sum = True
        counts.prompts = [one for one in prompts if one] if sum(prompts) == length else [Decimal(0), length]


def _same(count: Count, synonym: Count) -> Count:
    if count.field and synonym.field and count.value != synonym.value:
        raise InvalidValue(count.field, f"contradicts {synonym.field}")
    return count if count.field else synonym


def _read_reasoning(counts: Counts, usage: Fields, outputs: Sequence[Fields], total: Count) -> None:
    is_separate = usage.has(REASONING) and usage.has("citation_tokens", "num_search_queries", "search_context_size")
    reasoning = agreed([usage.count(REASONING), count_in(outputs, *_REASONING)])
    if is_separate:  # Perplexity leaves it out of both the output count and the total
        counts.add_extra(reasoning, REASONING)
        return
    if reasoning and counts.surplus(total) == reasoning.value:  # xAI leaves it out of the output count
        counts.add(OUTPUT, reasoning)
    elif total and not counts.surplus(total) and (output := counts.tokens.get(OUTPUT)):  # some hosts only estimate it
        reasoning = Count(min(reasoning.value, output), reasoning.field)
    counts.add_part(OUTPUT, reasoning, REASONING, "thinking_tokens")


def _read_tool_prompts(counts: Counts, inputs: Sequence[Fields], total: Count) -> None:
    prompts = count_in(inputs, "tool_use_tokens")
    if prompts and counts.surplus(total) == prompts.value:  # LiteLLM leaves Gemini's search results out of the input
        counts.add(INPUT, prompts)
    elif any(one.has(SEARCHES, "google_maps_grounding_requests") for one in inputs):  # and out of a stream's total
        return
    counts.add_part(INPUT, prompts, "tool_use_tokens")


def _read_cache(
    counts: Counts, usage: Fields, inputs: Sequence[Fields], total: Count, *, includes_cache: bool
) -> Decimal:
    """Returns how many cache tokens were additional to the input count."""
    whole_input = counts.tokens.get(INPUT, Decimal(0))
    breakdowns = objects_in(inputs, "cache_creation_token_details", "cache_write_tokens_details")
    inner, outer = _lifetimes([*inputs, *breakdowns]), _lifetimes(usage.objects("cache_creation"))
    for lifetime in sorted(inner.keys() | outer.keys()):
        counts.add_lifetime(lifetime, agreed([inner.get(lifetime, ABSENT), outer.get(lifetime, ABSENT)]))
    hits = usage.count("cached_tokens", "num_cached_tokens", "prompt_cache_hit_tokens")
    inside = {CACHED: agreed([hits, count_in(inputs, *_CACHE_READS)]), CACHE_WRITE: count_in(inputs, *_CACHE_WRITES)}
    beside = {CACHED: usage.count("cache_read_input_tokens"), CACHE_WRITE: usage.count("cache_creation_input_tokens")}
    if not inside[CACHE_WRITE] and not beside[CACHE_WRITE]:  # LangChain writes 0 beside the lifetimes
        inside[CACHE_WRITE], beside[CACHE_WRITE] = _sum(inner), _sum(outer) or beside[CACHE_WRITE]
    cache = {unit: agreed([inside[unit], beside[unit], usage.count(unit)]) for unit in (CACHED, CACHE_WRITE)}
    is_excluded = counts.surplus(total) == sum(count.value for count in cache.values())  # the total proves it
    additional = Decimal(0)
    for unit, count in cache.items():
        if (inside[unit] or (includes_cache and beside[unit])) and not is_excluded:
            counts.separate(unit, count)
        elif count or not inside[unit].field or beside[unit].field:
            counts.add(unit, count)
            additional += count.value
    misses = usage.count("prompt_cache_miss_tokens")
    if misses and misses.value + cache[CACHED].value != whole_input:
        raise InvalidValue(misses.field, "must be the input tokens minus the cache hits")
    return additional


def _lifetimes(objects: Sequence[Fields]) -> dict[str, Count]:
    found: dict[str, Count] = {}
    for one in objects:
        for name in one.names():
            if match := _LIFETIME.fullmatch(name):
                found[match[1]] = agreed([found.get(match[1], ABSENT), one.count(name)])
    return found


def _sum(lifetimes: dict[str, Count]) -> Count:
    used = [count for count in lifetimes.values() if count]
    return Count(sum((count.value for count in used), Decimal(0)), used[0].field) if used else ABSENT


def _read_media(counts: Counts, usage: Fields, inputs: Sequence[Fields], outputs: Sequence[Fields]) -> None:
    cached = objects_in([usage, *inputs], "cached_tokens_details")
    for medium in _MEDIA:
        name = f"{medium}_tokens"
        counts.add_input_medium(medium, count_in(inputs, name, medium), count_in(cached, name, f"cached_{name}"))
        counts.add_output_medium(medium, count_in(outputs, name, medium))
    for name in ("accepted_prediction_tokens", "rejected_prediction_tokens"):
        counts.add_part(OUTPUT, count_in(outputs, name), name)
    for whole, objects in ((INPUT, inputs), (CACHED, cached), (OUTPUT, outputs)):
        for one in objects:  # these have the price of their whole
            for name in ("text_tokens", "cached_text_tokens", "initial_prompt_tokens", *_TIERS):
                counts.add_part(whole, one.count(name))


def _read_other_details(counts: Counts, whole: str, details: Sequence[Fields]) -> None:
    """Unknown token counts among the details are parts, because the total leaves no tokens over."""
    for name in sorted({name for one in details for name in one.names() if name.endswith("_tokens")}):
        counts.add_part(whole, count_in(details, name), *([] if name in TOKEN_UNITS else [name]))


def _read_tools(counts: Counts, usage: Fields, inputs: Sequence[Fields]) -> None:
    hosted = usage.objects("tool_usage")
    searches = [
        count_in([*usage.objects("server_tool_use", "server_tool_use_details"), *inputs], SEARCHES),
        count_in(objects_in(hosted, "web_search"), "num_requests"),
    ]
    counts.add_extra(agreed(searches), SEARCHES)
    for images in objects_in(hosted, "image_gen"):
        counts.other_models.append(OtherModel("image_gen_", images.path, read(images)))


def _read_iterations(counts: Counts, iterations: Sequence[Fields], path: str) -> None:
    """Bill Anthropic's iterations instead of the top-level counts, which omit compactions and advisors."""
    billed, everything = Counts(), Counts()
    for iteration in iterations:
        kind, one = iteration.text("type"), read(iteration)
        if kind == "advisor_message":
            counts.other_models.append(OtherModel("advisor_", iteration.path, one))
        elif kind in {"message", "compaction"}:
            billed.parts += one.parts
            counts.extras += one.extras
            counts.prompts.append(prompt_length(one.tokens))
        else:
            rule = "must be message, compaction or advisor_message; report each model's quantities to its price book"
            raise InvalidValue(f"{iteration.path}.type", rule)
        if one.unitemized or one.other_models:
            raise InvalidValue(iteration.path, "must itemize all of its tokens")
        for unit, quantity in one.tokens.items():
            for sums in (everything,) if kind == "advisor_message" else (everything, billed):
                sums.add(unit, Count(quantity, path))
    for unit, quantity in counts.tokens.items():
        if quantity > everything.tokens.get(unit, 0):
            raise InvalidValue(path, f"must add up to at least the {quantity} {unit} of the call")
    counts.tokens = dict.fromkeys(counts.tokens, Decimal(0)) | billed.tokens
    itemized = {part.whole for part in billed.parts} | {unit for unit, value in counts.tokens.items() if not value}
    counts.parts = [part for part in counts.parts if part.units and part.whole not in itemized] + billed.parts
