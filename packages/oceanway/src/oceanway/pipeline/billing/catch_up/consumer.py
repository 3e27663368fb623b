"""The consumer of settlement inputs: advances a dimension's watermark and schedules a work item (section 12.1).

One billing transaction locks the finalization fence, the reservation's watermarks and the dimension's catch-up fence.
Workers and commands use the same order. The finalization state therefore cannot change during the decision:

| Finalization | Written | Receipt |
|---|---|---|
| not finalized | watermark; the next finalization generation's trigger and work item | `finalization_work_scheduled` |
| in a case | watermark | `held_for_resolution` |
| finalized | watermark; the reopened catch-up fence and its next work item | `settlement_catch_up_scheduled` |
| not bound yet | watermark | none: retried as `fence_unbindable` (CAT-07) |

The receipt proves only that the event was accepted. It validates no input and posts no money (RCP-56, CAT-17).
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any, Final, cast

from psycopg import Connection

from oceanway.contracts.events.metering import SettlementInputCurrentChanged
from oceanway.contracts.identity import quad_fields
from oceanway.contracts.quints import SettlementInputQuint, SettlementInputSnapshotItem
from oceanway.contracts.receipts.catch_up import (
    BillingSettlementCatchUpConsumerReceipt,
    DurabilityFinalizationWorkScheduled,
    DurabilityHeldForResolution,
    DurabilitySettlementCatchUpScheduled,
    OutcomeAlreadyObserved,
    OutcomeWatermarkAdvanced,
)
from oceanway.contracts.receipts.registry import RECEIPTS
from oceanway.pipeline.billing.catch_up.documents import (
    DIMENSION_FIELDS,
    SUBJECT,
    optional,
    reopening_work,
    started,
    superseded_finish,
)
from oceanway.pipeline.billing.catch_up.input_round import InputRound
from oceanway.pipeline.billing.catch_up.watermark import (
    QUINT,
    Advanced,
    AlreadyObserved,
    Conflict,
    Unbound,
    decide,
    examine,
)
from oceanway.pipeline.billing.finalization.schedule import next_generation
from oceanway.pipeline.billing.store_settlement import Advance
from seapost import Arrived, Deciding, DecidingInbox
from seapost.errors import Reject, Retry
from seapost.model import ErrorCode

if TYPE_CHECKING:
    from oceanway.pipeline.reads.client import Reader

CONSUMER: Final = "billing_settlement_catch_up_consumer"
DESTINATION: Final = "billing_settlement_catch_up"

Durability = DurabilityFinalizationWorkScheduled | DurabilitySettlementCatchUpScheduled | DurabilityHeldForResolution


class CatchUpInbox(DecidingInbox):
    """Takes the locks for all events of a transaction first, each kind in a fixed order (AMB-28)."""

    def order(self, item: Arrived, /) -> tuple[object, ...]:
        """Sort by reservation and dimension, which is the lock order, and then by version."""
        event = cast("SettlementInputCurrentChanged", item.event)
        return (event.billing_reservation_id, event.dimension_id, event.settlement_input_state_version)

    def begin(self, transaction: Connection[Any], items: Sequence[Arrived], /) -> InputRound:
        """See `DecidingInbox`."""
        return InputRound(transaction, items)


def build_catch_up_inbox(reader: Reader) -> DecidingInbox:
    """Return the inbox with its handler. It needs only the event and billing's data, so it reads no other owner."""
    _ = reader
    inbox = build_receipt_inbox()
    inbox.consumer(SettlementInputCurrentChanged)(accept)
    return inbox


def build_receipt_inbox() -> CatchUpInbox:
    """Return the inbox without its handler, which is enough to read its receipts."""
    return CatchUpInbox(
        CONSUMER,
        destination=DESTINATION,
        receipt=BillingSettlementCatchUpConsumerReceipt,
        moment="committed_at",
        receipts=RECEIPTS,
    )


def accept(
    _transaction: Connection[Any], event: SettlementInputCurrentChanged, context: Deciding
) -> BillingSettlementCatchUpConsumerReceipt | Retry:
    """Handle one settlement input in the caller's transaction.

    Returns:
        The receipt, or `Retry` if the reservation is not bound yet. The watermark is committed in both cases.

    Raises:
        Reject: the event is inconsistent, or conflicts with an accepted one (CAT-10).
    """
    broken = examine(event, context.received)
    if broken is not None:
        raise Reject(broken.reason, code=broken.code)
    surrounding: InputRound = context.surrounding
    locked = surrounding.locked(event)
    decision = decide(event, fence=locked.fence, watermark=locked.watermark)
    match decision:
        case Conflict():
            raise Reject(decision.reason, code=decision.code)
        case AlreadyObserved():
            outcome = OutcomeAlreadyObserved(
                inbox_revision=decision.inbox_revision, highest_observed_settlement_input=decision.highest
            )
            return _receipt(event, context, outcome)
        case Unbound():
            if decision.is_newer:
                surrounding.advance(event, Advance(event.to_json(), decision.expected_inbox_revision, "unbound"))
            return Retry("The reservation is not bound yet", code=ErrorCode.FENCE_UNBINDABLE)
        case Advanced():
            durability = _advance(event, decision, surrounding, context.committed_at)
            outcome = OutcomeWatermarkAdvanced(inbox_revision=decision.inbox_revision, durability=durability)
            return _receipt(event, context, outcome)


