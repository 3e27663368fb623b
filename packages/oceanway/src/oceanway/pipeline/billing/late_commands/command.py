"""The operator command that closes an open exposure by charging or waiving it (TX-12, APP-11, REF-50).

The checks run in this order. An operation that was already applied returns its result, even if its grant has expired
(CASE-20). The grant must be authentic, unexpired, and issued for this command and caller. The command must match the
current exposure. One transaction then consumes the grant and writes the result, exposure, ledger entries, audit record
and both events.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from decimal import Decimal
from typing import TYPE_CHECKING, Any

from psycopg import Connection

from oceanway.contracts.envelopes import envelope_of
from oceanway.contracts.errors import InvalidArgument, NotFound, OwnerConflict, Stale
from oceanway.contracts.events.settlement import (
    CaseResolutionApplied,
    LateSettlementCommandResultCommitted,
    OwnerLateCommandResult,
)
from oceanway.contracts.facts.settlement import SettlementEconomicIdentity
from oceanway.contracts.facts.transitions import (
    ExposureResolved,
    LateSettlementCommand,
    LateSettlementCommandResult,
    LateSettlementExposure,
    LateSettlementGrant,
)
from oceanway.contracts.identity import Quad, det, quad_fields, quad_of
from oceanway.pipeline.billing import store_settlement as store
from oceanway.pipeline.billing.catch_up.documents import DIMENSION_FIELDS, SUBJECT
from oceanway.pipeline.billing.grants import read_grant, verify_grant
from oceanway.pipeline.billing.store_settlement import CommandState
from oceanway.pipeline.billing.transitions.documents import Dimension, exposure_fact, shared_fields
from seapost import new_event_id
from seapost.internal import barrier, write_timestamp

if TYPE_CHECKING:
    from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PublicKey


@dataclass(frozen=True, slots=True)
class LateCommand:
    """A late command, as the admin command gateway submits it.

    Attributes:
        grant: the signed token; omitted from `repr`.
    """

    command: LateSettlementCommand
    grant: str = field(repr=False)


def apply_late_command(
    connection: Connection[Any],
    late: LateCommand,
    *,
    caller: str,
    keys: Sequence[Ed25519PublicKey],
    now: datetime | None = None,
) -> LateSettlementCommandResult:
    """Carry out a late command in the caller's transaction, or return the first result of this operation.

    Args:
        caller: the workload that presents the command, `sub` of its own verified token (SEC-14).
        keys: the public keys of operations.
        now: a timezone-aware time; the current time by default.

    Raises:
        InvalidToken: the grant is forged, expired, or issued for another command or caller.
        OwnerConflict: the operation was carried out with another command or grant.
        NotFound: billing never opened this case.
        Stale: the exposure of the case is not open at the expected revision.
        InvalidArgument: the command names another dimension or amount.
        GrantConsumed: another command consumed the grant.
    """
    command = late.command
    moment = datetime.now(UTC) if now is None else now
    grant = read_grant(late.grant, keys, contract=LateSettlementGrant)
    state = store.read_command_state(connection, command.case_ref, command.logical_operation_id)
    if state.applied is not None:
        barrier(connection)
        return _first(state.applied, command, grant)
    verify_grant(
        late.grant,
        keys,
        contract=LateSettlementGrant,
        caller=caller,
        expected={
            "actor_workforce_principal_id": command.actor_workforce_principal_id,
            "action": command.action,
            "command_digest": command.quad().digest,
            "case_ref": command.case_ref,
            "expected_state_revision": command.expected_state_revision,
        },
        now=moment.timestamp(),
    )
    result, exposure, envelopes = command_documents(
        _dimension(command, state), command, grant.quad(), grant.jti, write_timestamp(moment)
    )
    stored = store.commit_late_command(connection, result=result, exposure=exposure, envelopes=envelopes)
    return LateSettlementCommandResult.decode(stored)


def command_documents(
    dimension: Dimension, command: LateSettlementCommand, grant: Quad, grant_jti: str, now: str
) -> tuple[bytes, bytes, tuple[bytes, bytes]]:
    """Build a command's result, the closed exposure and the two events."""
    result = _result(dimension, command, grant, grant_jti, now)
    exposure = _closed(dimension, result)
    return result.canonical(), exposure.canonical(), _envelopes(result, exposure)


