"""What the client notes about a response, because its usage object alone would be misread.

The notes are members of `beside.NAME`, so they are no part of a record's identity.
"""

from collections.abc import Collection, Mapping, Sequence
from typing import Any, Final

from oceanway.contracts.errors import InvalidValue
from oceanway.usage.providers import beside, chat
from oceanway.usage.providers.counts import CACHED, INPUT, OUTPUT_IMAGES, PER_PROMPT, REASONING
from oceanway.usage.providers.members import as_dict, items, member

_LANGCHAIN: Final = "langchain"
"""The paid tools that LangChain's messages show, by unit. They are billed only if they have a price."""
_UNCOUNTED: Final = "uncounted"
"""The units that the response shows to have been used."""
_FORMAT: Final = "format"
_REPLAYED: Final = "replayed"
"""LangChain answered from its own cache, with the counts of the first answer."""
_CACHE_WRITES: Final = "cache_writes"
"""The provider's details of cache writes, which LangChain's counts omit."""
_NAMES: Final = (_LANGCHAIN, _UNCOUNTED, _FORMAT, _REPLAYED, _CACHE_WRITES)
_WRITE_DETAILS: Final = ("cache_write_tokens_details", "cache_creation_tokens", "cache_creation_token_details")
_OUTPUT_AUDIO: Final = ("output_audio_tokens", "audio_tokens")
_IMAGE_EVENTS: Final = ("image_generation.completed", "image_edit.completed")


def collect(usage: Mapping[str, Any], response: object, events: Sequence[object]) -> dict[str, Any]:
    """The notes on the response that has the usage, and on the events of its stream."""
    messages = [one for one in events if member(one, "type") in ("ai", "AIMessageChunk")]
    if any(member(member(one, "usage_metadata"), "total_cost") == 0 for one in messages):
        return {_REPLAYED: True}
    is_spoken = any(map(_has_audio, messages)) and not member(usage.get("output_token_details"), "audio")
    original = member(member(member(response, "response_metadata"), "token_usage"), "prompt_tokens_details")
    is_drawn = (
        member(response, "type") in _IMAGE_EVENTS
        or any(member(one, "b64_json", "url") for one in items(response, "data"))
        or any(member(block, "type") == "image_url" for one in messages for block in items(one, "content"))
    )
    found: dict[str, Any] = {
        _LANGCHAIN: beside.of_langchain(usage, messages),
        _UNCOUNTED: [
            *items(response, _UNCOUNTED),
            *([OUTPUT_IMAGES] if is_drawn else []),
            *(_OUTPUT_AUDIO if is_spoken else []),
        ],
        _CACHE_WRITES: {name: one for name in _WRITE_DETAILS if (one := member(original, name))},
        _FORMAT: member(response, "type") == "turn.completed" and "codex",
    }
    return {name: one for name, one in found.items() if one}


def _has_audio(message: object) -> bool:
    blocks = (member(one, "type") for one in items(message, "content"))
    return bool(member(member(message, "additional_kwargs"), "audio")) or "audio" in blocks


def on_langchains_usage(reported: object) -> object:
    """A message's `usage_metadata` with its note, if it is from LangChain's cache. Anything else is returned as it is.

    The cache appends `total_cost`. A sum of several messages inherits that field, but sorts its fields by name.
    """
    usage = (as_dict(reported) if member(reported, "input_token_details") is not None else None) or {}
    if usage.get("total_cost") != 0 or beside.NAME in usage:
        return reported
    if list(usage)[-1] != "total_cost":
        raise InvalidValue("usage", "includes answers from LangChain's cache, which are free; report each message")
    return usage | {beside.NAME: {_REPLAYED: True}}


def without(usage: Mapping[str, Any], names: Collection[str] = _NAMES) -> Mapping[str, Any]:
    """The usage as a client without these notes reports it."""
    others = as_dict(usage.get(beside.NAME))
    if not others or others.keys().isdisjoint(names):
        return usage
    kept = {name: one for name, one in others.items() if name not in names}
    return {name: one for name, one in usage.items() if name != beside.NAME} | ({beside.NAME: kept} if kept else {})


def without_langchain(usage: Mapping[str, Any], units: Collection[str]) -> dict[str, Any]:
    """The usage without those of LangChain's counts that these units would bill."""
    left = {
        name: one for name, one in _langchain(usage).items() if name not in units and PER_PROMPT.get(name) not in units
    }
    return {**usage, beside.NAME: usage[beside.NAME] | {_LANGCHAIN: left}}


def langchain_units(usage: Mapping[str, Any], units: Collection[str]) -> dict[str, str]:
    """For each of LangChain's counts that has a price, the unit that bills it."""
    found = {name: name if name in units else PER_PROMPT.get(name, name) for name in _langchain(usage)}
    return {name: unit for name, unit in found.items() if unit in units}


def _langchain(usage: Mapping[str, Any]) -> dict[str, Any]:
    return as_dict(member(usage.get(beside.NAME), _LANGCHAIN)) or {}


def applied(usage: Mapping[str, Any], units: Collection[str]) -> Mapping[str, Any]:
    """The usage without notes, in the form that the readers know."""
    if beside.NAME not in usage:
        return usage
    if member(usage[beside.NAME], _REPLAYED):
        return {INPUT: 0}
    found: Mapping[str, Any] = without(usage)
    if writes := as_dict(member(usage[beside.NAME], _CACHE_WRITES)):
        found = {**found, "prompt_tokens_details": writes}
    if tools := {name: _langchain(usage)[name] for name in langchain_units(usage, units)}:
        found = {**found, beside.NAME: found.get(beside.NAME, {}) | tools}
    return _of_codex(found) if member(usage[beside.NAME], _FORMAT) == "codex" else found


def _of_codex(usage: Mapping[str, Any]) -> dict[str, Any]:
    """Its cache and reasoning counts are parts of the others, and a turn is a sum of requests."""
    rest = dict(usage)
    inputs = {"cached_tokens": rest.pop(CACHED, 0), "cache_write_tokens": rest.pop("cache_write_input_tokens", 0)}
    outputs = {REASONING: rest.pop("reasoning_output_tokens", 0)}
    return {"input_tokens_details": inputs, "output_tokens_details": outputs, chat.ENTRIES: ()} | rest


def require_counted(usage: Mapping[str, Any], units: Collection[str], counted: Collection[str]) -> None:
    """Reject usage that lacks the count of a priced unit, although its response shows that the unit was used."""
    for name in map(str, items(usage.get(beside.NAME), _UNCOUNTED)):
        billing = [unit for unit in (name, PER_PROMPT.get(name)) if unit in units]
        if billing and not any(unit in counted for unit in billing):
            rule = "was used, as the response shows, but no count of it is read; report the quantities by unit"
            raise InvalidValue(f"usage.{billing[0]}", rule)
