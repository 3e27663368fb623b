"""Rewrites what pydantic-ai and openai-agents return as one of OpenAI's responses, without importing them."""

from collections.abc import Mapping, Sequence
from types import MethodType
from typing import Any, Final, cast

from oceanway.contracts.errors import InvalidValue
from oceanway.usage.providers import agent_runs, chat, service_tier, whole
from oceanway.usage.providers.counts import CACHED, INPUT, OUTPUT, OUTPUT_IMAGES, REASONING, SEARCHES
from oceanway.usage.providers.members import as_dict, items, member, total

PYDANTIC_AI: Final = "cache_audio_read_tokens"
"""A count that only its usage has."""
_MISSING: Final = "is missing from the response; report your own count"
_UNFINISHED: Final = ("incomplete", "interrupted", "suspended")
_NOT_SERVED: Final = {"usage": {INPUT: 0}}
_MEDIA: Final = ("text", "audio", "image", "video")
_OPENAI_TOOLS: Final = {
    "file_search": "file_search_call",
    "code_execution": "code_interpreter_call",
    "image_generation": "image_generation_call",
}
_ADVISOR: Final = {
    f"advisor_{name}": f"advisor_{unit}"
    for name, unit in (
        (INPUT, INPUT),
        (OUTPUT, OUTPUT),
        ("cache_read_input_tokens", CACHED),
        ("cache_creation_input_tokens", "cache_write_tokens"),
    )
}


def as_response(reported: object) -> object:
    """Translate a framework's usage, response or result of a run. Anything else is returned as it is.

    `uncounted` lists the units that the response shows to have been used, but has no count of.
    """
    if callable(member(reported, "new_messages")):
        return _of_pydantic_ais_run(reported)
    if member(reported, "context_wrapper"):
        rounds = agent_runs.of_openai_agents(reported)
        return _of_openai_agents(rounds) if rounds or not items(reported, "raw_responses") else _NOT_SERVED
    for usage, rounds in ((reported, ()), (member(reported, "usage"), [reported])):
        if member(usage, PYDANTIC_AI) is not None:
            _refuse_running_total(reported, usage)
            return _of_pydantic_ai(agent_runs.usages_of(rounds) or [usage], rounds)
        if _is_of_openai_agents(usage):
            _refuse_running_total(reported, usage)
            return _of_openai_agents(rounds or [{"usage": usage}])
    return reported


def as_one_response(reported: object) -> object:
    """Add up a list of one run's messages or responses. Anything else is returned as it is."""
    listed = cast("Sequence[object]", reported if isinstance(reported, list | tuple) else ())
    if listed and all(_is_of_openai_agents(member(one, "usage")) for one in listed):
        return _of_openai_agents(listed)
    if rounds := [one for one in agent_runs.responses_in(listed) if member(one, "parts") is not None]:
        if len({member(one, "run_id") for one in listed} - {None}) > 1:
            raise InvalidValue("usage", "has the messages of several runs; report the result's new_messages()")
        return _of_pydantic_ai(agent_runs.usages_of(rounds), rounds)
    return cast("object", reported)


def _is_of_openai_agents(usage: object) -> bool:
    return member(usage, chat.ENTRIES) is not None and member(usage, "requests") is not None


def _refuse_running_total(reported: object, usage: object) -> None:
    """A framework's own counter does not show which requests are the run's. A dictionary is the seller's sum."""
    is_response = member(reported, "output", "parts") is not None
    if member(usage, "requests") not in (None, 0, 1) and not is_response and not isinstance(reported, Mapping):
        rule = "is a running total, which can include other runs; report the run's result"
        raise InvalidValue("usage", f"{rule}, or {{'usage': usage}} to bill all of it")


def _of_openai_agents(rounds: Sequence[object]) -> dict[str, Any]:
    usages = agent_runs.usages_of(rounds)
    if not usages or not all(member(one, INPUT, "prompt_tokens") for one in usages):
        raise InvalidValue("usage", _MISSING)
    originals = [member(one, "raw_usage") for one in rounds if member(member(one, "usage"), "requests") == 1]
    counted = originals if len(originals) == len(rounds) and all(originals) else usages
    output = [item for one in rounds for item in items(one, "output")]
    if len(rounds) == 1:
        return _labels(rounds) | {"usage": counted[0], "output": output}
    entries = [{INPUT: member(one, INPUT)} for usage in usages for one in items(usage, chat.ENTRIES) or [usage]]
    usage = total(counted) | _labels(counted) | {"requests": len(entries), chat.ENTRIES: entries}
    return _labels(rounds) | {"usage": usage, "output": output}


def _of_pydantic_ais_run(result: object) -> dict[str, Any]:
    usage = member(result, "usage")
    usage = usage() if isinstance(usage, MethodType) else usage
    rounds = agent_runs.of_pydantic_ai(result, usage)
    if not rounds and not member(usage, "audio_seconds") and member(usage, "requests"):
        return _NOT_SERVED
    own = agent_runs.usages_of(rounds)
    is_own = agent_runs.tokens(own) == agent_runs.tokens([usage])  # then it can have more, such as a session's seconds
    return _of_pydantic_ai([usage] if is_own else own, rounds)


