"""Sends a batch to its consumer and returns one outcome per claim. No connection is held meanwhile (F81).

A call starts only if enough of the lease is left, and omits deliveries that are exhausted or whose digest differs.
After an exception or timeout no delivery has an outcome of its own, so all become suspects. A call is cancelled when
all its leases are lost, or when a shutdown's drain period ends.
"""

from __future__ import annotations

import asyncio
import hmac
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from hashlib import sha256
from typing import Final
from uuid import UUID

from seapost.dispatcher import policy
from seapost.dispatcher.batch import Batch, Cancelled
from seapost.dispatcher.context import Context
from seapost.dispatcher.definitions import Definitions, SupplyingTransport
from seapost.dispatcher.renew import Leases
from seapost.dispatcher.revisions import UnroutedRevisions
from seapost.dispatcher.runs import RunTransport, is_complete
from seapost.dispatcher.settings import DestinationSettings
from seapost.dispatcher.sizing import mark_stragglers
from seapost.model.causes import NO_RESULTS, SENT, STALLED
from seapost.model.delivery import Claim
from seapost.model.outcome import ErrorCode, NonRetryable, Outcome, Retryable
from seapost.telemetry.catalog import LogEvent
from seapost.telemetry.logging import get_logger, new_reference
from seapost.transport.causes import is_exhaustion
from seapost.transport.progress import OnProgress, deliver_with_progress
from seapost.transport.protocol import Transport

CANCEL_SECONDS_MAX: Final = 1.0

_LOG: Final = get_logger("seapost.dispatcher")


@dataclass(frozen=True, slots=True)
class Delivered:
    """The result of a batch.

    Attributes:
        outcomes: one for each claim to settle.
        succeeded: whether the call succeeded as a whole; None if it was not made or was cancelled.
        lone_retry: whether the call carried one delivery only, and not for the first time.
        answers, seconds: what the transport returned, without skipped events, and how long it took; empty if
            `succeeded` is None.
    """

    outcomes: list[tuple[Claim, Outcome]]
    succeeded: bool | None = None
    lone_retry: bool = False
    answers: Sequence[Outcome] = ()
    seconds: float = 0.0


