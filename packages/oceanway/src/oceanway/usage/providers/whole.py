"""Refuses responses and streams whose last usage object is not that of the whole call."""

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Final, cast

from oceanway.contracts.errors import InvalidValue
from oceanway.usage.providers.members import items, member

SEVERAL: Final = "must come from one response; report each call, turn or tool round separately"
_CUT: Final = "needs the whole stream, up to {}; report your own count for one that was cut short"
_STARTS: Final = ("message-start", "stream-start", "response.created", "interaction.created", "interaction.start")


def require(events: Sequence[object], last: int) -> None:
    """Raise unless the events are one finished response. `last` is the position of the last one with usage."""
    responses = [one for event in events if (one := member(event, "response", "interaction")) is not None]
    kinds = Counter(_start(event) for event in events)
    starts = max(kinds[kind] for kind in _STARTS)
    ids = {member(one, "id") for one in responses} | {member(event, "response_id", "responseId") for event in events}
    ids |= {member(one, "id") for one in events if member(one, "object", "type") in ("response", "message")}
    if starts > 1 or len(ids - {None, ""}) > 1:
        raise InvalidValue("usage", SEVERAL)
    final = member(events[last], "response", "interaction") or events[last]
    if member(final, "status") in ("in_progress", "queued"):
        raise InvalidValue("usage", "is not final while the response is in progress")
    if member(final, "type") == "message" and member(final, "content") is not None and not member(final, "stop_reason"):
        raise InvalidValue("usage", _CUT.format("the message's stop_reason"))
    output = member(member(final, "usage"), "output_tokens", "completion_tokens")
    if member(final, "type") in ("message", "message_delta") and output is None:
        raise InvalidValue("usage.output_tokens", "is missing from the message; report your own count")
    _require_chunks(events, last)
    _require_gemini(events, last)
    _require_langchain(events, last)


def _start(event: object) -> str:
    return "message-start" if member(event, "messageStart") else str(member(event, "type", "event_type"))


def _require_chunks(events: Sequence[object], last: int) -> None:
    """Some of OpenAI's imitators put running totals in every chunk."""
    chunks = [member(event, "chunk") or event for event in events]
    deltas = [member(one, "delta") for one in items(chunks[last], "choices")]
    is_running = any(map(_has_output, deltas))
    if is_running and not any(member(one, "finish_reason") for chunk in chunks for one in items(chunk, "choices")):
        raise InvalidValue("usage", _CUT.format("the chunk with a finish reason"))
    own = None, "", member(chunks[last], "id")
    if any(items(chunk, "choices") and member(chunk, "id") not in own for chunk in chunks[last + 1 :]):
        raise InvalidValue("usage", SEVERAL)
    begun = {member(chunk, "id") for chunk in chunks if any(map(_is_generated, items(chunk, "choices")))}
    named = [name for chunk in chunks if (name := member(chunk, "id"))]
    has_stable_ids = len(set(named)) < len(named)  # some imitators give each chunk an ID of its own
    if has_stable_ids and len(begun - {None, ""}) > 1:
        raise InvalidValue("usage", SEVERAL)
    _require_one_end(chunks, "choices", ("id",))
    _require_one_beginning(chunks)


def _require_one_beginning(chunks: Sequence[object]) -> None:
    """A choice names its role as it begins. Some imitators repeat it in every chunk, or with a tool call."""
    choices: dict[object, list[tuple[object, object]]] = {}
    for chunk in chunks:
        for one in items(chunk, "choices"):
            choices.setdefault(member(one, "index") or 0, []).append((member(chunk, "id"), member(one, "delta")))
    for deltas in choices.values():
        outputs = [position for position, (_, delta) in enumerate(deltas) if _has_output(delta)]
        is_repeated = all(member(deltas[position][1], "role") for position in outputs)
        for position in range(outputs[0] + 1, outputs[-1] + 1) if outputs else ():
            name, delta = deltas[position]
            if not member(delta, "role") or (name and name == deltas[position - 1][0]):
                continue
            if is_repeated:
                is_again = not _has_output(delta) and outputs[0] > 0
            else:
                is_again = not member(delta, "tool_calls") or _calls(delta) == _calls(deltas[outputs[0]][1]) != []
            if is_again:
                raise InvalidValue("usage", SEVERAL)


def _calls(delta: object) -> list[object]:
    """The positions of the tool calls that begin in a chunk."""
    return [member(one, "index") for one in items(delta, "tool_calls") if member(member(one, "function"), "name")]


