"""Reads Gemini's `usageMetadata` in the spelling of the REST API or the Python SDK, and an interaction's `usage`.

The prompt count includes cached tokens. Thoughts and the prompts of tools are additional to the other counts.
"""

import re
from collections.abc import Collection, Mapping
from typing import Any, Final

from oceanway.contracts.errors import InvalidValue
from oceanway.usage.providers.counts import (
    CACHED,
    INPUT,
    OUTPUT,
    PER_PROMPT,
    REASONING,
    SEARCHES,
    Counts,
    Quantities,
)
from oceanway.usage.providers.fields import ABSENT, Count, Fields, snake_case


def _spellings(*names: str) -> tuple[str, ...]:
    return (*names, *(re.sub("_(.)", lambda match: match[1].upper(), name) for name in names))


_PROMPT: Final = _spellings("prompt_token_count", "total_input_tokens")
_OUTPUT: Final = _spellings("candidates_token_count", "response_token_count", "total_output_tokens")
_TOTAL: Final = _spellings("total_token_count")
_TOOLS: Final = _spellings("tool_use_prompt_token_count")
_QUERIES: Final = frozenset({*PER_PROMPT, *PER_PROMPT.values()})
MARKERS: Final = frozenset({*_PROMPT, *_OUTPUT, *_TOTAL})


def read(usage: Fields) -> Counts:
    """The counts of a usage object."""
    counts = Counts()
    prompt, output = usage.count(*_PROMPT), usage.count(*_OUTPUT)
    if output and not prompt.field:
        raise InvalidValue(output.field, "must come with a count of the prompt's tokens")
    tools = usage.count(*_TOOLS, *_spellings("total_tool_use_tokens"))
    thoughts = usage.count(*_spellings("thoughts_token_count", "total_thought_tokens"))
    total = usage.count(*_TOTAL, "total_tokens")
    usage.skip(*_spellings("initial_input_tokens", "initial_prompt_token_count"))  # the first turn of the prompt
    counts.add(INPUT, prompt)
    counts.separate(CACHED, usage.count(*_spellings("cached_content_token_count", "total_cached_tokens")))
    counts.add(INPUT, tools)
    counts.add(OUTPUT, output)
    if not total or counts.surplus(total) or thoughts.value > output.value:  # else the output count includes them
        counts.add(OUTPUT, thoughts)
    counts.check_total(total)
    counts.add_part(INPUT, tools, "tool_use_tokens")
    counts.add_part(OUTPUT, thoughts, REASONING, "thinking_tokens")
    _read_media(counts, usage)
    for tool in usage.items("grounding_tool_count"):
        kind = tool.text("type")
        counts.add_extra(tool.count("count"), SEARCHES if kind == "google_search" else f"{kind or 'tool'}_requests")
    return counts


def without_short_total(usage: Mapping[str, Any]) -> dict[str, Any]:
    """The Live API counts thoughts beside the response, and can leave them out of its total. Drop such a total."""
    fields = Fields(usage, "usage")
    response = fields.count(*_spellings("response_token_count"))
    others = fields.count(*_PROMPT).value + fields.count(*_TOOLS).value
    is_short = response.field and fields.count(*_TOTAL).value == response.value + others
    return {name: value for name, value in usage.items() if not (is_short and name in _TOTAL)}


def has_tool_tokens(usage: Mapping[str, Any]) -> bool:
    """Whether a `usageMetadata` counts what tools gave the model. It does not say which tools."""
    return any(usage.get(name) for name in _TOOLS)


def require_queries(usage: Mapping[str, Any], units: Collection[str], shown: Collection[str]) -> None:
    """Reject tool tokens whose price depends on whether the model searched, unless a count of queries is `shown`."""
    is_unknown = has_tool_tokens(usage) and _QUERIES.isdisjoint(shown)
    if is_unknown and "tool_use_tokens" not in units and not _QUERIES.isdisjoint(units):
        rule = "has tool tokens, but does not show whether the model searched; report the whole response, or add"
        raise InvalidValue("usage", f"{rule} {max(_QUERIES.intersection(units))}, even if 0")


def drop_search_results(counts: Counts, units: Collection[str], own: Quantities) -> None:
    """Google does not charge for what its search retrieves. All tools share one count, so a search frees all of it."""
    used = {unit for extra in counts.extras for unit in extra.units} | {unit for unit in own if own[unit]}
    results = next((part.tokens for part in counts.parts if "tool_use_tokens" in part.units), ABSENT)
    if not results or "tool_use_tokens" in units or used.isdisjoint(_QUERIES):
        return
    if results.value > counts.tokens.get(INPUT, 0):
        raise InvalidValue(results.field, "must not exceed the input tokens")
    counts.tokens[INPUT] -= results.value
    # Their media go with them, as does LiteLLM's count of text, which has no unit and can include them.
    counts.parts = [part for part in counts.parts if part.units and "tool_use" not in snake_case(part.tokens.field)]


def _read_media(counts: Counts, usage: Fields) -> None:
    prompt = _by_medium(usage, "prompt_tokens_details", "prompt_token_details", "input_tokens_by_modality")
    cached = _by_medium(usage, "cache_tokens_details", "cached_tokens_by_modality")
    for medium in sorted(prompt.keys() | cached.keys()):
        counts.add_input_medium(medium, prompt.get(medium, ABSENT), cached.get(medium, ABSENT))
    for medium, count in _by_medium(usage, "tool_use_prompt_tokens_details", "tool_use_tokens_by_modality").items():
        counts.add_input_medium(medium, count, ABSENT)
    output = _by_medium(usage, "candidates_tokens_details", "response_tokens_details", "output_tokens_by_modality")
    for medium, count in output.items():
        counts.add_output_medium(medium, count)


def _by_medium(usage: Fields, *names: str) -> dict[str, Count]:
    """The tokens of each medium other than text, which has the price of the whole."""
    found: dict[str, Count] = {}
    for item in usage.items(*_spellings(*names)):
        medium, count = item.text("modality"), item.count("token_count", "tokenCount", "tokens")
        if count and medium not in {"", "text", "modality_unspecified"}:
            found[medium] = Count(count.value + found.get(medium, ABSENT).value, count.field)
    return found
