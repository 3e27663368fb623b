"""Finds the usage object in a provider's response, or in the events of a streamed one, without importing its SDK."""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping, Sequence
from decimal import Decimal
from types import SimpleNamespace
from typing import Any, Final, NamedTuple, cast

from pydantic import BaseModel

from oceanway.contracts.errors import InvalidValue
from oceanway.contracts.providers import service_tier

_ENVELOPES: Final = ("message", "response", "interaction", "metadata", "delta", "x_groq")
"""The members of a stream event that can hold the usage."""
_NAMES: Final = ("usage", "usage_metadata", "usageMetadata", "meta")


class _Found(NamedTuple):
    usage: dict[str, Any]
    name: str
    event: object
    response_id: object


def usage_of(reported: object) -> object:
    """The usage in a response or in a list of stream events. Anything else is returned as it is.

    Raises:
        InvalidValue: the stream is incomplete, or the list holds more than one response.
    """
    if not isinstance(reported, list | tuple):
        found = _find(reported)
        return reported if found is None else _with_tier(_merge([found], [reported]), [reported])
    events = cast("Sequence[object]", reported)
    usages = [found for event in events if (found := _find(event))]
    if not usages:
        raise InvalidValue("usage", "is in none of the stream's events; with OpenAI, set stream_options.include_usage")
    return _with_tier(_merge(usages, events), events)


def _with_tier(usage: dict[str, Any], events: Sequence[object]) -> dict[str, Any]:
    """OpenAI and Bedrock name the service tier beside the usage. The last event knows which one was granted."""
    for event in reversed(events):
        for holder in (event, *(_member(event, name) for name in (*_ENVELOPES, "response_metadata"))):
            if named := _member(holder, "service_tier", "serviceTier"):
                tier = service_tier.label(_member(named, "type") or named, "service_tier")
                return usage | {"service_tier": tier} if tier else usage
    return usage


def _find(event: object) -> _Found | None:
    for holder in (event, *(_member(event, name) for name in _ENVELOPES)):
        for name in _NAMES:
            usage = _as_dict(_member(holder, name))
            if usage and (name != "meta" or "billed_units" in usage):
                if tools := _as_dict(_member(holder, "tool_usage")):  # OpenAI reports hosted tools beside the usage
                    usage["tool_usage"] = tools
                return _Found(usage, name, event, _member(holder, "id", "response_id", "responseId"))
    return None


def _merge(usages: Sequence[_Found], events: Sequence[object]) -> dict[str, Any]:
    kinds = [_member(found.event, "type") for found in usages]
    last = usages[-1]
    if "message_start" in kinds or "message_delta" in kinds:  # Anthropic: later counts replace earlier ones
        if kinds.count("message_start") != 1 or "message_delta" not in kinds:
            raise InvalidValue("usage", "needs one stream, from its message_start to its message_delta")
        return {name: value for found in usages for name, value in found.usage.items()}
    if last.name == "usage_metadata" and "input_tokens" in last.usage:  # LangChain: each chunk has an increment
        return _prefer_original(_sum([found.usage for found in usages]), last.event)
    is_gemini = last.name in {"usage_metadata", "usageMetadata"}
    ids = [found.response_id for found in usages]
    if len(usages) > 1 and (ids.count(ids[0]) < len(ids) or not (ids[0] or is_gemini)):
        raise InvalidValue("usage", "must come from one response; report each call separately")
    if is_gemini and _member(last.event, "candidates") and not any(map(_is_finished, events)):
        raise InvalidValue("usage", "needs the whole stream, up to the event with a finish reason")
    return last.usage


def _prefer_original(usage: dict[str, Any], message: object) -> dict[str, Any]:
    """LangChain's counts omit Anthropic's searches and iterations, but a whole message keeps the original object."""
    original = _as_dict(_member(_member(message, "response_metadata"), "usage")) or {}
    inputs = ("input_tokens", "cache_read_input_tokens", "cache_creation_input_tokens")
    counts = sum(original.get(name, 0) for name in inputs), original.get("output_tokens")
    return original if original and counts == (usage.get("input_tokens"), usage.get("output_tokens")) else usage


def _is_finished(event: object) -> bool:
    candidates = cast("Sequence[object]", _member(event, "candidates") or ())
    return any(_member(candidate, "finish_reason", "finishReason") for candidate in candidates)


def _sum(usages: Sequence[Mapping[str, Any]]) -> dict[str, Any]:
    result: dict[str, Any] = {}
    for usage in usages:
        for name, value in usage.items():
            if isinstance(value, Mapping):
                result[name] = _sum([result.get(name, {}), cast("Mapping[str, Any]", value)])
            elif isinstance(value, int | float | Decimal):
                result[name] = result.get(name, 0) + value
            elif value is not None:
                result[name] = value
    return result


def _member(value: object, *names: str) -> object:
    for name in names:
        if isinstance(value, Mapping):
            member = cast("Mapping[str, object]", value).get(name)
        else:
            member = getattr(value, name, None)
        if member is not None:
            return member
    return None


def _as_dict(value: object) -> dict[str, Any] | None:
    fields: Mapping[str, Any]
    match value:
        case BaseModel():
            fields = value.model_dump(exclude_none=True)
        case Mapping():
            fields = cast("Mapping[str, Any]", value)
        case SimpleNamespace():
            fields = vars(value)
        case _ if dataclasses.is_dataclass(value) and not isinstance(value, type):
            fields = dataclasses.asdict(value)
        case _:
            return None
    return {name: member for name, member in fields.items() if member is not None}
