"""One request: sends a batch to its consumer, and finds one outcome for each claim.

The destination's loop (`loop.py`) makes a `ConsumerRequest` for each batch. A request starts only if enough of the
lease is left. It leaves out deliveries that have used up their attempts, or whose stored JSON (`envelope`) does not
match its digest. It keeps no database connection while it waits for the consumer (F81).

Most requests send once. A request has further *rounds* if the consumer asks for more information (`supplies.py`), or if
it carries a *run*: several events about one entity, each of which is sent only after the one before has succeeded
(`runs.py`). A *serial queue* (`is_serial`) is stricter: its consumer, a projection, applies all events one at a time.
In both, an event behind one that did not finish is `SKIPPED`, and returns to the queue untried.

A quick request returns all outcomes at its end. During a slow one the consumer sends progress reports, and from the
first report on, outcomes are stored as they arrive (DLV-21). For example, of ten jobs, nine end at once and one takes a
minute. The nine are acknowledged at the first report. When the request's 30 s are over, the tenth gets a retry that
says "still running" (`Want.TIME`), and the loop *repeats* the request for it, within the same attempt.

After an exception or a timeout, no delivery has an outcome of its own, so all get the same retry, flagged as
unanswered. Any of them may have crashed the consumer, so `claim.py` then retries them in smaller batches. A request is
cancelled when all its leases are lost, or when a shutdown has waited `drain_seconds` for it.
"""

import asyncio
import hmac
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import replace
from hashlib import sha256
from typing import Final
from uuid import UUID

from seapost.dispatcher import policy, runs
from seapost.dispatcher.batch import CancelReason, ClaimedBatch
from seapost.dispatcher.context import Context
from seapost.dispatcher.link import TransportLink
from seapost.dispatcher.runs import want_of
from seapost.dispatcher.supplies import SUPPLIES, with_unrouted
from seapost.model.causes import SKIPPED, cause_of, found_no_slot, is_skipped
from seapost.model.delivery import Claim
from seapost.model.failure import Blame, Failure, Want
from seapost.model.outcome import ErrorCode, NonRetryable, Outcome, Retryable
from seapost.model.reference_labels import NO_RESULTS, SENT, STALLED
from seapost.telemetry.log_events import LogEvent
from seapost.telemetry.logging import get_logger, new_reference
from seapost.transport.base import InvalidAnswers
from seapost.transport.causes import is_exhaustion
from seapost.transport.deadline import RUN_SECONDS_MAX, LoopTimer
from seapost.transport.progress import Progress

CANCEL_SECONDS_MAX: Final = 1.0
TIME_LEFT_MIN: Final = 0.25
"""With a smaller share of the timeout left, a consumer that asks for something waits for the next attempt."""

_LOG: Final = get_logger("seapost.dispatcher")

Outcomes = list[tuple[Claim, Outcome]]


