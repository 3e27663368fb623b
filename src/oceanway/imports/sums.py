"""Recognizes a provider's sums for periods in which the account has already paid for usage under other IDs.

A billed sum keeps its start and its cost, but neither its end nor its API key. Other usage in the period of a new sum
may therefore be that of another key, and stops the import only if a further sign shows that it is the same.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime, time, timedelta, tzinfo
from decimal import Decimal
from functools import partial
from itertools import chain, groupby
from typing import Final, NamedTuple

from pydantic import ValidationError

from oceanway.client import Client, NotFound
from oceanway.client.base import send
from oceanway.client.operations import post
from oceanway.contracts import money
from oceanway.imports import importer
from oceanway.imports.export import Export, Row
from oceanway.imports.options import UnreadableFile
from oceanway.wire.fields import BATCH_MAX, YEARS
from oceanway.wire.records import Import, PeriodRow, PeriodUsage

IMPORTS_SHOWN_MAX: Final = 10
UNNAMED_SUMS_MAX: Final = 20_000
"""A longer file without a provider's headings is taken for calls."""
_MINUTE, _HOUR, _DAY = timedelta(minutes=1), timedelta(hours=1), timedelta(days=1)


@dataclass(slots=True)
class _Period:
    """The file's sums for one account, price book and time.

    Attributes:
        billed: by import, what the account has used in that time.
        cost: of those rows that are new.
        is_unfinished: whether the file was saved in that time.
    """

    account: str
    book: str
    start: datetime
    end: datetime
    rows: list[Row] = field(default_factory=list[Row])
    billed: dict[str | None, PeriodUsage] = field(default_factory=dict[str | None, PeriodUsage])
    cost: Decimal = Decimal(0)
    is_unfinished: bool = False

    @property
    def others(self) -> list[PeriodUsage]:
        """The usage that the file does not repeat."""
        return [one for one in self.billed.values() if one.amount > one.repeated]


class _Overlap(NamedTuple):
    """New sums of one day, and the other usage in their periods."""

    periods: list[_Period]
    others: list[PeriodUsage]


def warnings(export: Export) -> Iterator[str]:
    """Why the bill for the file's sums may be wrong, whatever was billed before."""
    periods = [one for one in _periods(export) if one.rows]
    if periods and (tiers := export.columns.unread_tiers):
        yield (
            f"No column that is read shows which sums are in the tier {' or '.join(tiers)}, so they cost the standard "
            "price. If any is, undo this import. Then keep the tier's column when you group rows, or name it with "
            "--column service_tier=HEADING."
        )
    if last := next((one for one in periods if one.is_unfinished), None):
        yield (
            f"The sums for {last.start:%F %R} to {last.end:%F %R} UTC are unfinished, because the file was saved in "
            "that time. An export that starts after it leaves the rest unbilled. To complete them, undo this import "
            f"once the period is over, and import a fresh export that starts on {min(one.start for one in periods):%F}."
            " To avoid that, export only days that have ended."
        )


def check(client: Client, export: Export, version: str | None) -> str | None:
    """Raise `UnreadableFile` if new sums evidently include billed usage. Return a warning if they only may."""
    periods = _periods(export)
    try:
        _read_billed(client, periods)
    except NotFound:
        return "The server is too old to show whether these sums overlap billed usage; upgrade it."
    if not any(one.others for one in periods):
        return None
    _read_costs(client, periods, version)
    days = [list(day) for _, day in groupby(periods, key=lambda one: (one.account, one.book, one.start.date()))]
    if not (overlaps := [found for day in days if (found := _overlap(day))]):
        return None
    imports = {one.id: one for one in client.imports()}
    for sign, same in _signs(overlaps, periods, imports) if export.columns.has_sums else ():
        if names := {usage.import_id for usage in same}:
            named = [one._replace(others=[it for it in one.others if it.import_id in names]) for one in overlaps]
            facts, advice = _explain([one for one in named if one.others], periods, imports, is_billed=False)
            other = "If this file has other usage, pass --allow-similar."
            raise UnreadableFile(f"{facts} That usage {sign}, so nothing was billed. To go on, {advice} {other}")
    facts, advice = _explain(overlaps, periods, imports, is_billed=True)
    other = "If they are of another API key or project, there is nothing to do."
    return f"{facts} This import bills the new sums in addition. {other} Otherwise, {advice}"