def _advance(event: SettlementInputCurrentChanged, decision: Advanced, surrounding: InputRound, now: str) -> Durability:
    """Record the event's changes, and return the durability field of its receipt."""
    match decision.mode:
        case "held":
            return _hold(event, decision, surrounding)
        case "finalization":
            return _finalization(event, decision, surrounding, now)
        case "catch_up":
            return _catch_up(event, decision, surrounding, now)


def _hold(event: SettlementInputCurrentChanged, decision: Advanced, surrounding: InputRound) -> Durability:
    """Advance only the watermark while a case is open; the resolution picks it up (CAT-04)."""
    fence = surrounding.fence(event)
    assert fence.case_ref is not None  # noqa: S101 - set in mode `held`
    surrounding.advance(event, Advance(event.to_json(), decision.expected_inbox_revision, "held"))
    return DurabilityHeldForResolution(
        finalization_fence_revision=fence.revision,
        reconciliation_case_ref=fence.case_ref,
        reconciliation_generation=fence.generation,
        expected_resolution_revision=1,
    )


def _finalization(
    event: SettlementInputCurrentChanged, decision: Advanced, surrounding: InputRound, now: str
) -> Durability:
    """Schedule the next finalization generation, which includes this input (CAT-03, AMB-46)."""
    state = surrounding.fence(event).with_settlement(_item(event))
    made = next_generation(state, created_at=now)
    change = Advance(
        event.to_json(),
        decision.expected_inbox_revision,
        "finalization",
        expected_revision=state.revision,
        trigger=made.trigger.canonical(),
        work=made.work.canonical(),
        superseded=b"" if made.superseded is None else made.superseded.canonical(),
    )
    surrounding.advance(event, change, state.after(made))
    return DurabilityFinalizationWorkScheduled(
        finalization_fence_revision=made.trigger.finalization_fence_revision,
        work_generation=made.work.work_generation,
        **quad_fields("billing_finalization_trigger_snapshot", made.trigger.quad()),
        **quad_fields("billing_finalization_work", made.work.quad()),
    )


def _catch_up(
    event: SettlementInputCurrentChanged, decision: Advanced, surrounding: InputRound, now: str
) -> Durability:
    """Reopen or create the dimension's catch-up fence for this input (CAT-05, CAT-08)."""
    before = surrounding.locked(event).catch_up
    assert before is not None  # noqa: S101 - the lock call returns it for every finalized reservation
    generation: int = before["latestWorkGeneration"] + 1
    work = reopening_work(
        {name: getattr(event, name) for name in (*SUBJECT.values(), *DIMENSION_FIELDS.values())},
        generation=generation,
        evaluated=optional(before["lastEvaluatedInput"]),
        target=_quint(event),
        revision=before["stateRevision"],
        created_at=now,
    )
    attempt = started(before["startedWork"])
    change = Advance(
        event.to_json(),
        decision.expected_inbox_revision,
        "catch_up",
        expected_revision=before["fenceRevision"],
        work=work.canonical(),
        superseded=b"" if attempt is None else superseded_finish(attempt, generation, now).canonical(),
    )
    surrounding.advance(event, change)
    return DurabilitySettlementCatchUpScheduled(
        settlement_catch_up_fence_revision=max(before["fenceRevision"], 1) + 1,
        work_generation=generation,
        billing_catch_up_validation_operation_id=work.billing_catch_up_validation_operation_id,
        **quad_fields("billing_settlement_catch_up_work", work.quad()),
    )


def _receipt(
    event: SettlementInputCurrentChanged, context: Deciding, outcome: OutcomeWatermarkAdvanced | OutcomeAlreadyObserved
) -> BillingSettlementCatchUpConsumerReceipt:
    return BillingSettlementCatchUpConsumerReceipt.assemble(
        **context.common,
        **{name: getattr(event, name) for name in (*SUBJECT.values(), *DIMENSION_FIELDS.values())},
        settlement_economic_identity=event.settlement_economic_identity,
        event_settlement_input=_quint(event),
        outcome=outcome,
    )


def _quint(event: SettlementInputCurrentChanged) -> SettlementInputQuint:
    return SettlementInputQuint(**{name: getattr(event, name) for name in QUINT.values()})


def _item(event: SettlementInputCurrentChanged) -> SettlementInputSnapshotItem:
    return SettlementInputSnapshotItem(
        run_step_id=event.run_step_id,
        execution_attempt_id=event.execution_attempt_id,
        charge_dimension_key=event.charge_dimension_key,
        ref=event.settlement_input_snapshot_ref,
        schema_version=event.settlement_input_snapshot_schema_version,
        digest_algorithm_version=event.settlement_input_snapshot_digest_algorithm_version,
        digest=event.settlement_input_snapshot_digest,
        state_version=event.settlement_input_state_version,
    )
