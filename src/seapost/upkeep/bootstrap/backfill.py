"""Backfills the rows of a legacy outbox in batches, while the old code may still write to it.

`bootstrap_rows` records which rows are processed; the cursor only saves time. An event, its deliveries, that record and
the cursor commit in one short transaction. A killed run can therefore be restarted, and a repeated one changes nothing.

A pass reads the table in key order. Rows can appear behind the cursor, because of random keys or late commits, so
passes repeat until a complete one finds nothing.
"""

import time
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from threading import Event
from typing import Final, NamedTuple

import psycopg

from seapost.model.errors import BackPressure, InvalidSetting
from seapost.store import bootstrap as store
from seapost.store.bootstrap import Migration
from seapost.store.legacy import Outside
from seapost.upkeep.bootstrap.reading import BATCH_DEFAULT, BATCH_MAX, LegacyReader
from seapost.upkeep.bootstrap.validation import Classification, Historical, InvalidRow, conflict

QUARANTINE_MAX_DEFAULT: Final = 100
ATTEMPTS_MAX: Final = 8
BACKOFF_SECONDS: Final = 0.05
BACKPRESSURE_POLL_SECONDS: Final = 1.0
RATE_SLICE_SECONDS: Final = 0.25
TRANSIENT: Final = (
    psycopg.errors.SerializationFailure,
    psycopg.errors.DeadlockDetected,
    psycopg.errors.UniqueViolation,
    psycopg.errors.LockNotAvailable,
)
"""Another transaction wrote one of the same rows; the next attempt sees it."""


class BackfillProgress(NamedTuple):
    """The rows processed, the rows to process, and whether the run is waiting for a destination."""

    done: int
    expected: int
    is_waiting: bool = False


@dataclass(frozen=True, slots=True)
class BackfillSettings:
    """The limits of a backfill.

    Attributes:
        batch: the maximum rows per transaction.
        rate: the maximum rows per second, or None for no limit.
        set_aside_max: the maximum rows that the whole backfill may quarantine. That cannot be undone, and a wrong
            declaration would quarantine every row.
    """

    batch: int = BATCH_DEFAULT
    rate: float | None = None
    set_aside_max: int = QUARANTINE_MAX_DEFAULT

    def __post_init__(self) -> None:
        if not 1 <= self.batch <= BATCH_MAX:
            raise InvalidSetting(f"batch: must be 1 to {BATCH_MAX}, not {self.batch}")
        if self.rate is not None and self.rate <= 0:
            raise InvalidSetting(f"rate: must be above 0 rows per second, not {self.rate}")


@dataclass(frozen=True, slots=True)
class BackfillReport:
    """The number of rows that a run processed, and how many of them it quarantined."""

    rows: int
    set_aside: int
    seconds: float


