"""Proves the completeness of a projection version in one snapshot, and later checks that the proof still holds.

```python
proof = prove(connection, orders)  # as the verifier
answer = compare(connection, orders)  # as any role with read access
```

A proof covers only its own database snapshot (ORD-10) and the producers that it names.
A later comparison reports `verified_current` exactly when
every input is unchanged; completeness is never inferred from a position or a high-water mark (ORD-04). The
projection's semantic check reads the view in the same snapshot.
"""

from __future__ import annotations

import hashlib
from collections.abc import Generator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final

from psycopg import Connection, IsolationLevel

from seapost.contracts.canonical import check_canonical
from seapost.model.errors import ContractError, InvalidSetting, ProjectionChanged
from seapost.projections.changes import unregistered_types
from seapost.projections.problems import problems_of
from seapost.projections.semantic_check import CheckResult
from seapost.store import completeness as store
from seapost.telemetry import metrics
from seapost.telemetry.error_details import location_of
from seapost.telemetry.log_events import LogEvent
from seapost.telemetry.logging import get_logger

if TYPE_CHECKING:
    from seapost.projections.projection import Projection

Coverage = Mapping[str, Any]
"""How far this database's source covers one producer in another database, as `upkeep.producers` found it."""

COMPLETE: Final = "complete_for_supported_scope"
SEMANTIC_VERSION: Final = "1"
_NO_CHECK_RESULT: Final = CheckResult(passed=True, digest=hashlib.sha256(b"").hexdigest())


@dataclass(frozen=True, slots=True)
class Proof:
    """A manifest, CompletenessProofManifest@1.

    Attributes:
        document: its content.
        canonical: its canonical bytes.
    """

    document: dict[str, Any]
    canonical: bytes

    @property
    def digest(self) -> bytes:
        """SHA-256 of the canonical bytes."""
        return hashlib.sha256(self.canonical).digest()

    @property
    def result(self) -> str:
        """`complete_for_supported_scope`, `partial_source_gap` or `unknown`."""
        return str(self.document["result"])

    @property
    def is_complete(self) -> bool:
        """Whether every event in the supported scope had been applied in the proof's snapshot."""
        return self.result == COMPLETE

    @property
    def problems(self) -> list[str]:
        """Why it is not complete: a sentence for each cause, with its way out."""
        return [] if self.is_complete else problems_of(self.document)


@dataclass(frozen=True, slots=True)
class ProofComparison:
    """The result of comparing a version's current state with its last proof (ORD-11 to ORD-14).

    Attributes:
        verification_state: `verified` or `unverified`.
        snapshot_currency: `verified_current`, `stale` or `unknown`.
        completeness: `complete_for_supported_scope`, `partial_source_gap` or `unknown`.
        integrity: `passed`, `failed` or None.
        reason: `no_completed_snapshot`, `definition_not_comparable`, `guard_unavailable` or None.
        snapshot_id, evaluated_at: of the proof; None when there is none to compare with.
    """

    verification_state: str
    snapshot_currency: str
    completeness: str
    integrity: str | None
    reason: str | None
    snapshot_id: str | None
    evaluated_at: str | None


def prove(
    connection: Connection[Any], projection: Projection, *, rehash: bool = False, producers: Sequence[Coverage] = ()
) -> Proof:
    """Prove how complete a version is, in its own transaction. Requires the verifier role.

    Also updates the metric of unapplied events (MET-04).

    Args:
        rehash: hash every envelope and receipt again, instead of trusting their stored digests.
        producers: the result of `Producers.consult` or `gather`. The proof names them, and requires their events.

    Raises:
        InvalidSetting: the connection is inside a transaction, or the semantic check has raised.
        ProjectionChanged: the version has gained an event type since its registration.
    """
    with _snapshot(connection):
        semantic = _semantic(connection, projection)
        if change := unregistered_types(connection, projection.target, projection.pairs):
            raise ProjectionChanged(change)
        manifest = store.prove(
            connection, target=projection.target, semantic=semantic, rehash=rehash, producers=producers
        )
    document = check_canonical(manifest)
    if not isinstance(document, dict):
        message = "The manifest must be a JSON object"
        raise ContractError(message, rule="manifest")
    metrics.receipts_missing(projection.inbox.name, int(str(document["eventReceiptAntiJoin"])))
    return Proof(dict(document), manifest)


def compare(
    connection: Connection[Any], projection: Projection, *, producers: Sequence[Coverage] = ()
) -> ProofComparison:
    """Compare a version with its last proof, in a read-only transaction of its own.

    A semantic check that raises makes the answer `unverified` with the reason `guard_unavailable` (ORD-14). A
    producer that is not covered makes a complete proof `stale`, and so does a gained event type.
    """
    with _snapshot(connection):
        try:
            semantic = _semantic(connection, projection)
        except InvalidSetting as error:
            semantic, log = None, get_logger("seapost.projections")
            log.exception(LogEvent.CHECK_FAILED, projection=projection.target.name, exc_info=error.__cause__)
        found = store.query(connection, target=projection.target, semantic=semantic)
        is_changed = unregistered_types(connection, projection.target, projection.pairs)
    if found["projectionCompleteness"] == COMPLETE and (is_changed or not all(one["isCovered"] for one in producers)):
        found |= {"snapshotCurrency": "stale", "projectionCompleteness": "unknown"}
    as_of: dict[str, str] = found["completenessAsOf"] or {}
    return ProofComparison(
        verification_state=found["verificationState"],
        snapshot_currency=found["snapshotCurrency"],
        completeness=found["projectionCompleteness"],
        integrity=found["integrity"],
        reason=found["verificationReason"],
        snapshot_id=as_of.get("snapshotId"),
        evaluated_at=as_of.get("evaluatedAt"),
    )


@contextmanager
def _snapshot(connection: Connection[Any]) -> Generator[None]:
    """Run the block in a single snapshot."""
    if connection.info.transaction_status != connection.info.transaction_status.IDLE:
        raise InvalidSetting(
            "The connection must not be inside a transaction; a completeness proof takes its own snapshot."
        )
    before = connection.isolation_level
    connection.isolation_level = IsolationLevel.REPEATABLE_READ
    try:
        with connection.transaction():
            yield
    finally:
        connection.isolation_level = before


def _semantic(connection: Connection[Any], projection: Projection) -> dict[str, str]:
    """Run the projection's semantic check and return its identity and result. Raises InvalidSetting."""
    check = projection.semantic_check
    name = "none" if check is None else f"{check.__module__}.{check.__qualname__}"
    try:
        with connection.transaction():
            checked = _NO_CHECK_RESULT if check is None else check(connection)
    except Exception as error:
        raised = f"{type(error).__name__} at {location_of(error) or name}"  # its message may quote a row
        raise InvalidSetting(f"The semantic check of {projection.target.name} could not be run: {raised}.") from error
    return {
        "id": name,
        "version": SEMANTIC_VERSION,
        "digest": hashlib.sha256(f"{name}@{SEMANTIC_VERSION}".encode()).hexdigest(),
        "state": "passed" if checked.passed else "failed",
        "resultDigest": checked.digest,
    }