def _first(document: bytes, command: LateSettlementCommand, grant: LateSettlementGrant) -> LateSettlementCommandResult:
    """Return the stored result, which must come from the same command and grant."""
    first = LateSettlementCommandResult.decode(document)
    origin = (quad_of(first, "late_settlement_command"), quad_of(first, "late_settlement_grant"), first.grant_jti)
    if origin != (command.quad(), grant.quad(), grant.jti):
        raise OwnerConflict("The operation was already applied with a different command or grant.")
    return first


def dimension_of(state: CommandState) -> Dimension:
    """Return a case's dimension. Raises `NotFound`."""
    if state.dimension is None or state.subject is None or state.economic_identity is None:
        raise NotFound("The case does not exist in billing.")
    identity = {python: state.subject.get(wire) for wire, python in (*SUBJECT.items(), *DIMENSION_FIELDS.items())}
    economic = SettlementEconomicIdentity.decode(dict(state.economic_identity))
    return Dimension.of(state.dimension, identity, economic)


def _dimension(command: LateSettlementCommand, state: CommandState) -> Dimension:
    """Return the case's dimension, which must match the command."""
    dimension = dimension_of(state)
    if any(getattr(command, name) != value for name, value in dimension.identity.items()):
        raise InvalidArgument("The command's dimension must match the case.")
    if (dimension.case_ref, dimension.revision) != (command.case_ref, command.expected_state_revision):
        raise Stale("The exposure of the case is not open at this revision.")
    if Decimal(command.exposure_amount) != dimension.money.exposure:
        raise InvalidArgument("The command's amount must equal the open exposure.")
    return dimension


def _result(
    dimension: Dimension, command: LateSettlementCommand, grant: Quad, grant_jti: str, now: str
) -> LateSettlementCommandResult:
    is_charge = command.action == "charge"
    return LateSettlementCommandResult.assemble(
        late_settlement_command_result_ref=det("late_settlement_command_result", command.logical_operation_id),
        **dimension.identity,
        from_revision=dimension.revision,
        to_revision=dimension.revision + 1,
        logical_operation_id=command.logical_operation_id,
        case_ref=command.case_ref,
        action=command.action,
        actor_workforce_principal_id=command.actor_workforce_principal_id,
        **quad_fields("late_settlement_command", command.quad()),
        **quad_fields("late_settlement_grant", grant),
        grant_jti=grant_jti,
        ledger_delta=command.exposure_amount if is_charge else "0",
        waived_delta="0" if is_charge else command.exposure_amount,
        causation_event_id=dimension.last_event_id,
        committed_at=now,
    )


def _closed(dimension: Dimension, result: LateSettlementCommandResult) -> LateSettlementExposure:
    assert dimension.opening_revision is not None  # noqa: S101 - set while a case is open
    return exposure_fact(
        dimension,
        ExposureResolved(case_ref=result.case_ref),
        opening_revision=dimension.opening_revision,
        revision=result.to_revision,
        now=result.committed_at,
    )


def _envelopes(result: LateSettlementCommandResult, exposure: LateSettlementExposure) -> tuple[bytes, bytes]:
    """Build the events of the result and of the closed case. Event and causation IDs are fixed first (APP-06)."""
    result_id, case_id = new_event_id(), new_event_id()
    quad = quad_fields("late_settlement_command_result", result.quad())
    names = (
        "logical_operation_id",
        "case_ref",
        "action",
        "actor_workforce_principal_id",
        "ledger_delta",
        "waived_delta",
    )
    committed = LateSettlementCommandResultCommitted(
        **shared_fields(result, exposure.quad(), result.causation_event_id),
        **quad,
        **{name: getattr(result, name) for name in names},
    )
    resolved = CaseResolutionApplied(
        **shared_fields(result, exposure.quad(), str(result_id)),
        case_ref=result.case_ref,
        owner=OwnerLateCommandResult(**quad),
    )
    first = envelope_of(
        committed,
        event_id=result_id,
        causation_id=result.causation_event_id,
        operation_id=result.logical_operation_id,
        correlation_id=result.run_id,
    )
    second = envelope_of(
        resolved,
        event_id=case_id,
        causation_id=str(result_id),
        operation_id=result.logical_operation_id,
        correlation_id=result.run_id,
    )
    return first.envelope, second.envelope
