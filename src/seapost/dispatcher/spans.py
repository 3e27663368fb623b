"""The `claim`, `deliver` and `settle` spans: one trace per batch, linked to the producer of each event.

These are OpenTelemetry spans. The destination's loop (`loop.py`) awaits each of its three steps through the function of
that name. `claim` leaves its span's ID in the batch as `traceparent`, which makes it the parent of the other two;
without tracing that is None, and they only await. Each event's stored JSON (`envelope`) has the ID of the span in which
it was appended, and the links point there.
"""

from __future__ import annotations

import time
from collections.abc import Awaitable, Sequence
from contextlib import AbstractContextManager
from typing import TYPE_CHECKING

from seapost.contracts.envelope_head import head_of
from seapost.model.causes import has_failed
from seapost.model.outcome import Acknowledged, ErrorCode
from seapost.telemetry import tracing
from seapost.telemetry.tracing import Operation

if TYPE_CHECKING:
    from opentelemetry.trace import Span

    from seapost.dispatcher.batch import ClaimedBatch
    from seapost.dispatcher.request import ConsumerRequest, Outcomes
    from seapost.dispatcher.write import Settled
    from seapost.model.delivery import Claim


async def claim(destination: str, claiming: Awaitable[ClaimedBatch | None]) -> ClaimedBatch | None:
    """Await a claim. Its span is recorded afterwards, so that idle polling produces none."""
    if not tracing.is_recording():
        return await claiming
    started = time.time_ns()
    try:
        batch = await claiming
    except Exception:
        with tracing.span(Operation.CLAIM, destination, {}, start_time=started):
            raise
    if batch is not None:
        with _span(Operation.CLAIM, batch.claims, None, started):
            batch.traceparent = tracing.current_traceparent()
    return batch


async def deliver(request: ConsumerRequest, delivering: Awaitable[Outcomes]) -> Outcomes:
    """Await a request to the consumer. The span fails if any delivery does."""
    if request.batch.traceparent is None:
        return await delivering
    with _span(Operation.DELIVER, request.claims, request.batch.traceparent) as span:
        rest = await delivering
        failures = [
            outcome.code
            for _, outcome in request.outcomes
            if not isinstance(outcome, Acknowledged) and has_failed(outcome.code, outcome.reference, outcome.failure)
        ]
        failures += [ErrorCode.LEASE_EXPIRED] * (len(request.claims) - len(request.outcomes))
        if failures:
            span.set_attribute("seapost.deliveries.failed", len(failures))
            tracing.fail(span, str(failures[0]))
        return rest


async def settle(batch: ClaimedBatch, settling: Awaitable[Settled]) -> Settled:
    """Await the recording of outcomes. The span fails if one of them was rejected or could not be written."""
    if batch.traceparent is None:
        return await settling
    with _span(Operation.SETTLE, batch.claims, batch.traceparent) as span:
        settled = await settling
        span.set_attribute("seapost.deliveries.acknowledged", settled.acknowledged)
        span.set_attribute("seapost.deliveries.retried", settled.retried)
        span.set_attribute("seapost.deliveries.quarantined", settled.quarantined)
        if settled.abandoned:
            tracing.fail(span, "settle_failed")
        elif settled.stale:
            tracing.fail(span, ErrorCode.LEASE_EXPIRED.value)
        return settled


def _span(
    operation: Operation, claims: Sequence[Claim], parent: str | None, start_time: int | None = None
) -> AbstractContextManager[Span]:
    heads = (head_of(one.envelope) for one in claims)
    return tracing.span(
        operation,
        claims[0].destination,
        {tracing.MESSAGE_COUNT: len(claims)},
        parent=parent,
        links=((head.traceparent, head.event_id) for head in heads),
        start_time=start_time,
    )