class ConsumerRequest:
    """Delivers the claims that a batch still holds.

    Args:
        store: stores outcomes while the request runs, and raises nothing. Without it, the request asks for no reports.
        on_report: gets the events that a report shows as started, and those that have no outcome of their own.
        is_repeat: the previous request has answered that the functions of these claims still run.

    Attributes:
        outcomes: after `run`, one for each claim whose lease is not lost.
        answers: those of the claims that were sent; empty if the request was not made or was cancelled.
    """

    def __init__(
        self,
        context: Context,
        link: TransportLink,
        batch: ClaimedBatch,
        store: Callable[[Outcomes], Awaitable[None]] | None = None,
        on_report: Callable[[Sequence[UUID], Sequence[UUID]], None] = lambda _started, _unanswered: None,
        *,
        is_repeat: bool = False,
    ) -> None:
        self._context, self._link, self._settings, self.batch = context, link, link.settings, batch
        self._store, self._on_report, self.is_repeat = store, on_report, is_repeat
        self.claims, self.started_at, self.seconds = batch.held(), context.clock(), 0.0
        self.outcomes: Outcomes = []
        self.answers: Outcomes = []
        # An answer arrives in `_round_answers`, and enters `_known` once the earlier events of its run have theirs.
        # A progress report copies it to `_ready`, to be stored at once. At the end, `outcomes` is made from `_known`.
        self._known: dict[UUID, Outcome] = {}  # each event's outcome, unless a later round replaces it
        self._round: Sequence[Claim] = ()
        self._round_answers: dict[UUID, Outcome] = {}
        self._ready: Outcomes = []
        self._is_slow = self._is_over = False

    async def run(self) -> Outcomes:
        """Make the request, and return the outcomes that were not passed to `store`."""
        batch, is_stopping = self.batch, self._context.stopping.requested.is_set()
        if not self.is_repeat and (is_stopping or not batch.may_send(self.started_at)):
            # Release the batch. If another dispatcher has leased it meanwhile, the database ignores this (F14).
            self.outcomes = [(claim, policy.RELEASED) for claim in self.claims]
        elif claims := self._sendable():
            task = await self._watch(claims)
            if batch.cancelled is not CancelReason.LEASE_LOST:
                pairs = list(zip(claims, self._read(task, claims), strict=True))
                self.outcomes += pairs
                if batch.cancelled is not CancelReason.STOPPED:
                    self.answers = [pair for pair in pairs if not is_skipped(pair[1])]
        settled = batch.settled
        return self._ready + [pair for pair in self.outcomes if not (settled and pair[0].fence.event_id in settled)]

    def _sendable(self) -> list[Claim]:
        """Return the claims to send, and give the others their outcomes.

        If one event of a run or serial queue must not be sent, the later ones are skipped, which keeps their order.
        """
        claims: list[Claim] = []
        cut_runs: set[UUID] = set()
        for claim in self.claims:
            event_id = claim.fence.event_id
            is_cut = cut_runs and (claim.run in cut_runs or claim.member.is_serial)
            refusal = SKIPPED if is_cut else self._refuse(claim)
            if claim.run is not None:
                self._known[event_id] = SKIPPED
            if refusal is None:
                claims.append(claim)
            else:
                self.outcomes.append((claim, self._known.setdefault(event_id, refusal)))
                cut_runs.add(claim.run or event_id)
        return claims

    def _refuse(self, claim: Claim) -> NonRetryable | None:
        # A claim with `start` has a single attempt, which is counted before its function starts (`starts.py`). It may
        # have succeeded nonetheless, so it is sent: the inbox then only looks for its receipt.
        if claim.start is None and policy.exhausted(self._settings, claim):
            return NonRetryable(ErrorCode.POLICY_MAX_ATTEMPTS)
        if not hmac.compare_digest(sha256(claim.envelope).digest(), claim.event_digest):
            return NonRetryable(ErrorCode.ENVELOPE_INVARIANT_BROKEN)
        return None

    async def _watch(self, claims: list[Claim]) -> asyncio.Task[None]:
        """Send in a task of its own, because a transport may ignore cancellation, and store outcomes meanwhile."""
        batch = self.batch
        batch.request = task = asyncio.create_task(self._send(claims))
        self._link.requests.add(task)
        task.add_done_callback(self._ended)
        timer = LoopTimer(self._settings.request_seconds_max, lambda: batch.cancel(CancelReason.TIMED_OUT))
        try:
            while not (task.done() or batch.cancelled):
                if self._ready and self._store is not None:
                    outcomes, self._ready = self._ready, []
                    await self._store(outcomes)
                else:
                    batch.changed.clear()
                    await batch.changed.wait()
            if not task.done():
                await asyncio.wait([task], timeout=CANCEL_SECONDS_MAX)
        finally:
            timer.cancel()
            task.cancel()
            self._is_over, self.seconds = True, self._context.clock() - self.started_at
            self._context.metrics.delivery_seconds(self._settings.name, self.seconds)
        return task

    def _ended(self, task: asyncio.Task[None]) -> None:
        self._link.requests.discard(task)
        self.batch.changed.set()
        if not task.cancelled():
            task.exception()

    async def _send(self, claims: list[Claim]) -> None:
        """Send rounds until every run has ended, the request turns slow or the consumer is in trouble."""
        if claims[0].member.is_serial:
            # Tell the projection which earlier events it will never get, so that it does not wait for them. If that
            # list is too long for one request, fewer claims come back.
            given, claims = claims, await with_unrouted(self._context, claims)
            self._known.update((one.fence.event_id, SKIPPED) for one in given[len(claims) :])
        timeout, rest = self._settings.timeout_seconds, claims
        while rest:
            sent, rest = runs.next_round(rest, self._link.transport.keeps_order)
            await self._send_round(sent)
            is_quick = rest and not self._is_slow and self._may_go_on(min(RUN_SECONDS_MAX, timeout / 4))
            if not is_quick or any(map(_is_general, self._round_answers.values())):
                break
            rest = runs.continuing(sent, rest, self._known, self._context.receipts)
        if any(isinstance(one, Retryable) for one in self._known.values()):
            await self._supply(claims)

    async def _supply(self, claims: list[Claim]) -> None:
        """If the consumer has asked for more information about some claims, send those again with it."""
        timeout = self._settings.timeout_seconds
        for want, supply in SUPPLIES.items():
            answered = ((claim, self._known[claim.fence.event_id]) for claim in claims)
            asking = [(claim, one) for claim, one in answered if isinstance(one, Retryable) and want_of(one) is want]
            try:
                again = await supply(self._context, asking) if asking else []
            except Exception as error:  # noqa: BLE001 - the other outcomes of the request must still be stored
                _LOG.warning(LogEvent.DEFINITION_UNREADABLE, destination=self._settings.name, exc_info=error)
                continue
            again = [claim for claim in again if claim.fence.event_id not in self.batch.settled]
            if again and self._may_go_on((1 - TIME_LEFT_MIN) * timeout):
                await self._send_round(again, is_supplied=True)

    def _may_go_on(self, seconds_max: float) -> bool:
        self.seconds = self._context.clock() - self.started_at
        return self.seconds < seconds_max and not (self.batch.cancelled or self._context.stopping.requested.is_set())

    async def _send_round(self, claims: list[Claim], *, is_supplied: bool = False) -> None:
        self._round, self._round_answers = claims, {}
        for claim in claims if self._known else ():
            self._known.pop(claim.fence.event_id, None)
        if is_supplied:  # the other outcomes do not wait, because these events may be slow
            self._report(Progress({}, ()))
        # A consumer checks whether another process is running an event only from the second attempt on. A repeat may
        # reach another process, so it poses as a later attempt.
        if self.is_repeat:
            claims = [replace(claim, attempt_number=claim.attempt_number + 1) for claim in claims]
        seconds = self._settings.timeout_seconds - self.seconds
        answers = await self._link.send(claims, seconds, self._report if self._store else None)
        self._finished({claim.fence.event_id: answer for claim, answer in zip(claims, answers, strict=True)})

    def _finished(self, answers: Mapping[UUID, Outcome]) -> None:
        """Record answers to the present round, which come from a progress report or from the round's end."""
        self._round_answers.update(answers)
        observer = self._link.on_outcome
        for claim, outcome in runs.in_order(self._round, self._round_answers):
            event_id = claim.fence.event_id
            if observer is not None and event_id not in self._known and _was_tried(outcome):
                try:
                    observer(claim, outcome)
                except Exception as error:  # noqa: BLE001 - an observer changes no outcome
                    _LOG.error(LogEvent.CALLBACK_FAILED, destination=claim.destination, exc_info=error)
            self._known[event_id] = self._adjusted(outcome) if isinstance(outcome, Retryable) else outcome

    def _adjusted(self, retry: Retryable) -> Retryable:
        """Correct a retry by what only the dispatcher knows.

        If this request is a repeat, the function had already started. Unless the answer is the function's own, it may
        therefore have taken effect. An answer that only asks for more information uses no attempt.
        """
        failure = retry.failure
        if self.is_repeat and _has_gone(retry):
            failure = replace(failure, blame=Blame.CONSUMER)
            retry = replace(retry, code=ErrorCode.WORKER_STOPPED, reference=NO_RESULTS)
        if self.is_repeat and failure.blame is not Blame.EVENT:
            retry = replace(retry, failure=replace(failure, may_have_applied=True))
        return replace(retry, counted=False) if failure.wants in SUPPLIES else retry

    def _report(self, progress: Progress) -> None:
        """Take a progress report, and queue the known outcomes for storing.

        These include `SKIPPED` for the unsent events of runs, which so return to the queue.

        A failure of the whole consumer or of the network is stored only when the request ends. Until then the request
        counts against the limit of concurrent ones (`slots.py`), so that a consumer in trouble gets no more.
        """
        if self._is_over or self._store is None:
            return
        self._is_slow, unanswered, settled = True, list[UUID](), self.batch.settled
        self._finished(progress.finished)
        for claim in self.batch.held():
            outcome = self._known.get(event_id := claim.fence.event_id)
            if outcome is None or _is_general(outcome):
                if claim.run is None:
                    unanswered.append(event_id)
            elif want_of(outcome) is not Want.TIME:
                settled.add(event_id)
                self._ready.append((claim, outcome))
        self.batch.changed.set()
        self._on_report(progress.started, unanswered)

    def _read(self, task: asyncio.Task[None], claims: list[Claim]) -> list[Outcome]:
        """The outcomes of the claims that were to be sent. If the request returned none, all share one log record."""
        error = None if not task.done() or task.cancelled() else task.exception()
        if task.done() and not task.cancelled() and error is None:
            return [self._known[claim.fence.event_id] for claim in claims]
        if error is None and self.batch.cancelled is CancelReason.STOPPED:
            self._context.stopping.abandoned += sum(one.fence.event_id not in self.batch.settled for one in claims)
            return [policy.ABANDONED] * len(claims)
        code = ErrorCode.TIMEOUT if error is None else ErrorCode.DEPENDENCY_UNAVAILABLE
        # A failed attempt stores a reference to its log record, such as `stalled-sent-3fa9…`. The label before the ID
        # names the cause; this one says that this process failed, perhaps after sending.
        label, blame = STALLED + SENT, Blame.DISPATCHER
        if isinstance(error, InvalidAnswers):
            code, label, blame, error = ErrorCode.ACK_INVALID, "", Blame.CONSUMER, None
        elif isinstance(error, OSError) and not is_exhaustion(error):
            label, blame = NO_RESULTS, Blame.NETWORK
        retry = Retryable(code, new_reference(label), answered=False, failure=Failure(blame, may_have_applied=True))
        _LOG.warning(
            LogEvent.TRANSPORT_FAILED,
            destination=self._settings.name,
            code=str(code),
            reference=retry.reference,
            deliveries=len(claims),
            exc_info=error,
        )
        return [retry] * len(claims)


def _was_tried(outcome: Outcome) -> bool:
    """Whether the event has a result: not skipped (`Want.TURN`), still running (`Want.TIME`) or without a slot."""
    return want_of(outcome) not in {Want.TURN, Want.TIME} and not found_no_slot(outcome)


def _has_gone(retry: Retryable) -> bool:
    """Whether the answer to a repeat shows that the function's process has stopped, and no other has started it."""
    failure = retry.failure
    if failure.blame is Blame.NETWORK and not retry.reached:
        return True
    is_unstarted = retry.code is ErrorCode.DEFERRED and retry.reference is None and failure.blame is not Blame.EVENT
    return is_unstarted or cause_of(retry.code, retry.reference) == "http-503"


def _is_general(outcome: Outcome) -> bool:
    """Whether the consumer as a whole, the network or this process has failed, and not the event."""
    return isinstance(outcome, Retryable) and outcome.failure.is_general
