"""The gateway's write operations (TX-15). Each runs in the caller's transaction and never commits."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import nullcontext
from typing import TYPE_CHECKING, Any, Literal

from oceanway.contracts.envelopes import envelope_of
from oceanway.contracts.errors import InvalidValue
from oceanway.contracts.events.gateway import GatewayEvidenceAvailabilityCurrentChanged
from oceanway.contracts.facts.gateway import (
    AttemptRouteBinding,
    GatewayBindingConflictFact,
    GatewayEvidence,
    GatewayEvidenceAvailabilitySnapshot,
    GatewayEvidenceConflictFact,
    GatewayRouteSnapshot,
    ProviderEvidenceKind,
)
from oceanway.contracts.identity import Quint, quad_fields, quad_of
from oceanway.pipeline.gateway import documents, store
from oceanway.pipeline.gateway.documents import Statement
from seapost import PreparedEvent

if TYPE_CHECKING:
    from psycopg import Connection

    Chain = tuple[str, str, str, str]


def bind_routes(connection: Connection[Any], routes: Sequence[tuple[GatewayRouteSnapshot, AttemptRouteBinding]]) -> int:
    """Bind attempts to route snapshots, and return the number of new bindings (REF-23).

    Raises:
        OwnerConflict: an attempt is bound to another route of the deployment.
        InvalidArgument: a binding does not name its snapshot.
    """
    return store.bind_routes(
        connection,
        snapshots=[snapshot.canonical() for snapshot, _ in routes],
        bindings=[binding.canonical() for _, binding in routes],
    )


def record_pre_binding(
    connection: Connection[Any],
    *,
    snapshot_id: str,
    gateway_deployment_id: str,
    route_id: str,
    kind: ProviderEvidenceKind,
    dimension: str,
    state: Literal["available", "pending", "not_reported", "unavailable"],
) -> None:
    """Store what a deployment can report on a route before any attempt is bound. No event is appended (APP-17).

    Raises:
        OwnerConflict: the snapshot exists with different content.
    """
    store.record_pre_binding(
        connection,
        snapshot=snapshot_id,
        deployment=gateway_deployment_id,
        route=route_id,
        kind=kind,
        dimension=dimension,
        state=state,
    )


def current_availability(connection: Connection[Any], chains: Sequence[Chain]) -> list[Quint | None]:
    """The current snapshot of each chain (attempt, deployment, kind, dimension), in order; None if it has none."""
    return store.current(connection, chains=chains)


def advance_availability(
    connection: Connection[Any], statements: Sequence[Statement], *, recorded_at: str
) -> list[GatewayEvidenceAvailabilitySnapshot]:
    """Atomically append a snapshot and its event for each statement (TX-15, APP-16).

    A provider record counts once. Repeating it returns its snapshot and leaves later corrections in place, so a
    correction back to an earlier number needs a record digest of its own.

    Args:
        statements: those of one chain are applied in order.
        recorded_at: RFC 3339 in UTC with microseconds.

    Raises:
        Stale: a concurrent transaction advanced one of the chains; retry the transaction.
        NotFound: an attempt is not bound.
        InvalidArgument: an attempt's manifest does not match its chain, or a unit or currency is wrong.
    """
    for statement in statements:
        _check_unit(statement)
    parts = _without_repeats(statements)
    with connection.transaction() if len(parts) > 1 and connection.autocommit else nullcontext():
        return [snapshot for part in parts for snapshot in _advance(connection, part, recorded_at)]


def _check_unit(statement: Statement) -> None:
    report = statement.report
    if isinstance(report, GatewayEvidence) and report.kind == statement.kind == "provider_usage":
        for charge in statement.manifest.charge_dimensions:
            if charge.usage_dimension_key == statement.dimension and charge.quantity_unit != report.unit:
                reason = f"must be {charge.quantity_unit}, the unit in which the run is charged, not {report.unit}"
                raise InvalidValue(f"{statement.dimension}.unit", reason)


def _record(statement: Statement) -> tuple[str, str] | None:
    report = statement.report
    return (
        (report.gateway_evidence_ref, report.gateway_evidence_digest) if isinstance(report, GatewayEvidence) else None
    )


def _without_repeats(statements: Sequence[Statement]) -> list[list[Statement]]:
    """Split before a provider record whose chain is already in the batch, so that stored rows reveal duplicates."""
    parts: list[list[Statement]] = [[]]
    seen: set[Chain] = set()
    for statement in statements:
        if statement.chain in seen and _record(statement):
            parts.append([])
            seen.clear()
        seen.add(statement.chain)
        parts[-1].append(statement)
    return parts


def _advance(
    connection: Connection[Any], statements: Sequence[Statement], recorded_at: str
) -> list[GatewayEvidenceAvailabilitySnapshot]:
    chains = list({statement.chain: None for statement in statements})
    current = dict(zip(chains, store.current(connection, chains=chains), strict=True))
    refs = [record[0] for one in statements if current[one.chain] and (record := _record(one))]
    repeated = store.repeated(connection, refs=refs) if refs else {}
    snapshots: list[GatewayEvidenceAvailabilitySnapshot] = []
    new: list[tuple[Statement, GatewayEvidenceAvailabilitySnapshot]] = []
    for statement in statements:
        if (record := _record(statement)) in repeated:
            snapshot = GatewayEvidenceAvailabilitySnapshot.decode(repeated[record])
            if (_chain(snapshot), snapshot.attempt_execution_manifest_digest) == (
                statement.chain,
                statement.manifest.attempt_execution_manifest_digest,
            ):
                snapshots.append(snapshot)
                continue
        snapshot = documents.snapshot(statement, current[statement.chain], recorded_at=recorded_at)
        current[statement.chain] = quint(snapshot)
        snapshots.append(snapshot)
        new.append((statement, snapshot))
    _write(connection, new)
    return snapshots


def _chain(one: GatewayEvidenceAvailabilitySnapshot) -> Chain:
    return one.execution_attempt_id, one.gateway_deployment_id, one.provider_evidence_kind, one.evidence_dimension_key


def _write(connection: Connection[Any], new: Sequence[tuple[Statement, GatewayEvidenceAvailabilitySnapshot]]) -> None:
    reports = [statement.report for statement, _ in new]
    store.advance(
        connection,
        snapshots=[snapshot.canonical() for _, snapshot in new],
        evidence=[one.canonical() if isinstance(one, GatewayEvidence) else store.NOTHING for one in reports],
        conflicts=[
            one.canonical() if isinstance(one, GatewayEvidenceConflictFact) else store.NOTHING for one in reports
        ],
        events=[_current_changed(statement, snapshot).envelope for statement, snapshot in new],
    )


def quint(snapshot: GatewayEvidenceAvailabilitySnapshot) -> Quint:
    """The complete identity of a snapshot."""
    quad = snapshot.quad()
    version = snapshot.gateway_evidence_availability_snapshot_state_version
    return Quint(quad.ref, quad.schema_version, quad.digest_algorithm_version, quad.digest, version)


def declare_evidence_conflict(connection: Connection[Any], fact: GatewayEvidenceConflictFact) -> None:
    """Open a conflict: reads of this chain return `conflicting` until it is repaired (REF-24).

    Raises:
        OwnerConflict: another conflict of the chain is open, or this one was repaired.
        NotFound: the chain has no snapshot.
    """
    store.declare_evidence_conflict(connection, document=fact.canonical())


def repair_evidence(connection: Connection[Any], chain: Chain) -> bool:
    """Close a chain's open conflict; return whether there was one."""
    return store.repair_evidence(connection, chain=chain)


