"""The last step of a backfill: verifies every event, and then records the evidence (BOOT-04, BOOT-08).

This golden run rebuilds the envelope of every legacy row and compares its digest with the stored event's. If the legacy
row has been deleted, the stored envelope is validated against the same contracts instead.
"""

from __future__ import annotations

from collections.abc import Callable, Container
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from seapost.contracts.digest import ALGORITHM
from seapost.contracts.envelope_reader import read_exactly
from seapost.model.errors import ContractError
from seapost.store import bootstrap as store
from seapost.store.bootstrap import Migration
from seapost.store.legacy_sources import Sources
from seapost.upkeep.bootstrap import problems
from seapost.upkeep.bootstrap.problems import BootstrapProblem
from seapost.upkeep.bootstrap.validation import Classification, Historical

if TYPE_CHECKING:
    from seapost.upkeep.bootstrap.reading import LegacyReader

BATCH: Final = 1_000
GONE_BATCH: Final = 10_000
FAILURES_SHOWN: Final = 20


@dataclass(frozen=True, slots=True)
class Finished:
    """The result of a backfill. It has `evidence` only without rows left, active writers or `problems`.

    Attributes:
        passed: the number of events whose digest matched.
        failed: the first keys of legacy rows that have changed since their import.
        left: the number of unprocessed rows.
        writers: sessions that were writing to the legacy table.
        problems: why the legacy table cannot be dropped.
        accepted: the problems that the operator has accepted.
    """

    passed: int
    failed: tuple[str, ...]
    left: int
    writers: int
    evidence: bytes | None
    problems: tuple[BootstrapProblem, ...] = ()
    accepted: tuple[BootstrapProblem, ...] = ()


def finish(
    reading: LegacyReader,
    migration: Migration,
    *,
    actor: str,
    progress: Callable[[int], None] | None = None,
    accept_conflicts: bool = False,
) -> Finished:
    """Verify a backfill that has processed all rows, and record its evidence."""
    connection, migration_id = reading.connection, migration.migration_id
    conflicting = store.conflicting(connection, migration)
    passed, failed, refused = _rows(reading, migration_id, conflicting, progress or (lambda _: None))
    passed_gone, failed_gone = _verify_deleted(reading, migration_id)
    passed, failed = passed + passed_gone, (failed + failed_gone)[:FAILURES_SHOWN]
    sources = Sources(connection, reading.table)
    # In this order, a write that began before the first query is seen by one of them.
    writers = sources.writers()
    unseen = [*problems.unseen(sources, migration_id)]
    left = reading.table.left(connection, migration_id=migration_id)
    reused = {key: one for key, one in refused.items() if conflicting[key] == Classification.REVISION_CONFLICT}
    late = [key for key in refused if conflicting[key] == Classification.DEFINITION_MISMATCH]
    found = [
        *problems.changed(failed),
        *unseen,
        *problems.undelivered(reading, migration_id),
        *problems.reused_revisions(reading, migration_id, reused),
        *problems.late_types(late),
        *problems.corrected(sorted(refused.keys() - reused.keys() - set(late))),
    ]
    allowed = {*(problems.CONFLICTS if accept_conflicts else ()), *(problems.UNSEEN if reading.source.partial else ())}
    accepted = tuple(one for one in found if one.name in allowed)
    remaining = tuple(one for one in found if one.name not in allowed)
    evidence = None
    if not (remaining or writers or left):
        evidence = store.finish(
            connection,
            migration_id=migration_id,
            version=ALGORITHM,
            passed=passed,
            failed=0,
            actor=actor,
            accepted=[{"name": one.name, "rows": one.rows} for one in accepted],
        )
    return Finished(passed, tuple(failed), left, writers, evidence, remaining, accepted)


def _rows(
    reading: LegacyReader, migration_id: int, conflicting: Container[str], progress: Callable[[int], None]
) -> tuple[int, list[str], dict[str, store.Revision]]:
    """Rebuild every envelope from its legacy row; also return the revisions of the valid rows in `conflicting`."""
    passed, failed, refused = 0, list[str](), dict[str, store.Revision]()
    for rows in reading.batches(BATCH):
        validated = reading.validated(rows)
        digests = {one.key: one.digest if isinstance(one, Historical) else b"" for one in validated}
        refused |= {
            one.key: one.revision for one in validated if isinstance(one, Historical) and one.key in conflicting
        }
        right, wrong = store.compare(reading.connection, migration_id=migration_id, digests=digests)
        passed += right
        failed += wrong[: FAILURES_SHOWN - len(failed)]
        progress(len(rows))
    return passed, failed, refused


def _verify_deleted(reading: LegacyReader, migration_id: int) -> tuple[int, list[str]]:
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
