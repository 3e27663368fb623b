"""Recognizes sums for periods in which the account has already paid for usage under other IDs.

Other usage in the period of a new sum stops the import, unless the files name different API keys or the seller says so.
Even then it stops if a further sign shows that the usage is the same.
"""

from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime, time, timedelta, tzinfo
from decimal import Decimal
from functools import partial
from itertools import chain, groupby
from typing import Final, NamedTuple
from unicodedata import normalize
from zlib import crc32

from pydantic import ValidationError

from oceanway.client import Client
from oceanway.client.base import send
from oceanway.client.operations import post
from oceanway.contracts import money
from oceanway.imports import importer
from oceanway.imports.export import Export, Row
from oceanway.imports.files import BadRow
from oceanway.imports.options import UnreadableFile
from oceanway.usage.tiers import tiered_units
from oceanway.wire.fields import BATCH_MAX, YEARS
from oceanway.wire.records import KEYS_MAX, Import, PeriodRow, PeriodUsage

IMPORTS_SHOWN_MAX: Final = 10
UNNAMED_SUMS_MAX: Final = 20_000
"""A longer file without a provider's headings is taken for calls."""
_ZONE_AHEAD_MAX: Final = timedelta(hours=14)
"""East of UTC, a seller's own today can begin after the file was saved, if its dates are read as UTC."""
_NO_KEY: Final = frozenset({"", "all", "na", "nan", "none", "null"})
_MINUTE, _HOUR, _DAY = timedelta(minutes=1), timedelta(hours=1), timedelta(days=1)


@dataclass(slots=True)
class _Period:
    """The file's sums for one account, price book and time.

    Attributes:
        billed: by import, what the account has used in that time.
        cost: of those rows that are new.
        is_unfinished: whether the file was saved before that time had ended.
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


def require_tiers(export: Export, units: Mapping[str, Collection[str]]) -> None:
    """Refuse a provider's sums if no column shows a tier that one of their price books has prices for."""
    services = {one.service for book in export.standard_books for one in tiered_units(units.get(book, ())).values()}
    hidden = [name for name, it in export.columns.tier_fields.items() if name in services and it not in export.filled]
    if hidden and _periods(export):
        raise UnreadableFile(
            f"No column shows which sums are in the tier {' or '.join(hidden)}, so nothing was billed. Group the "
            "export by tier, or name that column with --column service_tier=HEADING. If all sums are in one tier, "
            "pass it, as in --service-tier standard."
        )


def reject_unfinished(export: Export) -> None:
    """Reject the sums, and the rows that may be sums, for the period in which the file was saved."""
    unfinished = [one for one in _periods(export) if one.is_unfinished]
    rule = (
        "time: the file was saved before this sum's period ended, at {:%F %R} UTC; export the period again after that"
    )
    rule += "" if export.columns.has_sums else ", or if the row is a single call, give it an ID or its exact time"
    export.substitute([BadRow(row.line, rule.format(one.end)) for one in unfinished for row in one.rows])


def keys(export: Export) -> dict[str, list[int]] | None:
    """For sums, checksums of their API keys and the like, under each heading that every sum fills."""
    plain = {name: set(map(_plain, some)) for name, some in export.keys.items() if 0 < len(some) <= KEYS_MAX}
    named = {name: some for name, some in plain.items() if some.isdisjoint(_NO_KEY)}
    found = {name: sorted(crc32(one.encode()) for one in some) for name, some in named.items()}
    return found if _may_be_sums(export) else None


def _plain(key: str) -> str:
    """A name that a spreadsheet has spelled differently is still the same key."""
    return "".join(filter(str.isalnum, normalize("NFKC", key).casefold()))


def begin(client: Client, export: Export, name: str) -> Import:
    """Begin or resume the file's import, which keeps the keys of its sums."""
    return send(client, post("imports", Import, name=name, digest=export.digest, keys=keys(export)))


