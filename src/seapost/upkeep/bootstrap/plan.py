"""Previews a backfill: reads and validates every legacy row, and changes nothing."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from seapost.contracts.delivery_set import DeliverySetDefinition
from seapost.store import bootstrap as store
from seapost.upkeep.bootstrap.validation import Classification, Historical, InvalidRow, conflict

if TYPE_CHECKING:
    from seapost.upkeep.bootstrap.reading import LegacyReader, Pair

BATCH: Final = 1_000
EXAMPLES_MAX: Final = 3
IDENTIFIERS_MAX: Final = 5_000_000
"""IDs and revisions kept to find duplicates, about half a gigabyte. The backfill itself has no such limit."""

RUN_FACTOR: Final = 4.0
"""A backfill also writes and verifies, so it takes about this many times as long as the preview."""

TAKEN: Final = "taken"
REPEATED: Final = "repeated"


@dataclass(frozen=True, slots=True)
class BackfillPlan:
    """What a backfill would find.

    Attributes:
        counts: the number of rows by outcome.
        published: the number of events that the legacy outbox has published.
        examples: the first rows of each classification that would be quarantined.
        pairs: the number of rows by event type and schema version.
        definition: the delivery set that the imported events would have.
        seconds: the estimated duration, including verification.
        is_exact: False if the table is too large to search all rows for duplicates.
    """

    rows: int
    counts: Mapping[str, int]
    published: int
    examples: tuple[InvalidRow, ...]
    pairs: Mapping[Pair, int]
    definition: DeliverySetDefinition
    seconds: float
    is_exact: bool


class _Duplicates:
    """Finds duplicate IDs and revisions, as the database will."""

    def __init__(self) -> None:
        self._identifiers: dict[int, int] = {}

    @property
    def is_full(self) -> bool:
        return len(self._identifiers) >= IDENTIFIERS_MAX

    def kind(self, one: Historical, *, is_held: bool) -> str:
        """The outcome for an event, given the earlier ones and whether a stored event holds its revision."""
        digest = hash(one.digest)
        known = self._identifiers.get(hash(one.event_id))
        if known is not None:
            return REPEATED if known == digest else Classification.IDENTITY_CONFLICT
        if one.legacy_id is not None and hash(one.legacy_id) in self._identifiers:
            return Classification.IDENTITY_CONFLICT
        if is_held or hash(one.revision) in self._identifiers:
            return Classification.REVISION_CONFLICT
        if not self.is_full:
            identifiers = (one.event_id, one.revision, one.legacy_id)
            self._identifiers.update((hash(identifier), digest) for identifier in identifiers if identifier is not None)
        return TAKEN


def plan(reading: LegacyReader, progress: Callable[[int], None] | None = None) -> BackfillPlan:
    """Validate every row of the table, including those already processed."""
    started = time.monotonic()
    counts: Counter[str] = Counter()
    pairs: Counter[Pair] = Counter()
    examples: list[InvalidRow] = []
    duplicates = _Duplicates()
    published = 0
    for rows in reading.batches(BATCH):
        validated = reading.validated(rows)
        valid = [one for one in validated if isinstance(one, Historical)]
        held = store.held(reading.connection, {one.key: one.revision for one in valid}, (one.event_id for one in valid))
        for one in validated:
            kind = one.classification if isinstance(one, InvalidRow) else duplicates.kind(one, is_held=one.key in held)
            counts[kind] += 1
            if one.event_type is not None and one.schema_version is not None:
                pairs[one.event_type, one.schema_version] += 1
            if isinstance(one, Historical) and kind == TAKEN:
                published += one.published_at is not None
            elif kind != REPEATED and counts[kind] <= EXAMPLES_MAX:
                examples.append(one if isinstance(one, InvalidRow) else conflict(one, Classification(kind)))
        if progress is not None:
            progress(len(rows))
    return BackfillPlan(
        rows=counts.total(),
        counts=dict(sorted(counts.items())),
        published=published,
        examples=tuple(examples),
        pairs=dict(sorted(pairs.items())),
        definition=reading.definition(frozenset(pairs)),
        seconds=(time.monotonic() - started) * RUN_FACTOR,
        is_exact=not duplicates.is_full,
    )
