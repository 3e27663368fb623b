"""Recognizes a copy of an imported file whose times or IDs have changed, so that its rows would be billed again.

A sample of the new rows is compared with billed records of the same account and quantities. Equal quantities alone
prove nothing, so one change must explain at least half of the new rows in the period that it affects.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import Final

from oceanway.client import Client
from oceanway.client.models.records import EarlierRecord
from oceanway.imports import importer
from oceanway.imports.export import Export, Row
from oceanway.imports.options import UnreadableFile

MATCHES_MIN: Final = 3
_GENERATED_ID: Final = re.compile(r"row-[0-9a-f]{32}-\d+")
_ZONE_STEP: Final = timedelta(minutes=15)
_ZONE_MAX: Final = timedelta(hours=14)
_PRECISIONS: Final = [timedelta(minutes=1), *(timedelta(microseconds=10**digits) for digits in range(6, -1, -1))]
_SPREADSHEET_DIGITS: Final = 15
_IDS, _TIMES = "with shortened IDs", "with other IDs or less precise times"


def check(client: Client, export: Export, version: str | None) -> None:
    """Raise `UnreadableFile` if the export seems to repeat rows that are billed under other IDs."""
    rows = {row.id: row for row in export.sample}
    batches = importer.batches(rows.values(), version, [], combine=True, own_run=False)
    found = [one for batch in batches for one in client.similar_records(list(batch.values()))]
    matches: dict[str, list[tuple[Row, EarlierRecord]]] = defaultdict(list)
    for one in found:
        for earlier in one.earlier:
            if earlier.id not in export.ids and (change := _change(rows[one.id], earlier)):
                matches[change].append((rows[one.id], earlier))
    new = [rows[one.id] for one in found]
    for change, pairs in matches.items():
        matched = list({row.id: row for row, _ in pairs}.values())
        count = min(len(matched), len({earlier.id for _, earlier in pairs}))
        if count >= min(MATCHES_MIN, len(new)) and _is_systematic(change, matched, new):
            first = pairs[0][1]
            source = f"import {first.import_id}" if first.import_id else "an earlier import"
            raise UnreadableFile(
                f"The file looks like a copy of {source} {change}: {len(matched)} of {len(new)} sampled new rows, such "
                f"as line {matched[0].line}, are billed already. Import the original, or --undo that import; if the "
                "rows are new usage, pass --allow-similar."
            )


def _change(row: Row, earlier: EarlierRecord) -> str | None:
    """What would turn one into the other."""
    new, old = row.time, earlier.occurred_at
    if not (_GENERATED_ID.fullmatch(row.id) or _GENERATED_ID.fullmatch(earlier.id)):
        return _IDS if _as_number(row.id) == earlier.id or _as_number(earlier.id) == row.id else None
    if new is None or old is None:
        return None
    old = old.astimezone(new.tzinfo)
    shift = round((new - old) / _ZONE_STEP) * _ZONE_STEP
    is_close = abs(new - old - shift) < max(_precision(new), _precision(old))
    if is_close and not shift:
        return _TIMES
    if min(new, old) == _midnight(max(new, old)):
        return "with or without the time of day"
    if is_close and abs(shift) <= _ZONE_MAX:
        return f"with times shifted by {shift / timedelta(hours=1):g} hours"
    if (new.year, new.month, new.day, new.hour) == (old.year, old.day, old.month, old.hour) and is_close:
        return "with day and month swapped"
    return None


def _as_number(text: str) -> str:
    """The ID as a spreadsheet saves it."""
    if not text.isdigit():
        return text
    digits = text.lstrip("0") or "0"
    return digits[:_SPREADSHEET_DIGITS].ljust(len(digits), "0")


def _midnight(time: datetime) -> datetime:
    return time.replace(hour=0, minute=0, second=0, microsecond=0)


def _precision(time: datetime) -> timedelta:
    return next(unit for unit in _PRECISIONS if not (time - _midnight(time)) % unit)


def _is_systematic(change: str, matched: Sequence[Row], new: Sequence[Row]) -> bool:
    if change == _IDS:
        return True
    times = [row.time for row in matched if row.time]
    start, end = min(times), max(times)
    if 2 * len(matched) < sum(row.time is not None and start <= row.time <= end for row in new):
        return False
    kinds: dict[str, set[str]] = defaultdict(set)
    for row in matched:
        kinds[row.account].add(repr(row.quantities))
    # Constant usage, such as seats per hour, repeats at other times without being a copy.
    return change == _TIMES or max(map(len, kinds.values())) >= MATCHES_MIN
