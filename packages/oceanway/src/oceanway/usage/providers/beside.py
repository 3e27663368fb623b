"""Paid usage that a response shows outside its usage object.

The client collects it in the member `NAME`. Only reading rules 3 bill its counts; earlier programs report them
separately.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Any, Final

from oceanway.usage.providers import chat, gemini, service_tier
from oceanway.usage.providers.counts import MAPS, PER_PROMPT, SEARCHES, Counts, OtherModel
from oceanway.usage.providers.fields import Fields
from oceanway.usage.providers.members import as_dict, items, member

NAME: Final = "beside_usage"
_BLOCKS: Final = (
    *("web_search_call", "image_generation_call", "file_search_call", "code_interpreter_call"),
    *("server_tool_use", "server_tool_call"),
)


def collect(usage: Mapping[str, Any], response: object, events: Sequence[object]) -> dict[str, Any]:
    """What the response that has the usage, and the events of its stream, show."""
    logged = [one for event in events if (one := member(event, "response")) is not None]
    tools: Counter[str] = Counter()
    drawings: list[dict[str, Any]] = []
    # These repeat each other, but any can be incomplete, and gateways change an item's ID between them.
    for output in (items(response, "output"), _streamed(events), *(items(one, "output") for one in logged[-1:])):
        tools |= _hosted_tools(output, member(response, "tool_usage"))
        usages = [svg for one in (response, *output) if (svg := as_dict(member(one, "svg_usage")))]
        drawings = max(drawings, usages, key=len)
    found: dict[str, Any] = dict(_grounding([*events, *logged]) + tools)
    if gemini.has_tool_tokens(usage) and _would_show_queries([*events, *logged]):
        found.setdefault(SEARCHES, 0)
    if drawings:
        found["svg"] = drawings
    for holder in (*events, *logged, response):
        found |= {name: one for name in service_tier.LABELS if service_tier.matters(name, one := member(holder, name))}
    return found


def of_langchain(usage: Mapping[str, Any], messages: Sequence[object]) -> dict[str, int]:
    """The paid tools that LangChain's messages show, unless the usage has their count."""
    blocks: list[object] = []
    for message in messages:  # a later chunk can repeat a block
        added = (*items(message, "content"), *items(member(message, "additional_kwargs"), "tool_outputs"))
        seen = [member(one, "id") for one in blocks if member(one, "id")]
        blocks += [one for one in added if member(one, "type") in _BLOCKS and member(one, "id") not in seen]
    searches = sum(member(one, "name") == "web_search" for one in blocks)
    shown = _hosted_tools(blocks, None) | Counter({SEARCHES: searches})
    shown |= _grounding([{"candidates": [member(one, "response_metadata") for one in messages]}])
    known = {*usage, *([SEARCHES] if usage.get("server_tool_use") else [])}
    return {unit: count for unit, count in shown.items() if known.isdisjoint((unit, PER_PROMPT.get(unit)))}


def labels(usage: Mapping[str, Any]) -> dict[str, Any]:
    """The speed, region and traffic type that `collect` found, unless the usage object has its own."""
    found = {name: member(usage.get(NAME), name) for name in service_tier.LABELS if not usage.get(name)}
    return {name: one for name, one in found.items() if one}


def _streamed(events: Sequence[object]) -> list[object]:
    """The output items that OpenAI's stream finished, each once."""
    done: dict[object, object] = {}
    for position, event in enumerate(events):
        if member(event, "type") == "response.output_item.done":
            item = member(event, "item")
            done[member(event, "output_index"), member(item, "id") or position] = item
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


def _would_show_queries(events: Sequence[object]) -> bool:
    """Whether a search would be among what `_grounding` finds. Those of the Live API are not."""
    turns = [one for event in events if (one := member(event, "server_content", "serverContent"))]
    if turns:
        return not any(member(one, "grounding_metadata", "groundingMetadata") for one in turns)
    return any(items(event, "candidates") for event in events)


def read(counts: Counts, beside: Fields) -> None:
    """Add what `collect` found, except the tools that the usage object counts too."""
    for drawing in beside.items("svg"):
        counts.other_models.append(OtherModel("svg_", drawing.path, chat.read(drawing)))
    counted = [unit for extra in counts.extras for unit in extra.units]
    for count in beside.unread():
        unit = count.field.rpartition(".")[2]
        if not any(unit.rpartition("_")[0] in one for one in counted):
            counts.add_extra(count, unit)
