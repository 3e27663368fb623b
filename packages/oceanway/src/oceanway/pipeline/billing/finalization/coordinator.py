"""The finalization coordinator: advances a fence on closure and resolution events (section 11, FIN-01 to FIN-15).

| Event | Fence | Result |
|---|---|---|
| closure | no closure watermark | watermark, next generation, `work_scheduled` |
| closure | another closure is applied | rejected: a run closes once (FIN-08) |
| resolution | in the case that it resolves | watermark, next generation, case closed, `work_scheduled` |
| resolution | shows it as applied, but this event has no receipt | `already_superseded` (FIN-11, AMB-16) |
| any | not bound, or neither current nor stale | retried, without a receipt (FIN-13, AMB-33) |

Redelivery never reaches these functions: the inbox answers it with the first receipt (RCP-40).
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any, Final

from psycopg import Connection
from pydantic.alias_generators import to_camel

from oceanway.contracts.events.billing import FinalizationReconciliationResolutionAppliedEvent
from oceanway.contracts.events.execution import RunFinalizationClosed
from oceanway.contracts.facts.resolution import FinalizationReconciliationResolutionApplied
from oceanway.contracts.identity import quad_fields, quad_of
from oceanway.contracts.reads_execution import READ_RUN_EXECUTION_FINALIZATION_FOR_BILLING, RunFinalizationQuestion
from oceanway.contracts.receipts.coordinator import (
    BillingFinalizationCoordinatorConsumerReceipt,
    OutcomeAlreadySuperseded,
    OutcomeWorkScheduled,
    SourceExecutionClosure,
    SourceFinalizationReconciliationResolution,
)
from oceanway.contracts.receipts.registry import RECEIPTS
from oceanway.contracts.works.finalization import ClosureWatermarkApplied, ResolutionWatermarkApplied
from oceanway.pipeline.billing import store_finalization as store
from oceanway.pipeline.billing.finalization.closure_round import ClosureRound
from oceanway.pipeline.billing.finalization.schedule import FenceState, Scheduled, next_generation
from oceanway.pipeline.works.isolation import isolating
from seapost import Arrived, Deciding, DecidingInbox
from seapost.errors import Reject, Retry
from seapost.internal import ALGORITHM
from seapost.model import ErrorCode

if TYPE_CHECKING:
    from oceanway.pipeline.reads.client import Reader

CONSUMER: Final = "billing_finalization_coordinator_consumer"
DESTINATION: Final = "billing_finalization_coordinator"


_SUBJECT: Final = (
    "tenantKind",
    "tenantId",
    "workspaceId",
    "projectId",
    "billingAccountId",
    "billingReservationId",
    "runId",
)


class CoordinatorInbox(DecidingInbox):
    """Takes the locks for all events of a transaction first, in a fixed order (AMB-28)."""

    def begin(self, transaction: Connection[Any], items: Sequence[Arrived], /) -> ClosureRound:
        """See `DecidingInbox`."""
        return ClosureRound(transaction, items)


def build_coordinator_inbox(reader: Reader) -> DecidingInbox:
    """The consumer of closures and resolutions; `reader` verifies a closure with execution before the transaction."""
    inbox = CoordinatorInbox(
        CONSUMER,
        destination=DESTINATION,
        receipt=BillingFinalizationCoordinatorConsumerReceipt,
        moment="committed_at",
        receipts=RECEIPTS,
    )

    def verify(items: Sequence[Arrived]) -> Sequence[object]:
        return closures_verified(reader, [item.event for item in items])  # pyright: ignore[reportArgumentType]

    inbox.consumer(RunFinalizationClosed, prepare=isolating(verify))(apply_closure)
    inbox.consumer(FinalizationReconciliationResolutionAppliedEvent)(apply_resolution)
    return inbox


def closures_verified(reader: Reader, events: Sequence[RunFinalizationClosed]) -> list[Retry | Reject | None]:
    """Verify closures with execution. Return None for an event to accept, and otherwise its outcome.

    An event is accepted even if execution reports a conflict, because only the worker may act on one (FIN-07).
    """
    questions = list(map(_closure_question, events))
    answers = reader.call(READ_RUN_EXECUTION_FINALIZATION_FOR_BILLING, questions)
    return [_closure_outcome(event, one.answer) for event, one in zip(events, answers, strict=True)]


def _closure_question(event: RunFinalizationClosed) -> RunFinalizationQuestion:
    names = (name for name in RunFinalizationQuestion.model_fields if name != "operation_id")
    return RunFinalizationQuestion(
        **{name: getattr(event, name) for name in names}, operation_id=event.closure_operation_id
    )


def _closure_outcome(event: RunFinalizationClosed, answer: Any) -> Retry | Reject | None:  # noqa: ANN401 - a closed union
    match answer.result:
        case "found":
            fact, attempts = answer.fact, answer.attempt_set_manifest
            same = (
                fact.quad() == quad_of(event, "run_execution_finalization")
                and attempts.quad() == quad_of(event, "attempt_set_manifest")
                and attempts.attempt_count == event.attempt_count
            )
            return (
                None
                if same
                else Reject("the closure does not match the execution service's record", code=ErrorCode.DIGEST_CONFLICT)
            )
        case "conflicting":
            return None
        case _:
            return Retry("the closure is not yet visible in the execution service", code=ErrorCode.OWNER_UNREADABLE)


def apply_closure(
    _transaction: Connection[Any], event: RunFinalizationClosed, context: Deciding
) -> BillingFinalizationCoordinatorConsumerReceipt:
    """Apply the only closure event of a run (TX-22)."""
    surrounding: ClosureRound = context.surrounding
    fence = surrounding.fence(event.billing_reservation_id)
    if fence is None:
        raise Retry("the reservation is not admitted yet", code=ErrorCode.FENCE_UNBINDABLE)
    state = FenceState.of(fence)
    _require_subject(event, state)
    admitted = (state.run_admission_manifest_ref, state.run_admission_manifest_digest)
    if (event.run_admission_manifest_ref, event.run_admission_manifest_digest) != admitted:
        raise Reject("the run was admitted with a different manifest", code=ErrorCode.DIGEST_CONFLICT)
    if state.closure.state != "none":
        raise Reject("another closure event was applied to this run", code=ErrorCode.IDENTITY_CONFLICT)
    if state.state in {"reconciliation_required", "finalized"}:
        raise Retry(
            "the fence is finalized or under reconciliation but has no closure", code=ErrorCode.FENCE_UNBINDABLE
        )
    scheduled = next_generation(
        state,
        created_at=context.committed_at,
        closure=ClosureWatermarkApplied(
            closure_event_id=str(context.received.event_id),
            event_envelope_digest_algorithm_version=ALGORITHM,
            event_envelope_sha256=context.envelope_sha256,
            **quad_fields("run_execution_finalization", quad_of(event, "run_execution_finalization")),
        ),
    )
    receipt = _receipt(context, SourceExecutionClosure.of(event), _work_scheduled(scheduled))
    closure = store.Closure(
        expected_revision=state.revision,
        trigger=scheduled.trigger.canonical(),
        work=scheduled.work.canonical(),
        superseded=b"" if scheduled.superseded is None else scheduled.superseded.canonical(),
        receipt=_receipt_quad(receipt),
    )
    surrounding.close_run(event.billing_reservation_id, closure)
    return receipt


def apply_resolution(
    transaction: Connection[Any], event: FinalizationReconciliationResolutionAppliedEvent, context: Deciding
) -> BillingFinalizationCoordinatorConsumerReceipt:
    """Apply the resolution of a case (TX-23), or report that its re-evaluation is already scheduled."""
    surrounding: ClosureRound = context.surrounding
    surrounding.write()
    locked = store.lock_for_event(transaction, event.billing_reservation_id, event.resolution_operation_id)
    if locked is None or locked.resolution is None:
        raise Retry("the fence or its resolution is not readable yet", code=ErrorCode.FENCE_UNBINDABLE)
    state = FenceState.of(locked.state)
    _require_subject(event, state)
    fact = FinalizationReconciliationResolutionApplied.decode(locked.resolution)
    _require_fact(event, fact, state)
    if locked.resolution_event_id != context.received.event_id:
        raise Reject("the resolution is linked to a different event", code=ErrorCode.IDENTITY_CONFLICT)
    source = SourceFinalizationReconciliationResolution.of(event)
    if is_superseded(state, event.reconciliation_generation):
        outcome = OutcomeAlreadySuperseded(finalization_fence_revision=state.revision)
        return _receipt(context, source, outcome)
    if (state.state, state.generation) != ("reconciliation_required", event.reconciliation_generation):
        raise Retry("the resolution is not for the fence's current case", code=ErrorCode.FENCE_UNBINDABLE)
    if state.identity is None or state.identity.quad() != quad_of(event, "finalization_case_identity_reservation"):
        raise Reject("the case identity does not match", code=ErrorCode.IDENTITY_CONFLICT)
    scheduled = next_generation(
        state,
        created_at=context.committed_at,
        resolution=ResolutionWatermarkApplied(
            reconciliation_case_ref=event.reconciliation_case_ref,
            reconciliation_generation=event.reconciliation_generation,
            resolution_revision=event.resolution_revision,
            **quad_fields("finalization_reconciliation_resolution_applied", fact.quad()),
        ),
    )
    store.apply_resolution_watermark(
        transaction,
        expected_revision=state.revision,
        trigger=scheduled.trigger.canonical(),
        work=scheduled.work.canonical(),
    )
    return _receipt(context, source, _work_scheduled(scheduled))


def is_superseded(state: FenceState, generation: int) -> bool:
    """Whether the fence shows the resolution of this case generation as applied (RCP-47, FIN-12)."""
    return isinstance(state.resolution, ResolutionWatermarkApplied) and (
        state.resolution.reconciliation_generation >= generation
    )


def _require_subject(event: Any, state: FenceState) -> None:  # noqa: ANN401 - either event
    stated = event.to_json()
    if any(stated.get(name) != state.subject.get(name) for name in _SUBJECT):
        raise Reject("the event's subject does not match the fence", code=ErrorCode.IDENTITY_CONFLICT)


def _require_fact(
    event: FinalizationReconciliationResolutionAppliedEvent,
    fact: FinalizationReconciliationResolutionApplied,
    state: FenceState,
) -> None:
    """Compare the event with the fact it announces, field by field (FIN-09, RCP-44)."""
    written, stated = fact.to_json(), event.to_json()
    if event.billing_finalization_fence_id != state.fence_id or any(
        written.get(name) != value for name, value in stated.items()
    ):
        raise Reject("the event differs from its resolution", code=ErrorCode.DIGEST_CONFLICT)


def _receipt(
    context: Deciding,
    source: SourceExecutionClosure | SourceFinalizationReconciliationResolution,
    outcome: OutcomeWorkScheduled | OutcomeAlreadySuperseded,
) -> BillingFinalizationCoordinatorConsumerReceipt:
    known = BillingFinalizationCoordinatorConsumerReceipt.model_fields
    common = {name: value for name, value in context.common.items() if name in known}  # the source names the event type
    return BillingFinalizationCoordinatorConsumerReceipt.assemble(**common, source=source, outcome=outcome)


def _work_scheduled(scheduled: Scheduled) -> OutcomeWorkScheduled:
    return OutcomeWorkScheduled(
        finalization_fence_revision=scheduled.trigger.finalization_fence_revision,
        work_generation=scheduled.trigger.work_generation,
        **quad_fields("billing_finalization_trigger_snapshot", scheduled.trigger.quad()),
        **quad_fields("billing_finalization_work", scheduled.work.quad()),
    )


def _receipt_quad(receipt: BillingFinalizationCoordinatorConsumerReceipt) -> dict[str, str]:
    fields = quad_fields("billing_finalization_coordinator_consumer_receipt", receipt.quad())
    return {to_camel(name): value for name, value in fields.items()}