class Backfill:
    """One run of a backfill.

    Args:
        actor: the operator's name, for the audit log.
        source_release: the application version, stored with the delivery set.
        stop: ends the run after the current transaction.
    """

    def __init__(
        self,
        reading: LegacyReader,
        *,
        actor: str,
        source_release: str = "",
        settings: BackfillSettings | None = None,
        stop: Event | None = None,
    ) -> None:
        self._reading = reading
        self._connection = reading.connection
        self._settings = BackfillSettings() if settings is None else settings
        self._stop = Event() if stop is None else stop
        self._rows = self._set_aside = 0
        self.migration = self._begin(actor, source_release)
        known = store.counts(self._connection, self.migration)
        self._aside_before = sum(number for kind, number in known.items() if kind in {*Classification})

    def run(self, progress: Callable[[BackfillProgress], None] | None = None) -> BackfillReport:
        """Process all remaining rows.

        Raises:
            InvalidSetting: more than `set_aside_max` rows would be quarantined, or `convert` has a bug.
            psycopg.Error: the connection was lost; run again.
        """
        started = time.monotonic()
        expected = self._reading.table.left(self._connection, migration_id=self.migration.migration_id)
        tell = progress or _no_progress
        after, is_whole_pass, found = self.migration.cursor_key, self.migration.cursor_key is None, 0
        while not self._stop.is_set():
            last = self._retry_batch(after, lambda: tell(BackfillProgress(self._rows, expected, is_waiting=True)))
            tell(BackfillProgress(self._rows, expected))
            if last is not None:
                after, found = last, found + 1
                self._throttle(started)
            elif is_whole_pass and not found:
                break
            else:
                after, is_whole_pass, found = None, True, 0
        return BackfillReport(self._rows, self._set_aside, time.monotonic() - started)

    def _begin(self, actor: str, source_release: str) -> Migration:
        """Return the existing backfill, or start one with the event types and versions now in the table."""
        reading, source = self._reading, self._reading.source
        self._claim()
        found = reading.migration()
        if found is None:
            definition = reading.definition(reading.pairs())
            store.begin(
                self._connection,
                source_name=source.name,
                source_table=source.table,
                candidate=definition.candidate_bytes(),
                source_release=source_release,
                actor=actor,
            )
            found = reading.migration()
        assert found is not None  # noqa: S101 - it has just begun
        if found.source_table != source.table:
            raise InvalidSetting(
                f"{source.name} already imports {found.source_table}; use a different name for {source.table}."
            )
        return found

    def _claim(self) -> None:
        name = self._reading.source.name
        if not store.claim(self._connection, source_name=name):
            raise InvalidSetting(f"{name} is being imported by another session; wait for it to finish.")

    def _retry_batch(self, after: str | None, wait: Callable[[], None]) -> str | None:
        """Process one batch, and retry it after an error that is not caused by a row's content."""
        attempt = 0
        while True:
            try:
                return self._batch(after)
            except BackPressure:
                wait()
                if self._stop.wait(BACKPRESSURE_POLL_SECONDS):
                    return after
            except TRANSIENT:
                attempt += 1
                if attempt == ATTEMPTS_MAX:
                    raise
                self._stop.wait(BACKOFF_SECONDS * 2**attempt)

    def _batch(self, after: str | None) -> str | None:
        """Process the next rows in one transaction; return the last key, or None if there were no rows."""
        migration_id = self.migration.migration_id
        with self._connection.transaction():
            self._claim()
            rows = self._reading.batch(after=after, limit=self._settings.batch, without=migration_id)
            validated = self._reading.validated(rows)
            faults = [one for one in validated if isinstance(one, InvalidRow)]
            for group in without_conflicts([one for one in validated if isinstance(one, Historical)]):
                faults += self._take(group)
            self._check(len(faults))
            if faults:
                self._reading.table.set_aside(
                    self._connection, [_outside(one) for one in faults], migration_id=migration_id
                )
            last = rows[-1].key if rows else None
            store.move(self._connection, migration_id=migration_id, key=last)
        self._rows += len(rows)
        self._set_aside += len(faults)
        return last

    def _check(self, faults: int) -> None:
        """Stop before more than `set_aside_max` rows are permanently quarantined."""
        number, limit = self._aside_before + self._set_aside + faults, self._settings.set_aside_max
        if faults and number > limit:
            raise InvalidSetting(
                f"set_aside_max: {number} rows would be quarantined permanently, and the limit is {limit}; run "
                "`seapost bootstrap plan` to see why, then correct the declaration or raise the limit."
            )

    def _take(self, events: Sequence[Historical]) -> list[InvalidRow]:
        refused = store.take(
            self._connection,
            migration_id=self.migration.migration_id,
            keys=[one.key for one in events],
            legacy_ids=[one.legacy_id for one in events],
            envelopes=[one.envelope for one in events],
            published_at=[one.published_at for one in events],
        )
        return [conflict(one, Classification(refused[one.key])) for one in events if one.key in refused]

    def _throttle(self, started: float) -> None:
        """Apply the rate limit."""
        if self._settings.rate is None:
            return
        while not self._stop.is_set():
            ahead = self._rows / self._settings.rate - (time.monotonic() - started)
            if ahead <= 0:
                return
            self._stop.wait(min(ahead, RATE_SLICE_SECONDS))


def without_conflicts(events: Iterable[Historical]) -> list[list[Historical]]:
    """Split events into groups without duplicate IDs or revisions. Duplicates keep their order across groups."""
    groups: list[list[Historical]] = []
    following: dict[object, int] = {}  # for each ID or revision, the first group that may still take it
    for one in events:
        identifiers = (one.event_id, one.revision, one.legacy_id)
        position = max(following.get(identifier, 0) for identifier in identifiers)
        if position == len(groups):
            groups.append([])
        groups[position].append(one)
        following |= dict.fromkeys((identifier for identifier in identifiers if identifier is not None), position + 1)
    return groups


def _no_progress(_: BackfillProgress) -> None:
    """The default progress callback."""


def _outside(fault: InvalidRow) -> Outside:
    return Outside(
        fault.key, str(fault.event_id), fault.classification, fault.reason, fault.event_type, fault.schema_version
    )