def _of_pydantic_ai(usages: Sequence[object], rounds: Sequence[object]) -> dict[str, Any]:
    counts = total([(as_dict(one) or {}) | getattr(one, "__dict__", {}) for one in usages])
    counts = {name: one for name, one in counts.items() if one}
    if not counts.get(INPUT) and not counts.get("audio_seconds"):
        raise InvalidValue("usage", _MISSING)
    if counts.get("unmeasured_requests") or any(member(one, "state") in _UNFINISHED for one in rounds):
        raise InvalidValue("usage", agent_runs.UNFINISHED)
    served = agent_runs.usages_of(rounds)
    has_other_models = any(agent_runs.has_fallen_back(one) and len(agent_runs.usages_of([one])) > 1 for one in rounds)
    if has_other_models or len({member(one, "model_name") for one in rounds}) > 1:
        raise InvalidValue("usage", agent_runs.SEVERAL_MODELS)
    details = as_dict(counts.pop("details", None)) or {}
    is_searched = "web_searches" in counts or SEARCHES in details
    requests = counts.pop("requests", 1)
    is_sum = requests != 1 or len(served) > 1 or details.get("compaction_iterations")
    found = _in_openais_terms(counts) | {unit: details[name] for name, unit in _ADVISOR.items() if details.get(name)}
    if is_sum:
        entries = () if "compaction_iterations" in details or requests > len(served) else served
        found[chat.ENTRIES] = [{INPUT: member(one, INPUT)} for one in entries]
    parts = [part for one in rounds for part in items(one, "parts")]
    tools = [one for one in parts if member(one, "part_kind") == "builtin-tool-call"]
    output = [
        {"type": kind, "container_id": member(member(one, "args"), "container_id")}
        for one in tools
        if member(one, "provider_name") in ("openai", "azure")
        and (kind := _OPENAI_TOOLS.get(str(member(one, "tool_name"))))
    ]
    shown = {SEARCHES: not is_searched and any(map(_is_search, tools)), OUTPUT_IMAGES: not output and _has_image(parts)}
    labels = _labels([_provider_details(one) for one in rounds])
    return labels | {"usage": found, "output": output, "uncounted": [unit for unit in shown if shown[unit]]}


def _in_openais_terms(counts: dict[str, Any]) -> dict[str, Any]:
    """Each count includes its parts, as in OpenAI's usage. One of unknown meaning keeps its name, and needs a price."""

    def media(pattern: str) -> dict[str, Any]:
        found = {f"{medium}_tokens": counts.pop(pattern.format(medium), 0) for medium in _MEDIA}
        return found | {"text_tokens": 0}  # they have the price of their whole

    searches, inputs, results = counts.pop("web_searches", 0), media("input_{}_tokens"), media("input_{}_tool_tokens")
    if searches:  # what a search retrieves is free, in any medium
        inputs = {name: count - results[name] for name, count in inputs.items()}
    inputs |= {
        "cached_tokens": counts.pop("cache_read_tokens", 0),
        "cached_tokens_details": media("cache_{}_read_tokens"),
        "cache_write_tokens": counts.pop("cache_write_tokens", 0),
        "tool_use_tokens": counts.pop("input_tool_tokens", 0),
        **{f"ttl_{lifetime}_tokens": counts.pop(f"cache_write_{lifetime}_tokens", 0) for lifetime in ("5m", "1h")},
    }
    outputs = media("output_{}_tokens") | {REASONING: counts.pop("output_reasoning_tokens", 0)}
    return {
        "prompt_tokens": counts.pop(INPUT, 0),
        "prompt_tokens_details": inputs,
        "completion_tokens": counts.pop(OUTPUT, 0),
        "completion_tokens_details": outputs,
        "server_tool_use": {SEARCHES: searches},
        "seconds": counts.pop("audio_seconds", 0),
    } | {name: one for name, one in counts.items() if name not in ("cost", "tool_calls")}


def _provider_details(response: object) -> object:
    details = member(response, "provider_details") or response
    if member(details, "processing") == "batch":
        return (as_dict(details) or {}) | {"service_tier": "batch"}
    return details


def _is_search(call: object) -> bool:
    return member(call, "tool_name") == "web_search" and member(member(call, "args"), "type") in (None, "search")


def _has_image(parts: Sequence[object]) -> bool:
    return any(str(member(member(one, "content"), "media_type")).startswith("image/") for one in parts)


def _labels(rounds: Sequence[object]) -> dict[str, Any]:
    """The tier, on which all rounds must agree."""
    names = ("service_tier", *service_tier.LABELS)
    found = [{name: one for name in names if service_tier.matters(name, one := member(each, name))} for each in rounds]
    if any(one != found[0] for one in found):
        raise InvalidValue("usage", whole.SEVERAL)
    return found[0] if found else {}
