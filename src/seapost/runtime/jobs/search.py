"""Lists deliveries or events with their arguments, and searches those after masking, so it reveals no secret."""

from __future__ import annotations

import asyncio
import json
import re
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from functools import lru_cache
from time import monotonic
from typing import TYPE_CHECKING, Final, TypeAlias
from uuid import UUID

from seapost.model.deliveries import DeliveryFilter, DeliverySummary
from seapost.model.inspection import EventFilter, EventSummary
from seapost.model.task_names import task_name
from seapost.runtime.jobs.display import JobDisplay, job_in, progress_text, shortened
from seapost.runtime.jobs.narrowing import Narrowing
from seapost.runtime.operator.present import scheduled_by
from seapost.store import health, job_facts
from seapost.store.calls import call_async
from seapost.store.inspection import ENVELOPES

if TYPE_CHECKING:
    from seapost.runtime import Operator

InThread: TypeAlias = Callable[[Callable[[], dict[UUID, JobDisplay]]], Awaitable[dict[UUID, JobDisplay]]]
type _Page[ItemT] = tuple[Sequence[ItemT], dict[UUID, JobDisplay], str | None]

PAGE_SIZE: Final = 100
EVENTS_PAGE_SIZE: Final = 50
SECONDS: Final = 5.0
_WORD: Final = re.compile(r"""(?:"(?:[^"\\]|\\.)*+"|'(?:[^'\\]|\\.)*+'|\S)+""")
_ARGUMENT: Final = re.compile(r"(\w*)=([^\[{].*?),?")  # a list or an object has spaces, so it is several words


@dataclass(frozen=True, slots=True)
class Found[ItemT: DeliverySummary | EventSummary = DeliverySummary]:
    """The matches, their jobs, the next page's cursor, and how many other tasks' arguments cannot be shown here.

    Attributes:
        searched_to: as in `EventPage`.
    """

    items: list[ItemT]
    jobs: dict[UUID, JobDisplay]
    next: str | None = None
    unsearched: int = 0
    searched_to: datetime | None = None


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
) -> Found[DeliverySummary]:
    """The next matches, until there are `limit` or the time is up. Without `may_read`, only IDs and names match."""
    from seapost.runtime.operator.deliveries import list_deliveries  # noqa: PLC0415 - it loads much of a worker

    if (named := await _with_id(operator, where, text)) or (_as_id(text) and not may_read):
        return Found(named, await read_jobs(operator, named, in_thread) if may_read else {})

    async def page_at(cursor: str | None, size: int, seconds: float, narrowing: str | None) -> _Page[DeliverySummary]:
        async with operator.readers.connection() as connection:
            page = await list_deliveries(
                connection, where, limit=size, cursor=cursor, seconds=seconds, messages=True, narrowing=narrowing
            )
        return page.items, await read_jobs(operator, page.items, in_thread) if may_read else {}, page.next

    return await _scan(page_at, await _unscheduled(operator, text), cursor, limit, seconds)


async def find_events(
    operator: Operator,
    where: EventFilter,
    text: str,
    cursor: str | None,
    *,
    may_read: bool,
    only_jobs: bool = False,
    in_thread: InThread = asyncio.to_thread,
) -> Found[EventSummary]:
    """The same among the stored events, finished or not, newest first."""
    from seapost.runtime.operator.search import SEARCH_SECONDS, search_events, time_of  # noqa: PLC0415 - as above

    async def page_at(cursor: str | None, size: int, seconds: float, narrowing: str | None) -> _Page[EventSummary]:
        page = await search_events(
            operator.readers, where, limit=size, cursor=cursor, seconds=seconds, narrowing=narrowing
        )
        items = [one for one in page.items if not only_jobs or _task(one)]
        return items, await read_jobs(operator, items, in_thread) if may_read else {}, page.next

    if (event_id := _as_id(text)) and (await operator.events(named := replace(where, event_id=event_id))).items:
        where, text = named, ""
    elif event_id and not may_read:
        return Found([], {})
    seconds = SECONDS if text or only_jobs or where.acknowledged_by else SEARCH_SECONDS
    found = await _scan(page_at, await _unscheduled(operator, text), cursor, EVENTS_PAGE_SIZE, seconds)
    is_cut_short = found.next and len(found.items) < EVENTS_PAGE_SIZE
    return replace(found, searched_to=time_of(UUID(found.next))) if is_cut_short else found


async def _unscheduled(operator: Operator, text: str) -> str:
    """A schedule's name, as `status` and the console show it, stands for its task."""
    return ("/" in text and await scheduled_by(operator.readers, text.strip())) or text


