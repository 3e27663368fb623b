"""The rows of the admin's list, and its search. It reads arguments only after masking, so it reveals no secret."""
# pyright: basic
# Django has no types of its own.

from __future__ import annotations

import json
import re
from collections.abc import Sequence
from time import monotonic
from typing import Final, NamedTuple
from uuid import UUID

from asgiref.sync import sync_to_async
from django.utils.text import smart_split, unescape_string_literal

from seapost import runtime
from seapost.django.admin._calls import Row, row_of
from seapost.model.deliveries import DeliveryFilter, DeliverySummary
from seapost.model.task_names import task_name
from seapost.store import health
from seapost.store.calls import call_async
from seapost.store.inspection import ENVELOPES

PAGE_SIZE: Final = 100
SECONDS: Final = 5.0


class Found(NamedTuple):
    """The matches, where to go on, and how many other tasks have arguments that this process cannot show."""

    rows: list[Row]
    cursor: str | None = None
    unsearched: int = 0


async def find(
    operator: runtime.Operator, where: DeliveryFilter, text: str, cursor: str | None, *, may_read: bool
) -> Found:
    """The next matches, until there is a page of them or the time is up."""
    rows, unsearched, words, deadline = list[Row](), 0, _words(text), monotonic() + SECONDS
    async with operator.session() as session:
        if (named := await _with_id(session, where, text)) or (words and not may_read):
            return Found(await _rows(session, named, may_read=may_read))
        while True:
            seconds = max(deadline - monotonic(), 0)
            page = await session.deliveries(
                where, limit=PAGE_SIZE, cursor=cursor, search_seconds=seconds, messages=True
            )
            for row in await _rows(session, page.items, may_read=may_read):
                if row.celery_id == text or _has(row, words):
                    rows.append(row)
                else:
                    unsearched += row.is_partial
            if (cursor := page.next) is None or len(rows) >= PAGE_SIZE or monotonic() >= deadline:
                return Found(rows, cursor, unsearched)


def _words(text: str) -> list[str]:
    """As in Django's own search, quotation marks keep words together."""
    words = smart_split(text.casefold())
    return [unescape_string_literal(one) if re.fullmatch(r"""(["']).+\1""", one) else one for one in words]


def _has(row: Row, words: list[str]) -> bool:
    """A word may be typed as the row shows it, or without JSON's escapes."""
    folded = f"{task_name(row.delivery.event_type, row.delivery.key) or ''}({row.arguments})".casefold()
    return all(_is_in(folded, one) or _is_in(folded, json.dumps(one, ensure_ascii=False)[1:-1]) for one in words)


def _is_in(text: str, word: str) -> bool:
    """`order=42` finds neither order 420 nor 142, and needs no quotation marks around a string."""
    return bool(re.search(re.escape(word).replace("=", '="?') + r"(?!\d)" * bool(re.search(r"=\S*\d$", word)), text))


async def _with_id(operator: runtime.Operator, where: DeliveryFilter, text: str) -> list[DeliverySummary]:
    """The deliveries of the event with this ID, however long the backlog is."""
    from seapost.runtime.operator.deliveries import cursor_before  # noqa: PLC0415 - it loads much of a worker

    try:
        event_id = UUID(text)
    except ValueError:
        return []
    async with operator.readers.connection() as connection:
        names = [where.destination] if where.destination else sorted(await health.routed(connection))
    found = []
    for name in names:
        cursor = cursor_before(event_id, name)
        page = await operator.deliveries(where, limit=1, cursor=cursor, search_seconds=0, messages=True)
        found += [one for one in page.items if (one.event_id, one.destination) == (event_id, name)]
    return found


async def _rows(operator: runtime.Operator, items: Sequence[DeliverySummary], *, may_read: bool) -> list[Row]:
    stored, hidden = {}, operator.settings.display.masked_fields
    if items and may_read:
        async with operator.readers.connection() as connection:
            stored = dict(await call_async(connection, ENVELOPES, ([one.event_id for one in items],)))
    return await sync_to_async(lambda: [row_of(one, stored.get(one.event_id), hidden) for one in items])()
