"""The last step of a backfill: verifies every event, and then records the evidence (BOOT-04, BOOT-08).

This golden run rebuilds the envelope of every legacy row and compares its digest with the stored event's. If the legacy
row has been deleted, the stored envelope is validated against the same contracts instead.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from seapost.contracts.digest import ALGORITHM
from seapost.contracts.envelope import read_exactly
from seapost.model.errors import ContractError
from seapost.store import bootstrap as store
from seapost.upkeep.bootstrap.validation import Historical

if TYPE_CHECKING:
    from seapost.store.bootstrap import Migration
    from seapost.upkeep.bootstrap.reading import Reading

BATCH: Final = 1_000
GONE_BATCH: Final = 10_000
FAILURES_SHOWN: Final = 20


@dataclass(frozen=True, slots=True)
class Finished:
    """The result of a backfill. It has `evidence` only if no row is left and none failed.

    Attributes:
        passed: the number of events whose digest matched.
        failed: the first keys of legacy rows that have changed since their import.
        left: the number of unprocessed rows.
        writers: sessions that were writing to the legacy table.
    """

    passed: int
    failed: tuple[str, ...]
    left: int
    writers: int
    evidence: bytes | None


def finish(
    reading: Reading, migration: Migration, *, actor: str, progress: Callable[[int], None] | None = None
) -> Finished:
    """Verify a backfill that has processed all rows, and record its evidence."""
    passed, failed = _rows(reading, migration.migration_id, progress or (lambda _: None))
    passed_gone, failed_gone = _verify_deleted(reading, migration.migration_id)
    failed += failed_gone
    # In this order, a write that began before the first query is seen by one of the two.
    writers = reading.table.writers(reading.connection)
    left = reading.table.left(reading.connection, migration_id=migration.migration_id)
    evidence = None
    if not (failed or writers or left):
        evidence = store.finish(
            reading.connection,
            migration_id=migration.migration_id,
            version=ALGORITHM,
            passed=passed + passed_gone,
            failed=0,
            actor=actor,
        )
    return Finished(passed + passed_gone, tuple(failed[:FAILURES_SHOWN]), left, writers, evidence)


def _rows(reading: Reading, migration_id: int, progress: Callable[[int], None]) -> tuple[int, list[str]]:
    """Rebuild every envelope from its legacy row."""
    passed, failed = 0, list[str]()
    for rows in reading.batches(BATCH):
        digests = {one.key: one.digest if isinstance(one, Historical) else b"" for one in reading.validated(rows)}
        right, wrong = store.compare(reading.connection, migration_id=migration_id, digests=digests)
        passed += right
        failed += wrong[: FAILURES_SHOWN - len(failed)]
        progress(len(rows))
    return passed, failed


def _verify_deleted(reading: Reading, migration_id: int) -> tuple[int, list[str]]:
    """Read the stored envelopes of rows that no longer exist."""
    passed, failed, after = 0, list[str](), ""
    while keys := reading.table.gone(reading.connection, migration_id=migration_id, after=after, limit=GONE_BATCH):
        for start in range(0, len(keys), BATCH):
            part = keys[start : start + BATCH]
            digests = {
                key: _digest(envelope)
                for key, envelope in store.stored(reading.connection, migration_id=migration_id, keys=part).items()
            }
            right, wrong = store.compare(reading.connection, migration_id=migration_id, digests=digests)
            passed += right
            failed += wrong[: FAILURES_SHOWN - len(failed)]
        after = keys[-1]
    return passed, failed


def _digest(envelope: bytes) -> bytes:
    try:
        return read_exactly(envelope).digest
    except ContractError:
        return b""
