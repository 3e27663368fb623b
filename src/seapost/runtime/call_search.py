"""Lists deliveries with their arguments, and searches those. It reads them after masking, so it reveals no secret."""

from __future__ import annotations

import asyncio
import json
import re
from collections.abc import Awaitable, Callable, Sequence
from time import monotonic
from typing import TYPE_CHECKING, Final, NamedTuple, TypeAlias
from uuid import UUID

from seapost.model.deliveries import DeliveryFilter, DeliverySummary
from seapost.model.inspection import EventSummary
from seapost.model.task_names import task_name
from seapost.runtime.calls import Call, call_in
from seapost.store import health
from seapost.store.calls import call_async
from seapost.store.inspection import ENVELOPES

if TYPE_CHECKING:
    from seapost.runtime import Operator

InThread: TypeAlias = Callable[[Callable[[], dict[UUID, Call]]], Awaitable[dict[UUID, Call]]]

PAGE_SIZE: Final = 100
SECONDS: Final = 5.0
_WORD: Final = re.compile(r"""(?:"(?:[^"\\]|\\.)*+"|'(?:[^'\\]|\\.)*+'|\S)+""")


class Found(NamedTuple):
    """The matches, their calls, where to go on, and how many other tasks have arguments that cannot be shown here."""

    items: list[DeliverySummary]
    calls: dict[UUID, Call]
    next: str | None = None
    unsearched: int = 0


async def find(
    operator: Operator,
    where: DeliveryFilter,
    text: str,
    cursor: str | None,
    *,
    may_read: bool,
    limit: int,
    seconds: float,
    in_thread: InThread = asyncio.to_thread,
) -> Found:
    """The next matches, until there are `limit` or the time is up. Without `may_read`, only an event ID matches."""
    items, calls, unsearched = list[DeliverySummary](), dict[UUID, Call](), 0
    words, deadline = _words(text), monotonic() + seconds
    if (named := await _with_id(operator, where, text)) or (words and not may_read):
        return Found(named, await read_calls(operator, named, in_thread) if may_read else {})
    while True:
        size, seconds = PAGE_SIZE if words else limit - len(items), max(deadline - monotonic(), 0)
        page = await operator.deliveries(where, limit=size, cursor=cursor, search_seconds=seconds, messages=True)
        read = await read_calls(operator, page.items, in_thread) if may_read else {}
        for one in page.items:
            if len(items) == limit:
                return Found(items, calls, f"{items[-1].event_id}/{items[-1].destination}", unsearched)
            call = read.get(one.event_id, Call())
            if call.celery_id == text.strip() or _has(one, call, words):
                items.append(one)
                calls[one.event_id] = call
            else:
                unsearched += call.is_partial
        if (cursor := page.next) is None or len(items) == limit or monotonic() >= deadline:
            return Found(items, calls, cursor, unsearched)


async def read_calls(
    operator: Operator, items: Sequence[DeliverySummary | EventSummary], in_thread: InThread = asyncio.to_thread
) -> dict[UUID, Call]:
    """The masked arguments of those events that are stored."""
    if not (types := {one.event_id: one.event_type or "" for one in items}):
        return {}
    async with operator.readers.connection() as connection:
        stored = await call_async(connection, ENVELOPES, ([*types],))
    hidden = operator.settings.display.masked_fields
    return await in_thread(lambda: {one: call_in(types[one], envelope, hidden) for one, envelope in stored})


def unsearched_note(count: int) -> str:
    """For the command and the console, which do not import a Django project's tasks."""
    return f"Other tasks whose arguments are shown as … and could not be searched: {count:,}."


def _words(text: str) -> list[str]:
    """As in Django's own search, quotation marks keep words together."""
    words: list[str] = _WORD.findall(text.casefold())
    return [
        re.sub(rf"\\([\\{one[0]}])", r"\1", one[1:-1]) if re.fullmatch(r"""(["']).+\1""", one) else one for one in words
    ]


def _has(delivery: DeliverySummary, call: Call, words: list[str]) -> bool:
    """A word may be typed as the row shows it, or without JSON's escapes."""
    folded = f"{task_name(delivery.event_type, delivery.key) or ''}({call.arguments})".casefold()
    return all(_is_in(folded, one) or _is_in(folded, json.dumps(one, ensure_ascii=False)[1:-1]) for one in words)


def _is_in(text: str, word: str) -> bool:
    """`order=42` finds neither order 420 nor 142, and needs no quotation marks around a string."""
    return bool(re.search(re.escape(word).replace("=", '="?') + r"(?!\d)" * bool(re.search(r"=\S*\d$", word)), text))


async def _with_id(operator: Operator, where: DeliveryFilter, text: str) -> list[DeliverySummary]:
    """The deliveries of the event with this ID, however long the backlog is."""
    from seapost.runtime.operator.deliveries import cursor_before  # noqa: PLC0415 - it loads much of a worker

    try:
        event_id = UUID(text.strip())
    except ValueError:
        return []
    async with operator.readers.connection() as connection:
        names = [where.destination] if where.destination else sorted(await health.routed(connection))
    found: list[DeliverySummary] = []
    for name in names:
        cursor = cursor_before(event_id, name)
        page = await operator.deliveries(where, limit=1, cursor=cursor, search_seconds=0, messages=True)
        found += [one for one in page.items if (one.event_id, one.destination) == (event_id, name)]
    return found