def _may_be_sums(export: Export) -> bool:
    """Whether its rows have no IDs and are at full hours, as after a `groupby` that has dropped the telling columns."""
    return export.row_count <= UNNAMED_SUMS_MAX and all(
        row.content and row.time and _is_full_hour(row.time, export.zone) for row in export if isinstance(row, Row)
    )


def _is_full_hour(instant: datetime, zone: tzinfo) -> bool:
    clocks = (instant, instant.astimezone(zone)) if instant.year in YEARS else ()
    return any(one.time() == time(one.hour) for one in clocks)


def _periods(export: Export) -> list[_Period]:
    """In order. Without a stated end, a period is the longest of a day, an hour and a minute that fits every start."""
    rows = export if export.columns.has_sums or _may_be_sums(export) else ()
    sums = [(row, row.time) for row in rows if isinstance(row, Row) and row.time and row.time.year in YEARS]
    starts = {start for _, start in sums}
    zone = UTC if all(one.time() == time() for one in starts) else export.zone
    clocks = {one.astimezone(zone).time() for one in starts}
    width = _DAY if clocks == {time()} else _MINUTE if any(one.minute for one in clocks) else _HOUR
    found: dict[tuple[str, str, datetime], _Period] = {}
    for row, start in sums:
        end = row.end or ((start.astimezone(zone) + width).astimezone(UTC) if width == _DAY else start + width)
        key = row.account, row.price_book, start
        period = found.setdefault(key, _Period(*key, end))
        period.rows.append(row)
        period.end = max(period.end, end)
        period.is_unfinished = start <= export.saved_at < period.end
    for account, book, start in list(found):  # an earlier sum for the whole day would be at its start
        midnight = datetime.combine(start, time(), UTC)
        if found[account, book, start].end - start <= _HOUR:
            found.setdefault((account, book, midnight), _Period(account, book, midnight, midnight + _MINUTE))
    return [found[key] for key in sorted(found)]


def _read_billed(client: Client, periods: Iterable[_Period]) -> None:
    asked: list[tuple[_Period, PeriodRow]] = []
    for one in periods:
        for name in dict.fromkeys(row.id for row in one.rows) or [None]:
            with suppress(ValidationError):  # the import rejects such a row
                row = PeriodRow(id=name, account=one.account, price_book=one.book, start=one.start, end=one.end)
                asked.append((one, row))
    for first in range(0, len(asked), BATCH_MAX):
        batch = asked[first : first + BATCH_MAX]
        for found in send(client, post("usage/periods", list[PeriodUsage], rows=[row for _, row in batch])):
            billed, usage = batch[found.row][0].billed, found
            if before := billed.get(found.import_id):  # the period's rows are in two requests
                repeated = money.total([before.repeated, found.repeated])
                usage = found.model_copy(update={"repeats": before.repeats + found.repeats, "repeated": repeated})
            billed[found.import_id] = usage


def _read_costs(client: Client, periods: Sequence[_Period], version: str | None) -> None:
    by_line = {row.line: one for one in periods for row in one.rows}
    batches = importer.batches((row for one in periods for row in one.rows), version, [], combine=True, own_run=False)
    for batch, results in importer.overlapped(partial(client.record, combine=True, dry_run=True), batches):
        for line, result in zip(batch, results, strict=True):
            if result.status != "duplicate" and (cost := result.uncovered or result.amount):
                by_line[line].cost = money.total([by_line[line].cost, cost])


def _overlap(day: Sequence[_Period]) -> _Overlap | None:
    """Usage at midnight may be a sum for the whole day. One hour that costs the same does not show that."""
    new = [one for one in day if one.cost]
    whole = _Overlap(new, day[0].others if day[0].start.time() == time() else [])
    if new and (any(one.is_daily for one in whole.others) or (len(new) > 1 and _costs_the_same(whole))):
        return whole._replace(others=[*whole.others, *(usage for one in day[1:] if one.cost for usage in one.others)])
    shared = [one for one in new if one.others]
    return _Overlap(shared, [usage for one in shared for usage in one.others]) if shared else None