def check(client: Client, export: Export, version: str | None, *, is_other_usage: bool) -> None:
    """Raise `UnreadableFile` if new sums may include billed usage."""
    periods = _periods(export)
    _read_billed(client, periods, keys(export))
    if not any(one.others for one in periods):
        return
    _read_costs(client, periods, version)
    days = [list(day) for _, day in groupby(periods, key=lambda one: (one.account, one.book, one.start.date()))]
    if not (overlaps := [found for day in days if (found := _overlap(day))]):
        return
    imports = {one.id: one for one in client.imports()}
    for sign, same in _signs(overlaps, periods, imports):
        if names := {usage.import_id for usage in same}:
            named = [one._replace(others=[it for it in one.others if it.import_id in names]) for one in overlaps]
            facts, advice = _explain([one for one in named if one.others], periods, imports)
            other = "If this file has other usage, pass --allow-similar."
            raise UnreadableFile(f"{facts} That usage {sign}, so nothing was billed. To go on, {advice} {other}")
    unexplained = [one._replace(others=[it for it in one.others if not it.has_other_keys]) for one in overlaps]
    if not is_other_usage and (overlaps := [one for one in unexplained if one.others]):
        facts, advice = _explain(overlaps, periods, imports)
        other = "If this file has other usage, as of another API key or unit, pass --other-usage."
        raise UnreadableFile(f"{facts} Nothing was billed. To go on, {advice} {other}")


def _may_be_sums(export: Export) -> bool:
    """A `groupby` can drop a provider's headings. It leaves rows that have no IDs and are at full hours."""
    if export.columns.has_sums:
        return True
    return export.row_count <= UNNAMED_SUMS_MAX and all(
        row.content and row.time and _is_full_hour(row.time, export.zone) for row in export if isinstance(row, Row)
    )


def _is_full_hour(instant: datetime, zone: tzinfo) -> bool:
    clocks = (instant, instant.astimezone(zone)) if instant.year in YEARS else ()
    return any(one.time() == time(one.hour) for one in clocks)


def _periods(export: Export) -> list[_Period]:
    """In order. Without a stated end, a period is the longest of a day, an hour and a minute that fits every start."""
    rows = export if _may_be_sums(export) else ()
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
        period.is_unfinished = start - _ZONE_AHEAD_MAX <= export.saved_at < period.end
    for account, book, start in list(found):  # an earlier sum for the whole day would be at its start
        midnight = datetime.combine(start, time(), UTC)
        if found[account, book, start].end - start <= _HOUR:
            found.setdefault((account, book, midnight), _Period(account, book, midnight, midnight + _MINUTE))
    return [found[key] for key in sorted(found)]


def _read_billed(client: Client, periods: Iterable[_Period], own_keys: Mapping[str, list[int]] | None) -> None:
    asked: list[tuple[_Period, PeriodRow]] = []
    for one in periods:
        for name in dict.fromkeys(row.id for row in one.rows) or [None]:
            with suppress(ValidationError):  # the import rejects such a row
                row = PeriodRow(id=name, account=one.account, price_book=one.book, start=one.start, end=one.end)
                asked.append((one, row))
    for first in range(0, len(asked), BATCH_MAX):
        batch = asked[first : first + BATCH_MAX]
        request = post("usage/periods", list[PeriodUsage], rows=[row for _, row in batch], keys=own_keys)
        for found in send(client, request):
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
    overlaps: Sequence[_Overlap], periods: Collection[_Period], imports: Mapping[str, Import]
) -> tuple[str, str]:
    """What overlaps, and the advice that follows from the amounts."""
    shared = sorted((period for one in overlaps for period in one.periods), key=lambda one: one.start)
    first, end = shared[0], max(one.end for one in shared)
    others = {  # a longer sum is in several periods
        (one.periods[0].account, one.periods[0].book, usage.import_id, usage.latest): usage
        for one in overlaps
        for usage in one.others
    }.values()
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
    keep = "leave that time out of this file"
    starts = [one.start for one in periods if one.rows]
    times = [*starts, *chain(*earlier.values())]
    if not earlier or (new < billed and max(times) > max(starts)):  # an older download
        return facts, f"{keep}."
    within = ((name, it) for one in periods if one.rows for name, it in one.billed.items() if it.latest >= one.start)
    inside = (usage.amount for name, usage in within if name in earlier)
    is_covered = money.total(inside) == money.total(one for name in earlier for one in imports[name].amounts.values())
    undo = " and ".join(f"`oceanway import --undo {name}`" for name in list(earlier)[:IMPORTS_SHOWN_MAX])
    if is_covered:
        replace = f"run {undo}, then import this file again, which covers all that is undone."
    else:
        replace = f"run {undo}, then import one fresh export of all days from {min(times):%F} to {max(times):%F}."
    return facts, replace if new > billed else f"{keep}; or, if this file corrects the billed usage, {replace}"