class Deliverer:
    """Calls one destination's transport."""

    def __init__(
        self,
        context: Context,
        settings: DestinationSettings,
        transport: Transport,
        leases: Leases,
        keeps_order: Callable[[Claim], bool] | None = None,
    ) -> None:
        self._context = context
        self._settings = settings
        in_order = RunTransport(context, transport, keeps_order or (lambda _: False))
        with_definitions = SupplyingTransport(context, in_order, Definitions(context))
        self._transport = SupplyingTransport(context, with_definitions, UnroutedRevisions(context))
        self._leases = leases
        self._left_behind: set[asyncio.Future[Sequence[Outcome]]] = set()

    async def run_once(self, batch: Batch, on_progress: OnProgress | None = None) -> Delivered:
        """Check the claims and make the call."""
        if self._context.stopping.requested.is_set() or not batch.may_call(self._context.clock()):
            # Release the batch. If another dispatcher already holds it, the fencing token rejects the release (F14).
            return Delivered([(claim, policy.RELEASED) for claim in batch.claims])
        outcomes: list[tuple[Claim, Outcome]] = []
        callable_claims: list[Claim] = []
        cut_runs: set[UUID] = set()
        for claim in batch.claims:
            refusal = policy.SKIPPED if cut_runs and claim.run in cut_runs else self._refuse(claim)
            if refusal is None:
                callable_claims.append(claim)
            else:
                outcomes.append((claim, refusal if claim.run is None else policy.SKIPPED))
                cut_runs.add(claim.run or claim.fence.event_id)
        if not callable_claims:
            return Delivered(outcomes)
        started_at = self._context.clock()
        answers = await self._call(batch, callable_claims, on_progress)
        seconds = self._context.clock() - started_at
        if batch.cancelled is Cancelled.LEASE_LOST:
            return Delivered(outcomes)
        marked = mark_stragglers(self._settings, callable_claims, answers, seconds)
        outcomes.extend(zip(callable_claims, marked, strict=True))
        if batch.cancelled is Cancelled.STOPPED:
            return Delivered(outcomes)
        answers = [answer for answer in answers if answer is not policy.SKIPPED]
        lone_retry = len(callable_claims) == 1 and callable_claims[0].attempt_number > 1
        return Delivered(outcomes, not all(map(policy.is_consumer_failure, answers)), lone_retry, answers, seconds)

    def _refuse(self, claim: Claim) -> NonRetryable | None:
        """The outcome of a delivery that must not be sent, or None."""
        if policy.exhausted(self._settings, claim):
            return NonRetryable(ErrorCode.POLICY_MAX_ATTEMPTS)
        if not hmac.compare_digest(sha256(claim.envelope).digest(), claim.event_digest):
            return NonRetryable(ErrorCode.ENVELOPE_INVARIANT_BROKEN)
        return None

    async def _call(self, batch: Batch, claims: list[Claim], on_progress: OnProgress | None) -> Sequence[Outcome]:
        """One call, with the leases renewed while it runs."""
        started_at = self._context.clock()
        call = asyncio.ensure_future(
            deliver_with_progress(self._transport, claims, self._settings.timeout_seconds, on_progress)
        )
        cancelling = asyncio.ensure_future(batch.cancelling.wait())
        batch.call = call
        try:
            with self._leases.running(batch, self._settings):
                await asyncio.wait(
                    {call, cancelling},
                    timeout=self._settings.call_seconds_max,
                    return_when=asyncio.FIRST_COMPLETED,
                )
                if not call.done():
                    call.cancel()
                    await asyncio.wait({call}, timeout=CANCEL_SECONDS_MAX)
        finally:
            cancelling.cancel()
            self._leave(call)
            self._context.metrics.delivery_seconds(self._settings.name, self._context.clock() - started_at)
        return self._read(batch, call, claims)

    def _leave(self, call: asyncio.Future[Sequence[Outcome]]) -> None:
        """Cancel the call without waiting for it, because a transport may ignore cancellation."""
        if not call.done():
            call.cancel()
            self._left_behind.add(call)
            call.add_done_callback(self._forget)

    def _forget(self, call: asyncio.Future[Sequence[Outcome]]) -> None:
        self._left_behind.discard(call)
        if not call.cancelled():
            call.exception()

    def _read(self, batch: Batch, call: asyncio.Future[Sequence[Outcome]], claims: list[Claim]) -> Sequence[Outcome]:
        """The outcomes of a finished call, with invalid results replaced by retries."""
        if not call.done() or call.cancelled():
            if batch.cancelled is Cancelled.STOPPED:
                self._context.stopping.abandoned += len(claims) - len(batch.settled)
            if batch.cancelled is not None:
                return [policy.ABANDONED] * len(claims)
            return self._unanswered(claims, ErrorCode.TIMEOUT, None)
        error = call.exception()
        if error is not None:
            return self._unanswered(claims, ErrorCode.DEPENDENCY_UNAVAILABLE, error)
        answers = call.result()
        return answers if is_complete(answers, claims) else self._unanswered(claims, ErrorCode.ACK_INVALID, None)

    def _unanswered(self, claims: list[Claim], code: ErrorCode, error: BaseException | None) -> list[Outcome]:
        """Retries for a call that returned no outcomes, all with the reference of one log record."""
        is_network = isinstance(error, OSError) and not is_exhaustion(error)
        reference = new_reference(NO_RESULTS if is_network else "" if code is ErrorCode.ACK_INVALID else STALLED + SENT)
        _LOG.warning(
            LogEvent.TRANSPORT_FAILED,
            destination=self._settings.name,
            code=str(code),
            reference=reference,
            deliveries=len(claims),
            exc_info=error,
        )
        return [Retryable(code, reference, answered=False)] * len(claims)