def _costs_the_same(overlap: _Overlap) -> list[PeriodUsage]:
    """The usage of the one import, or else all usage, that costs as much as the new sums."""
    sources: dict[str | None, list[PeriodUsage]] = defaultdict(list)
    for one in overlap.others:
        sources[one.import_id].append(one)
    cost = money.total(one.cost for one in overlap.periods)
    return next(
        (some for some in (*sources.values(), overlap.others) if _unrepeated(some) == cost), list[PeriodUsage]()
    )


def _unrepeated(usages: Iterable[PeriodUsage]) -> Decimal:
    return money.total(money.difference(one.amount, one.repeated) for one in usages)


def _signs(
    overlaps: Sequence[_Overlap], periods: Iterable[_Period], imports: Mapping[str, Import]
) -> Iterator[tuple[str, Iterable[PeriodUsage]]]:
    """Each sign of the same usage, with the usage that shows it. Among many rows, one can agree by chance."""
    equal = [found for one in overlaps if (found := _costs_the_same(one))]
    if 2 * len(equal) >= len(overlaps):
        yield "costs exactly as much as the new sums on at least half of those days", chain(*equal)
    repeats = Counter[str | None]()
    for period in periods:
        repeats.update({name: one.repeats for name, one in period.billed.items() if name})
    changes = Counter(name for one in overlaps for name in {usage.import_id for usage in one.others})
    changed = [it for one in overlaps for it in one.others if 2 * repeats[it.import_id] >= changes[it.import_id]]
    yield "came in one file with rows that this file repeats, and the sum has changed since", changed
    now = datetime.now(UTC)
    early = [
        usage
        for period in periods
        for usage in period.others
        if period.cost and usage.latest == period.start and (source := imports.get(usage.import_id or ""))
        if source.created_at < period.end <= now
    ]
    yield "was imported before that period had ended, and the sum has changed since", early


def _explain(
    overlaps: Sequence[_Overlap], periods: Collection[_Period], imports: Mapping[str, Import], *, is_billed: bool
) -> tuple[str, str]:
    """What overlaps, and the advice that follows from the amounts. `is_billed` if this import goes ahead."""
    shared = sorted((period for one in overlaps for period in one.periods), key=lambda one: one.start)
    first, end = shared[0], max(one.end for one in shared)
    others = [usage for one in overlaps for usage in one.others]
    billed, new = _unrepeated(others), money.total(one.cost for one in periods if first.start <= one.start < end)
    spans = {one.import_id: (one.import_start or one.latest, one.import_end or one.latest) for one in others}
    earlier = {name: span for name, span in spans.items() if name and name in imports}
    sources = [f"import {name} ({imports[name].name}) of {a:%F} to {b:%F}" for name, (a, b) in earlier.items()]
    sources = sources[:IMPORTS_SHOWN_MAX] + ["calls that were not imported"] * (None in spans)
    facts = (
        f"Sums from {first.start:%F %R} to {end:%F %R} UTC overlap billed usage, first in line {first.rows[0].line} "
        f"({first.account}, {first.book}). The new sums of that time cost {money.text(new)}, and "
        f"{money.text(billed)} is already billed by {', '.join(sources)}."
    )
    keep = f"{'undo this import, and repeat it leaving' if is_billed else 'leave'} that time out of this file"
    starts = [one.start for one in periods if one.rows]
    times = [*starts, *chain(*earlier.values())]
    if not earlier or (new < billed and max(times) > max(starts)):  # an older download
        return facts, f"{keep}."
    inside = (usage.amount for one in periods if one.rows for name, usage in one.billed.items() if name in earlier)
    is_covered = money.total(inside) == money.total(one for name in earlier for one in imports[name].amounts.values())
    undo = " and ".join(f"`oceanway import --undo {name}`" for name in list(earlier)[:IMPORTS_SHOWN_MAX])
    ended = [one.start for one in periods if one.rows and not one.is_unfinished]
    if is_covered and ended == starts:
        replace = f"run {undo}, then import this file again, which covers all that is undone."
    else:  # with an unfinished day, the next download would have to undo all of it again
        replace = (
            f"{'undo this import, ' * is_billed}run {undo}, then import one fresh export of all days from "
            f"{min(times):%F} to {max(chain(ended, *earlier.values())):%F}. Export only days that have ended."
        )
    return facts, replace if new > billed else f"{keep}; or, if this file corrects the billed usage, {replace}"
