"""Paid usage that a response shows outside its usage object.

The client collects it in the member `NAME`. Only reading rules 3 bill its counts; earlier programs report them
separately.
"""

from __future__ import annotations

import logging
from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Any, Final

from oceanway.usage.providers import chat, service_tier
from oceanway.usage.providers.counts import MAPS, SEARCHES, Counts, OtherModel
from oceanway.usage.providers.fields import Fields
from oceanway.usage.providers.members import as_dict, items, member

NAME: Final = "beside_usage"
_warned: Final[set[tuple[str, str]]] = set()


def collect(response: object, events: Sequence[object]) -> dict[str, Any]:
    """What the response that has the usage, and the events of its stream, show."""
    logged = [one for event in events if (one := member(event, "response")) is not None]
    tools: Counter[str] = Counter()
    drawings: list[dict[str, Any]] = []
    # These repeat each other, but any can be incomplete, and gateways change an item's ID between them.
    for output in (items(response, "output"), _streamed(events), *(items(one, "output") for one in logged[-1:])):
        tools |= _hosted_tools(output, member(response, "tool_usage"))
        usages = [usage for one in (response, *output) if (usage := as_dict(member(one, "svg_usage")))]
        drawings = max(drawings, usages, key=len)
    found: dict[str, Any] = dict(_grounding([*events, *logged]) + tools)
    if drawings:
        found["svg"] = drawings
    for holder in (*events, *logged, response):
        found |= {name: one for name in service_tier.LABELS if service_tier.matters(name, one := member(holder, name))}
    return found


def warn_of_langchain(usage: Mapping[str, Any], events: Sequence[object]) -> None:
    """Log the paid tools that LangChain's messages show and their usage omits, once for each provider and unit."""
    messages = [one for one in events if member(one, "type") in ("ai", "AIMessageChunk")]
    blocks = [block for one in messages for block in items(one, "content")]
    blocks += [block for one in messages for block in items(member(one, "additional_kwargs"), "tool_outputs")]
    calls = [one for one in blocks if member(one, "type") in ("server_tool_use", "server_tool_call")]
    searches = 0 if usage.get("server_tool_use") else sum(member(one, "name") == "web_search" for one in calls)
    shown = {
        "OpenAI's tools": _hosted_tools(blocks, None),
        "Gemini's grounding": _grounding([{"candidates": [member(one, "response_metadata") for one in messages]}]),
        "server tools": {SEARCHES: searches},
    }
    for kind, counts in shown.items():
        for unit, count in counts.items():
            if count and unit not in usage and (kind, unit) not in _warned:
                _warned.add((kind, unit))
                logging.getLogger("oceanway.client").warning(
                    "LangChain's usage omits the %s of %s, so they are not billed. Price that unit, and add each "
                    'message\'s count before you report it: message.usage_metadata["%s"] = %d',
                    *(unit, kind, unit, count),
                )


def labels(usage: Mapping[str, Any]) -> dict[str, Any]:
    """The speed, region and traffic type that `collect` found, unless the usage object has its own."""
    found = {name: member(usage.get(NAME), name) for name in service_tier.LABELS if not usage.get(name)}
    return {name: one for name, one in found.items() if one}


def _streamed(events: Sequence[object]) -> list[object]:
    """The output items that OpenAI's stream finished, each once."""
    done: dict[object, object] = {}
    for place, event in enumerate(events):
        if member(event, "type") == "response.output_item.done":
            item = member(event, "item")
            done[member(event, "output_index"), member(item, "id") or place] = item
    return list(done.values())


def _hosted_tools(output: Sequence[object], counted: object) -> Counter[str]:
    """OpenAI's output items, for the tools that `tool_usage` does not count."""
    used = [one for one in output if member(one, "status") != "failed"]
    kinds = Counter(member(one, "type") for one in used if member(member(one, "action"), "type") in (None, "search"))
    containers = {member(one, "container_id") for one in used if member(one, "type") == "code_interpreter_call"}
    return Counter(
        {
            SEARCHES: 0 if member(counted, "web_search") else kinds["web_search_call"],
            "image_generation_requests": 0 if member(counted, "image_gen") else kinds["image_generation_call"],
            "file_search_requests": kinds["file_search_call"],
            "code_interpreter_sessions": len(containers),
        }
    )


def _grounding(events: Sequence[object]) -> Counter[str]:
    """Gemini's distinct queries. The chunks of a stream can repeat them."""
    candidates = (one for event in events for one in items(event, "candidates"))
    found = [metadata for one in candidates if (metadata := member(one, "grounding_metadata", "groundingMetadata"))]

    def queries(*names: str) -> int:
        return len({query for metadata in found for query in items(metadata, *names) if query})

    sources = [one for metadata in found for one in items(metadata, "grounding_chunks", "groundingChunks")]
    web = queries("web_search_queries", "webSearchQueries") + queries("image_search_queries", "imageSearchQueries")
    retrievals = queries("retrieval_queries", "retrievalQueries")
    if not any(member(one, "maps") for one in sources):
        return Counter({SEARCHES: web, "retrieval_requests": retrievals})
    if any(member(one, "web") for one in sources):
        return Counter({SEARCHES: web, MAPS: retrievals or 1})
    return Counter({MAPS: web or retrievals or 1})


def read(counts: Counts, beside: Fields) -> None:
    """Add what `collect` found, except the tools that the usage object counts too."""
    for drawing in beside.items("svg"):
        counts.other_models.append(OtherModel("svg_", drawing.path, chat.read(drawing)))
    counted = [unit for extra in counts.extras for unit in extra.units]
    for count in beside.unread():
        unit = count.field.rpartition(".")[2]
        if not any(unit.rpartition("_")[0] in one for one in counted):
            counts.add_extra(count, unit)
