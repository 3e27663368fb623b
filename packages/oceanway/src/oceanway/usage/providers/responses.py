"""Finds the usage object in a provider's response, or in the events of a streamed one, without importing its SDK."""

from collections.abc import Mapping, Sequence
from functools import reduce
from typing import Any, Final, NamedTuple, cast

from pydantic import BaseModel

from oceanway.contracts.errors import InvalidValue
from oceanway.usage.providers import batches, beside, frameworks, notes, service_tier, top_level, whole
from oceanway.usage.providers.counts import INPUT
from oceanway.usage.providers.members import as_dict, member, total

_ENVELOPES: Final = ("message", "response", "interaction", "metadata", "delta", "chunk", "x_groq")
"""The members of a stream event that can hold the usage."""
NAMES: Final = ("usage", "usage_metadata", "usageMetadata", "meta")
"""The members of a response that can be the usage."""
_COUNTS: Final = (*top_level.SYNONYMS, *top_level.SYNONYMS.values())
_RESULTS: Final = ("choices", "candidates", "content", "output", "data")
"""The lists that show a response."""
_INPUTS: Final = ("input_tokens", "cache_read_input_tokens", "cache_creation_input_tokens")


class _Found(NamedTuple):
    usage: dict[str, Any]
    name: str
    event: object
    holder: object


def usage_of(reported: object) -> object:
    """The usage in a response or in a list of stream events. Anything else is usage itself.

    Raises:
        InvalidValue: the stream is incomplete, or the list holds more than one response.
    """
    is_stream = isinstance(reported, list | tuple)
    events = [frameworks.as_response(one) for one in cast("Sequence[object]", reported if is_stream else [reported])]
    usages = {position: found for position, event in enumerate(events) if (found := _find(event))}
    result = batches.result_of(events[0]) if events else None
    if result and len(events) > 1:
        raise InvalidValue("usage", whole.SEVERAL)
    if not usages:
        if result:
            return _of_result(result)
        if batches.is_batch(reported):
            raise InvalidValue("usage", "is missing from the batch; report each of its results")
        if is_stream:
            rule = "is in none of the stream's events; with OpenAI, set stream_options.include_usage"
            raise InvalidValue("usage", rule)
        if _is_response(reported):
            raise InvalidValue("usage", "is missing from the response; report your own count")
        return as_dict(reported) if isinstance(reported, BaseModel) else events[0]
    usage = _with_tier(_merge(list(usages.values())), events)
    whole.require(events, max(usages))
    holder = usages[max(usages)].holder
    others = beside.collect(usage, holder, events) | notes.collect(usage, holder, events)
    usage = usage | {beside.NAME: others} if others else usage
    if batches.is_batch(holder):
        batches.require_ended(holder)
        return batches.noted(usage, batches.SUM)
    return batches.noted(usage, batches.RESULT) if result and result.response else usage


def _of_result(result: batches.Result) -> dict[str, Any]:
    """Providers do not charge for a request of a batch that has failed."""
    if not result.response:
        return {INPUT: 0}
    if not _find(result.response):
        raise InvalidValue("usage", "is missing from the response; report your own count")
    return batches.noted(cast("dict[str, Any]", usage_of(result.response)), batches.RESULT)


def recorded(reported: object) -> object:
    """As `usage_of`, for past usage. A dictionary with token counts of its own is usage, whatever else it has."""
    if (
        isinstance(reported, dict)
        and any(name in reported for name in _COUNTS)
        and frameworks.PYDANTIC_AI not in reported
    ):
        return cast("object", reported)
    try:
        found = usage_of(cast("object", reported))
    except TypeError, RecursionError:  # this is arbitrary JSON, not an SDK's object
        raise InvalidValue("usage", "is in a response with an ID, type or count of the wrong type") from None
    return cast("object", found) if isinstance(found, Mapping) else as_dict(found) or found


def _is_response(value: object) -> bool:
    is_message = member(value, "type") in ("ai", "AIMessageChunk")
    return is_message or any(isinstance(member(value, name), list | tuple) for name in _RESULTS)


def _with_tier(usage: dict[str, Any], events: Sequence[object]) -> dict[str, Any]:
    """OpenAI and Bedrock name the service tier beside the usage. The last event knows which one was granted."""
    for event in reversed(events):
        for holder in (event, *(member(event, name) for name in (*_ENVELOPES, "response_metadata"))):
            if named := member(holder, "service_tier", "serviceTier"):
                tier = service_tier.label(member(named, "type") or named, "service_tier")
                return usage | {"service_tier": tier} if tier else usage
    return usage


def _find(event: object) -> _Found | None:
    for holder in (event, *(member(event, name) for name in _ENVELOPES)):
        for name in NAMES:
            usage = as_dict(member(holder, name))
            if usage and any(one is not None for one in usage.values()) and (name != "meta" or "billed_units" in usage):
                if tools := as_dict(member(holder, "tool_usage")):  # OpenAI reports hosted tools beside the usage
                    usage["tool_usage"] = tools
                return _Found(usage, name, event, holder)
    return None


def _merge(usages: Sequence[_Found]) -> dict[str, Any]:
    kinds = [member(found.event, "type") for found in usages]
    last = usages[-1]
    if "message_start" in kinds or "message_delta" in kinds:  # Anthropic: later counts replace earlier ones
        if kinds.count("message_start") != 1 or "message_delta" not in kinds:
            raise InvalidValue("usage", "needs one stream, from its message_start to its message_delta")
        return reduce(_replace_counts, (found.usage for found in usages))
    if last.name == "usage_metadata" and "input_tokens" in last.usage:  # LangChain: each chunk has an increment
        return _prefer_original(total([found.usage for found in usages]), last.event)
    has_steps = any(member(found.event, "event_type") == "step.stop" for found in usages)
    is_gemini = has_steps or last.name in {"usage_metadata", "usageMetadata"}
    ids = {member(found.holder, "id") for found in usages}
    if len(usages) > 1 and not is_gemini and (len(ids) > 1 or not all(ids)):
        raise InvalidValue("usage", whole.SEVERAL)
    return last.usage


def _replace_counts(earlier: dict[str, Any], later: dict[str, Any]) -> dict[str, Any]:
    """Gateways write 0 for a count that an event does not repeat. It is true only if the input has moved to another."""
    pairs = [(earlier.get(name) or 0, later.get(name)) for name in _INPUTS]
    is_moved = any(isinstance(old, int) and isinstance(new, int) and new > old for old, new in pairs)
    movable = (*_INPUTS, "cache_creation") if is_moved else ()
    return earlier | {
        name: value
        for name, value in later.items()
        if earlier.get(name) is None or (value is not None and (name in movable or not _is_zero(value)))
    }


def _is_zero(value: object) -> bool:
    return all(map(_is_zero, cast("Mapping[str, object]", value).values())) if isinstance(value, Mapping) else not value


def _prefer_original(usage: dict[str, Any], message: object) -> dict[str, Any]:
    """LangChain's counts omit Anthropic's searches and iterations, but a whole message keeps the original object."""
    original = as_dict(member(member(message, "response_metadata"), "usage")) or {}
    counts = sum(original.get(name) or 0 for name in _INPUTS), original.get("output_tokens")
    return original if original and counts == (usage.get("input_tokens"), usage.get("output_tokens")) else usage