def _has_output(delta: object) -> bool:
    return any(member(delta, name) for name in ("content", "reasoning_content", "reasoning", "refusal", "tool_calls"))


def _is_generated(choice: object) -> bool:
    delta = member(choice, "delta")
    return bool(member(choice, "message", "text") or _has_output(delta) or _finish_reason(choice))


def _finish_reason(choice: object) -> object:
    return member(choice, "finish_reason", "finishReason")


def _require_one_end(events: Sequence[object], choices: str, id_names: tuple[str, ...]) -> None:
    """What follows the end of a choice is another response, unless both have the same ID."""
    ended: dict[object, object] = {}
    for event in events:
        name = member(event, *id_names)
        for one in items(event, choices):
            index = member(one, "index") or 0
            is_more = member(one, "message", "text") or _has_output(member(one, "delta"))
            if choices == "candidates":  # OpenAI's imitators repeat the reason beside the usage, but Gemini does not
                is_more = _finish_reason(one) or items(member(one, "content"), "parts")
            if is_more and index in ended and not (name and name == ended[index]):
                raise InvalidValue("usage", SEVERAL)
            if _finish_reason(one):
                ended[index] = name


def _require_gemini(events: Sequence[object], last: int) -> None:
    kinds = {member(event, "event_type") for event in events}
    if "step.stop" in kinds and kinds.isdisjoint({"interaction.completed", "interaction.complete"}):
        raise InvalidValue("usage", _CUT.format("interaction.completed"))
    if any(items(event, "automatic_function_calling_history") for event in events):
        raise InvalidValue("usage", "is only that of the last tool round; disable automatic_function_calling")
    usages = [member(event, "usage_metadata", "usageMetadata") for event in events]
    live = [member(event, "server_content", "serverContent", "tool_call", "toolCall") for event in events]
    if any(live) or any(member(one, "response_token_count", "responseTokenCount") for one in usages):
        is_continued = any(member(one, "model_turn", "modelTurn") for one in live[last + 1 :])
        if is_continued or sum(one is not None for one in usages) > 1:  # each turn has its own counts
            raise InvalidValue("usage", SEVERAL)
    end = next((position for position, event in enumerate(events) if _is_finished(event)), None)
    if end is None and usages[last] is not None and items(events[last], "candidates"):
        raise InvalidValue("usage", _CUT.format("the event with a finish reason"))
    prompts = {member(one, "prompt_token_count", "promptTokenCount") for one in usages[end:]}
    if end is not None and len(prompts - {None}) > 1:
        raise InvalidValue("usage", SEVERAL)
    _require_one_end(events, "candidates", ("response_id", "responseId"))
    if not any(member(event, "response_id", "responseId") for event in events):
        outputs = [member(one, "candidates_token_count", "candidatesTokenCount") for one in usages]
        totals = [count for count in outputs if isinstance(count, int) and count]
        if totals != sorted(totals):  # a running total has started again
            raise InvalidValue("usage", SEVERAL)


def _is_finished(event: object) -> bool:
    return any(map(_finish_reason, items(event, "candidates")))


def _require_langchain(events: Sequence[object], last: int) -> None:
    is_running = any(member(one, "type") == "AIMessageChunk" and member(one, "content") for one in events[last:])
    if is_running and not any(map(_is_last_chunk, events)):
        raise InvalidValue("usage", _CUT.format("the chunk with a finish reason"))
    runs = [(str(member(one, "id")), one) for one in events if member(one, "type") in ("AIMessageChunk", "ai")]
    if sum(member(one, "type") == "ai" and bool(member(one, "usage_metadata")) for one in events) > 1:
        raise InvalidValue("usage", SEVERAL)  # such as a graph's messages, which include those of earlier runs
    begun = {name for name, one in runs if name.startswith(("lc_run-", "run-")) and member(one, "content")}
    if len(begun) > 1 and begun - {name for name, one in runs if member(one, "usage_metadata")}:
        raise InvalidValue("usage", SEVERAL)


def _is_last_chunk(chunk: object) -> bool:
    found = member(chunk, "response_metadata")
    metadata = cast("Mapping[str, object]", found if isinstance(found, Mapping) else {})
    has_reason = any(value and name.lower().endswith("reason") for name, value in metadata.items())
    return (
        has_reason or metadata.get("status") in ("completed", "incomplete") or member(chunk, "chunk_position") == "last"
    )
