"""Recognizes a copy of an imported file whose times, IDs or options have changed, so that it would be billed again.

Each new row is compared with billed records of the same account that have the same quantities, come from a row with
the same numbers, or have its time and come from a row that is not known. That alone proves nothing, so one change
must explain at least half of the new rows in the period that it affects.
"""

import re
from bisect import bisect_left, bisect_right
from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from itertools import islice
from typing import Final

from oceanway.client import Client
from oceanway.imports import importer
from oceanway.imports.export import Export, Row
from oceanway.imports.options import UnreadableFile
from oceanway.wire.records import EarlierRecord

MATCHES_MIN: Final = 3
_GENERATED_ID: Final = re.compile(r"row-[0-9a-f]{32}-\d+")
_ZONE_STEP: Final = timedelta(minutes=15)
_ZONE_MAX: Final = timedelta(hours=14)
_PRECISIONS: Final = [timedelta(minutes=1), *(timedelta(microseconds=10**digits) for digits in range(6, -1, -1))]
_SPREADSHEET_DIGITS: Final = 15
_IDS, _TIMES = "with shortened IDs", "with other IDs, tiers or nested counts, or less precise times"
_OPTIONS: Final = "that is read with other options, such as --column, --ignore or --timezone"
_FORMER: Final = "that release 0.3.0 read with other options, such as --column or --ignore"

_Pairs = list[tuple[Row, EarlierRecord]]


def check(client: Client, export: Export, version: str | None) -> None:
    """Raise `UnreadableFile` if the export seems to repeat rows that are billed under other IDs."""
    sizes = {one.id: one.records for one in client.imports()}
    if not sizes:
        return
    matches: dict[tuple[str, str | None], _Pairs] = defaultdict(list)
    new, times, results = 0, list[datetime](), list[Row]()
    for row, found in _new_rows(client, export, version):
        new += 1
        results += [row] if row.line in export.columns.batch_labels else []
        times += [row.time] if row.time else []
        for earlier in found:
            if earlier.id not in export.ids and (change := _change(export, row, earlier)):
                # Also by import, so that chance matches with others do not dilute a short overlap.
                for source in {earlier.import_id, None}:
                    matches[change, source].append((row, earlier))
    _check_batch(client, results, export.columns.batch_labels)
    times.sort()
    groups = ((change, some) for (change, _), pairs in matches.items() for some in (pairs, _closest(pairs)))
    for change, pairs in groups:
        matched = list({row.id: row for row, _ in pairs}.values())
        is_many = min(len(matched), len({earlier.id for _, earlier in pairs})) >= min(MATCHES_MIN, new)
        if (is_many and _is_systematic(change, matched, times)) or _is_no_chance(change, pairs, sizes):
            first = pairs[0][1]
            source = f"import {first.import_id}" if first.import_id else "an earlier import"
            raise UnreadableFile(
                f"The file looks like a copy of {source} {change}: {len(matched)} of {new} new rows, such "
                f"as line {matched[0].line}, are billed already. Import the original, or --undo that import; if the "
                "rows are new usage, or you bill other columns of them, pass --allow-similar."
            )


def _check_batch(client: Client, results: Sequence[Row], labels: Mapping[int, str]) -> None:
    """Refuse the results of a batch if they are billed under their labels. Those can also recur in another batch."""
    relabelled = [replace(row, id=labels[row.line], time=None) for row in results]
    same = 0
    for batch in importer.batches(relabelled, None, [], combine=True, own_run=False):
        taken = set(client.taken_ids([one.id for one in batch.values()]))
        if records := [one for one in batch.values() if one.id in taken]:
            same += sum(one.status == "duplicate" for one in client.record(records, combine=True, dry_run=True))
    if same and 2 * same >= len(results):
        raise UnreadableFile(
            f"The file looks like a copy of an earlier import: {same} of {len(results)} new rows are billed already "
            "under their custom_id, key or recordId. Pass the options of that import, or --undo it; if the rows are "
            "new usage, pass --allow-similar."
        )


def _new_rows(client: Client, export: Export, version: str | None) -> Iterator[tuple[Row, list[EarlierRecord]]]:
    """The valid rows whose IDs are free, with the billed records that resemble them."""
    remaining = (row for row in export if isinstance(row, Row))
    while rows := {row.id: row for row in islice(remaining, importer.ROWS_SORTED_MAX)}:
        batches = importer.batches(rows.values(), version, [], combine=True, own_run=False)
        for _, found in importer.overlapped(client.similar_records, batches):
            yield from ((rows[one.id], one.earlier) for one in found)


def _closest(pairs: _Pairs) -> _Pairs:
    """Each record with its closest row. A row at a full minute also fits the other records of that minute."""

    def distance(pair: tuple[Row, EarlierRecord]) -> timedelta:
        new, old = pair[0].time, pair[1].occurred_at
        return min((new - old) % _ZONE_STEP, (old - new) % _ZONE_STEP) if new and old else _ZONE_STEP

    return list({pair[1].id: pair for pair in sorted(pairs, key=distance, reverse=True)}.values())


def _change(export: Export, row: Row, earlier: EarlierRecord) -> str | None:
    """What would turn one into the other."""
    if earlier.shares == "row":
        return _OPTIONS
    if earlier.shares == "time":
        return _FORMER
    change = _change_of_id_or_time(row, earlier)
    if change is None and earlier.occurred_at and export.has_time(row, earlier.occurred_at):
        return "with the times of another column"
    return change


def _change_of_id_or_time(row: Row, earlier: EarlierRecord) -> str | None:
    new, old = row.time, earlier.occurred_at
    if not (_GENERATED_ID.fullmatch(row.id) or _GENERATED_ID.fullmatch(earlier.id)):
        return _IDS if _as_number(row.id) == earlier.id or _as_number(earlier.id) == row.id else None
    if new is None or old is None:
        return None
    old = old.astimezone(new.tzinfo)
    shift = round((new - old) / _ZONE_STEP) * _ZONE_STEP
    is_close = abs(new - old - shift) < max(_precision(new), _precision(old))
    if is_close and not shift:
        return _OPTIONS if earlier.shares == "numbers" else _TIMES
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


def _is_no_chance(change: str, pairs: _Pairs, sizes: Mapping[str, int]) -> bool:
    """Two files can agree in a daily total by chance, but hardly in a call's second, or in all rows of one."""
    if change not in {_OPTIONS, _FORMER}:
        return False
    if any(earlier.shares == "row" and row.time and row.time.second for row, earlier in pairs):
        return True
    if change == _FORMER and any(row.time and row.time.microsecond % 1000 for row, _ in pairs):
        return True
    repeated = Counter({earlier.id: earlier.import_id for _, earlier in pairs}.values())
    return any(count >= sizes.get(name or "", 0) > 0 for name, count in repeated.items())


def _is_systematic(change: str, matched: Sequence[Row], new_times: Sequence[datetime]) -> bool:
    if change == _IDS:
        return True
    times = [row.time for row in matched if row.time]
    if 2 * len(matched) < bisect_right(new_times, max(times)) - bisect_left(new_times, min(times)):
        return False
    kinds: dict[str, set[str]] = defaultdict(set)
    for row in matched:
        kinds[row.account].add(repr(row.quantities))
    # Constant usage, such as seats per hour, repeats at other times without being a copy.
    return change in {_TIMES, _OPTIONS, _FORMER} or max(map(len, kinds.values())) >= MATCHES_MIN