def declare_binding_conflict(connection: Connection[Any], fact: GatewayBindingConflictFact) -> None:
    """Open a conflict: reads of this attempt's route return `conflicting` until it is repaired (REF-24).

    Raises:
        OwnerConflict: another conflict of the binding is open, or this one was repaired.
        NotFound: the attempt is not bound.
    """
    store.declare_binding_conflict(connection, document=fact.canonical())


def repair_binding(connection: Connection[Any], *, execution_attempt_id: str, gateway_deployment_id: str) -> bool:
    """Close a binding's open conflict; return whether there was one."""
    return store.repair_binding(connection, attempt=execution_attempt_id, deployment=gateway_deployment_id)


def _current_changed(statement: Statement, snapshot: GatewayEvidenceAvailabilitySnapshot) -> PreparedEvent:
    event = GatewayEvidenceAvailabilityCurrentChanged(
        execution_attempt_id=snapshot.execution_attempt_id,
        gateway_deployment_id=snapshot.gateway_deployment_id,
        provider_evidence_kind=snapshot.provider_evidence_kind,
        evidence_dimension_key=snapshot.evidence_dimension_key,
        **quad_fields("attempt_execution_manifest", statement.manifest.quad()),
        **quad_fields("attempt_route_binding", statement.binding.quad()),
        **quad_fields("gateway_route_snapshot", quad_of(statement.binding, "gateway_route_snapshot")),
        **quad_fields("current_availability", snapshot.quad()),
        current_availability_state_version=snapshot.gateway_evidence_availability_snapshot_state_version,
    )
    return envelope_of(event, correlation_id=statement.manifest.run_id, tenant=statement.manifest.tenant())
