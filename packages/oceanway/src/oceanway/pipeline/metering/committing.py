"""Turns the outcomes of work items into documents and passes them to the SQL functions (TX-18 to TX-21)."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from oceanway.pipeline.metering import store
from oceanway.pipeline.metering.blocking import block
from oceanway.pipeline.metering.documents import Document, Sealed, named
from oceanway.pipeline.metering.lanes import COST, ELIGIBILITY, NO_WORK, finish, work_fields
from oceanway.pipeline.metering.outcomes import (
    Applied,
    LocalConflict,
    Outcome,
    OwnerConflicting,
    Processed,
    Task,
    Waiting,
)
from oceanway.pipeline.metering.store import Ended
from seapost.internal import encode

if TYPE_CHECKING:
    from psycopg import Connection

    from oceanway.pipeline.works.loop import Backoff

_WAITING_STATES = {
    "execution_eligibility": "waiting_for_execution",
    "gateway_usage": "waiting_for_gateway_usage",
}


def commit(connection: Connection[Any], pairs: Sequence[tuple[Task, Outcome]], *, now: str, backoff: Backoff) -> None:
    """Write the outcomes in the caller's transaction.

    Raises:
        Stale: one of the leases was lost.
        OwnerConflict: an identity is already stored with other content; the detail names the stage.
    """
    ended = [
        _waited(task, outcome, now) if isinstance(outcome, Waiting) else _applied(task, outcome, now)
        for task, outcome in pairs
        if isinstance(outcome, Waiting | Applied)
    ]
    if ended:
        store.end(connection, ended)
    for task, outcome in pairs:
        match outcome:
            case Waiting() | Applied():
                pass
            case Processed():
                _process(connection, task, outcome, now)
            case OwnerConflicting() | LocalConflict():
                made = block(task, outcome, now)
                store.block(
                    connection,
                    token=task.token,
                    evidence=None if made.evidence is None else made.evidence.data,
                    blocked=made.blocked.data,
                    state=encode(made.state),
                    backoff=backoff,
                )


def _waited(task: Task, outcome: Waiting, now: str) -> Ended:
    body = {"kind": ELIGIBILITY, "state": "waiting_for_counterpart", "waitingFor": outcome.waiting_for}
    ended = finish(task.work, task.attempt_number, task.token, body, now)
    state = {
        "state": _WAITING_STATES[outcome.waiting_for],
        "activeWork": NO_WORK,
        "lastFinishedWork": {"state": "available", **_finished(task, ended)},
    }
    return Ended(task.token, ended.data, encode(state))


def _applied(task: Task, outcome: Applied, now: str) -> Ended:
    listed = {"settlementInputSnapshotCount": len(outcome.items), "settlementInputSnapshots": outcome.items}
    body = {"kind": ELIGIBILITY, "state": "applied", **listed}
    ended = finish(task.work, task.attempt_number, task.token, body, now)
    finished = _finished(task, ended)
    generation = finished.pop("workGeneration")
    state = {
        "state": "applied",
        "activeWork": NO_WORK,
        "appliedWorkGeneration": generation,
        **finished,
        **listed,
    }
    return Ended(
        task.token,
        ended.data,
        encode(state),
        decision=outcome.decision.data,
        receipts=outcome.receipts,
        meter_events=[one.data for one in outcome.meter_events],
        snapshots=[one.data for one in outcome.snapshots],
        envelopes=outcome.envelopes,
    )


def _process(connection: Connection[Any], task: Task, outcome: Processed, now: str) -> None:
    processing = outcome.processing.document
    anchor = named("providerCostAvailabilityProcessing", outcome.processing.quad)
    ended = finish(
        task.work,
        task.attempt_number,
        task.token,
        {"kind": COST, "state": "availability_processed", **anchor},
        now,
    )
    result = processing["outcome"]["state"]
    state: Document = {
        "state": "availability_processed" if result == "available_applied" else result,
        "processingOutcome": result,
        "activeWork": NO_WORK,
        **_finished(task, ended),
        **anchor,
    }
    if result == "reconciliation_required":
        state["availabilityState"] = "conflicting"
        state["stateReasonCode"] = processing["outcome"]["stateReasonCode"]
    store.process(
        connection,
        token=task.token,
        processing=outcome.processing.data,
        fact=None if outcome.fact is None else outcome.fact.data,
        receipts=outcome.receipts,
        finish=ended.data,
        state=encode(state),
    )


def _finished(task: Task, ended: Sealed) -> Document:
    return {**work_fields(task.work), **named("meteringInputWorkAttemptFinished", ended.quad)}