async def _scan[ItemT: DeliverySummary | EventSummary = DeliverySummary](
    page_at: Callable[[str | None, int, float, str | None], Awaitable[_Page[ItemT]]],
    text: str,
    cursor: str | None,
    limit: int,
    seconds: float,
) -> Found[ItemT]:
    items, jobs, unsearched = list[ItemT](), dict[UUID, JobDisplay](), 0
    words, deadline = _words(text), monotonic() + seconds
    narrowing = Narrowing(words)
    while True:
        size = PAGE_SIZE if words else limit - len(items)
        page, read, cursor = await page_at(cursor, size, max(deadline - monotonic(), 0), narrowing.argument())
        for one in page:
            if len(items) == limit:
                return Found(items, jobs, _cursor_after(items[-1]), unsearched)
            job = read.get(one.event_id, JobDisplay())
            if job.parameters is not None:  # never without the permission to read arguments
                narrowing.learn(_type_and_kind(one), _task(one) or "", job.parameters)
            if job.celery_id == text.strip() or _has(_task(one), job, words):
                items.append(one)
                jobs[one.event_id] = job
            else:
                unsearched += job.is_partial
        if cursor is None or len(items) == limit or monotonic() >= deadline:
            return Found(items, jobs, cursor, unsearched)


def _cursor_after(item: DeliverySummary | EventSummary) -> str:
    return f"{item.event_id}/{item.destination}" if isinstance(item, DeliverySummary) else str(item.event_id)


def _type_and_kind(item: DeliverySummary | EventSummary) -> str:
    kind = (item.key or "").partition("/")[0] if isinstance(item, DeliverySummary) else item.aggregate_kind
    return f"{item.event_type}/{kind}"


def _task(item: DeliverySummary | EventSummary) -> str | None:
    return task_name(item.event_type, item.key if isinstance(item, DeliverySummary) else item.aggregate_kind)


async def read_jobs(
    operator: Operator, items: Sequence[DeliverySummary | EventSummary], in_thread: InThread = asyncio.to_thread
) -> dict[UUID, JobDisplay]:
    """The masked arguments and progress of those events that are stored."""
    if not (types := {one.event_id: one.event_type or "" for one in items}):
        return {}
    async with operator.readers.connection() as connection:
        stored = await call_async(connection, ENVELOPES, ([*types],))
        checkpoints = await job_facts.checkpoints(connection, [*types])
    hidden = operator.settings.display.masked_fields
    jobs = await in_thread(lambda: {one: job_in(types[one], envelope, hidden) for one, envelope in stored})
    return {
        one: job._replace(progress=shortened(progress_text(checkpoints[one], hidden))) if one in checkpoints else job
        for one, job in jobs.items()
    }


def unsearched_note(count: int) -> str:
    """For the command and the console, which do not import a Django project's tasks."""
    return f"Other tasks whose arguments are shown as … and could not be searched: {count:,}."


def _words(text: str) -> list[str]:
    """As in Django's own search, quotation marks keep words together."""
    return [_unquoted(one) or one for one in _WORD.findall(text.casefold())]


def _unquoted(word: str) -> str:
    return re.sub(rf"\\([\\{word[0]}])", r"\1", word[1:-1]) if re.fullmatch(r"""(["']).*\1""", word) else word


def _has(task: str | None, job: JobDisplay, words: list[str]) -> bool:
    """A word may be typed as the row shows it, or without JSON's escapes."""
    folded = f"{task or ''}({job.arguments})".casefold()
    return all(_pattern(one).search(folded) for one in words)


@lru_cache(maxsize=64)
def _pattern(word: str) -> re.Pattern[str]:
    """`name=value` is one whole argument, and needs no quotation marks. Any other word may be part of a longer one."""
    if not (argument := _ARGUMENT.fullmatch(word)):
        return re.compile(_either(word))
    name, value = argument[1], _unquoted(argument[2])
    start = rf"(?:\(|, ){re.escape(name)}" if name else ""
    return re.compile(rf'{start}=(?:"(?:{_either(value)})"|{re.escape(value)})(?:, |\)$)')


def _either(text: str) -> str:
    return f"{re.escape(text)}|{re.escape(json.dumps(text, ensure_ascii=False)[1:-1])}"


def _as_id(text: str) -> UUID | None:
    try:
        return UUID(text.strip())
    except ValueError:
        return None


async def _with_id(operator: Operator, where: DeliveryFilter, text: str) -> list[DeliverySummary]:
    """The deliveries of the event with this ID, however long the backlog is."""
    from seapost.runtime.operator.deliveries import cursor_before  # noqa: PLC0415 - it loads much of a worker

    if (event_id := _as_id(text)) is None:
        return []
    async with operator.readers.connection() as connection:
        names = [where.destination] if where.destination else sorted(await health.routed(connection))
    found: list[DeliverySummary] = []
    for name in names:
        cursor = cursor_before(event_id, name)
        page = await operator.deliveries(where, limit=1, cursor=cursor, search_seconds=0, messages=True)
        found += [one for one in page.items if (one.event_id, one.destination) == (event_id, name)]
    return found
