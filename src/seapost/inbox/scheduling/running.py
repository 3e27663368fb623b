"""A transaction in progress, and what its end means for its events.

`Scheduler` keeps a `RunningTransaction` for each transaction that it starts. Its watchdog asks whether the present
*step*, such as one handler's call or the commit, has taken too long. At the end it calls `committed` or `failed`. These
give the events their outcomes, and inform each handler's *pace*, which sizes its next transactions (`pacing.py`).

Several events can share a transaction, so a failure must first be traced to one of them. An event gets a failure as its
outcome only if it was alone in the transaction, or raised before using it. After any other failure, the event whose
handler was running is the *suspect*, and runs again alone. If there is none, the transaction is halved. A batch handler
gets all events in one call, so its failure names none. Its batch is halved too, unless that would take too long.

For example, the 7th of 50 handlers writes a row and raises. Everything is rolled back, and all 50 events are queued
again. The 7th now runs alone, and only if it raises again is that its outcome. Had the commit failed instead, the
events would run again in transactions of at most 25.

`is_round` marks the transaction of a `DecidingInbox`, whose handlers build their own receipts (`deciding/inbox.py`). It
also runs application code outside its handlers: `prepare` before it connects, and the methods of a `Round` around them.
"""

from collections import defaultdict
from dataclasses import dataclass, field
from time import monotonic
from typing import Final

from seapost.database.sqlstates import is_from_outage
from seapost.inbox.failures import (
    HandlerFailed,
    HandlerTimedOut,
    StateChanged,
    TenantsMixed,
    is_lock_conflict,
    is_refusal,
)
from seapost.inbox.link import OWN_STATEMENT_SECONDS
from seapost.inbox.scheduling.answers import Answers, cause_of, uncounted
from seapost.inbox.scheduling.backlog import OpenRequest, Pending
from seapost.inbox.scheduling.pacing import (
    CHANGED_PARAMETER,
    MIXED_TENANTS,
    STALLED,
    UNSHARED_EVENTS_AFTER_ROLLBACK,
    BatchPace,
    Pace,
)
from seapost.inbox.scheduling.workers import Ended
from seapost.inbox.transactions.transaction import HandlerTransaction
from seapost.model.reference_labels import NO_RESULTS
from seapost.telemetry import metrics

STALL_SECONDS: Final = 2.0
BATCH_STALL_SECONDS: Final = 10.0


@dataclass(slots=True, eq=False)
class RunningTransaction:
    """One started transaction.

    Attributes:
        ended: resolves when the transaction's task or thread has finished with it.
        answers: builds and logs the outcomes.
        was_serial: it started while its handler's shared transactions ran one at a time, after a lock conflict.
        overlapped: another transaction of the inbox ran at the same time.
    """

    events: list[Pending]
    transaction: HandlerTransaction
    ended: Ended
    answers: Answers
    was_serial: bool
    overlapped: bool = False
    started_at: float = field(default_factory=monotonic)

    @property
    def request(self) -> OpenRequest:
        """The request that its events came in."""
        return self.events[0].request

    @property
    def pace(self) -> Pace:
        """The pace of its first event's handler."""
        return self.events[0].pace

    @property
    def current(self) -> Pending | None:
        """The event that the present step belongs to, if it is a single event's."""
        if len(self.events) == 1:
            return self.events[0]
        position = self.transaction.position
        return None if position is None or self.transaction.is_batch else self.events[position]

    def step_seconds(self, now: float) -> float:
        """The time spent in the present step, such as a handler or the commit; 0 while it waits for a connection."""
        return 0.0 if self.transaction.is_waiting else now - self.transaction.since

    def is_stalled(self, now: float) -> bool:
        """Whether the step has taken so long that other events should stop waiting for it."""
        return self.step_seconds(now) > self._stall_seconds

    def is_overdue(self, now: float) -> bool:
        """Whether the step has taken longer than a whole request may."""
        return self.step_seconds(now) > self.request.timeout_seconds

    def is_silent(self, now: float) -> bool:
        """Whether one of the inbox's own statements has had no answer for too long, as on a dead connection.

        The commit and the methods of a `Round` do not count, because they may run slow application code.
        """
        one = self.transaction
        is_own = one.link is not None and one.committed_at is None if one.is_round else one.position is None
        return is_own and not one.is_committing and self.step_seconds(now) > OWN_STATEMENT_SECONDS

    def must_roll_back(self, now: float, *, timeout_seconds: float) -> bool:
        """Whether the step has reached its timeout, or holds up the other events of a shared transaction."""
        if self.step_seconds(now) > timeout_seconds or self.is_silent(now):
            return True
        if self.transaction.position is None:  # without a connection, this is the `prepare` of a deciding inbox
            return len(self.events) > 1 and self.transaction.link is None and self.is_overdue(now)
        return len(self.events) > 1 and self.is_stalled(now)

    def mark_started(self) -> None:
        """Count its events as running, so that they stay with this process even if their request ends."""
        for event in self.events:
            event.start(self.transaction.since)

    @property
    def _stall_seconds(self) -> float:
        return min(
            BATCH_STALL_SECONDS if self.transaction.is_batch else STALL_SECONDS, self.request.timeout_seconds / 3
        )

    def measure(self) -> None:
        """Tell each handler's pace what the transaction observed."""
        if isinstance(pace := self.events[0].pace, BatchPace):
            if applied := len(self.transaction.results):
                pace.called(self.transaction.durations[0], applied, target_seconds=self._stall_seconds / 2)
            return
        durations: defaultdict[Pace, list[float]] = defaultdict(list)
        for position, seconds in self.transaction.durations.items():
            durations[self.events[position].pace].append(seconds)
        for pace, found in durations.items():
            pace.measured(sum(found), len(found), was_serial=self.was_serial and not self.overlapped)
        if self.transaction.unshared_position is not None:
            self.events[self.transaction.unshared_position].pace.stop_sharing(self.transaction.unshared_reason)

    def explain(self) -> None:
        """Log why a handler of this transaction has stopped sharing transactions."""
        for event in self.events:
            if event.pace.reason is not None and not self.transaction.is_batch:
                self.answers.sharing_stopped(event.item, event.pace.reason)

    def committed(self) -> None:
        """Answer the events that the transaction reached."""
        transaction, answers, applied = self.transaction, self.answers, 0
        committed_at = transaction.committed_at
        assert committed_at is not None  # noqa: S101 - set when the transaction began
        results, transaction.results = transaction.results, {}
        for position, result in results.items():
            event = self.events[position]
            if isinstance(result, BaseException):
                event.answer(answers.failed(event.item, result))
            else:
                event.answer(result or answers.applied(event.item, committed_at))
                applied += 1
        metrics.received(answers.inbox.name, "applied", number=applied)
        for event in self.events if transaction.known else ():
            if not event.is_answered and (known := transaction.known.get(event.item.event_id)) is not None:
                event.answer(answers.known(event.item, known))
        if transaction.callback_error is not None:
            answers.callback_failed(self.events[transaction.unshared_position or 0].item, transaction.callback_error)
        overhead_seconds = monotonic() - self.started_at - sum(transaction.durations.values())
        for pace in {event.pace for event in self.events}:
            pace.committed(overhead_seconds)

    def failed(self, error: BaseException) -> None:
        """Answer the events whose failure is certain. The others will run again, in smaller transactions.

        A commit that got no response is *unconfirmed*: it may have succeeded, so no outcome may say that it was rolled
        back. An outage before any handler has started is not the event's fault, and uses no attempt.
        """
        events, answers = self.events, self.answers
        is_unconfirmed = self.transaction.is_committing and not is_refusal(error)
        if len(events) == 1:
            is_unconfirmed |= events[0].is_unconfirmed and not isinstance(error, HandlerFailed)
            label = NO_RESULTS if is_unconfirmed else "database"
            outcome = answers.failed(events[0].item, error, label=label)
            events[0].answer(uncounted(outcome) if not is_unconfirmed and self._is_early_outage(error) else outcome)
            return
        for event in events:
            event.is_unconfirmed |= is_unconfirmed
        if self.transaction.is_batch:
            self._split_batch(error)
        else:
            self._split(error)

    def _is_early_outage(self, error: BaseException) -> bool:
        """Whether the database failed before any handler had started. For a `DecidingInbox`, that is unknown."""
        one = self.transaction
        may_have_started = one.is_round or one.position is not None or bool(one.durations)
        return not may_have_started and not is_lock_conflict(error) and is_from_outage(error)

    def _split(self, error: BaseException) -> None:
        """After a shared transaction has failed, let the suspected event run alone, or else halve the transaction."""
        events, answers = self.events, self.answers
        if not self.transaction.is_round:
            for position, result in self.transaction.results.copy().items():
                if isinstance(result, BaseException):
                    events[position].answer(answers.failed(events[position].item, result))
        suspect = events[error.position] if isinstance(error, HandlerFailed) else self.current
        answers.split(suspect and suspect.item.delivery, error, len(events))
        suspects = events if suspect is None else [suspect]
        for event in suspects:
            event.size_max = max(1, len(suspects) // 2)
        cause = cause_of(error)
        if suspect is not None and is_lock_conflict(cause):
            for pace in {event.pace for event in events}:
                pace.conflicted(was_serial=self.was_serial and not self.overlapped)
            return
        for pace in {event.pace for event in suspects}:
            if isinstance(cause, TenantsMixed):
                pace.stop_sharing(MIXED_TENANTS, UNSHARED_EVENTS_AFTER_ROLLBACK)
            elif isinstance(cause, StateChanged | HandlerTimedOut):
                pace.stop_sharing(
                    CHANGED_PARAMETER if isinstance(cause, StateChanged) else STALLED, UNSHARED_EVENTS_AFTER_ROLLBACK
                )
            else:
                pace.rolled_back(len(events))

    def _split_batch(self, error: BaseException) -> None:
        """Halve a failed batch. If repeated halving would outlast the request, let each event run alone."""
        count, pace = len(self.events), self.events[0].pace
        self.answers.split(None, error, count)
        cause = cause_of(error)
        bisect_seconds = self.step_seconds(monotonic()) * count.bit_length()
        is_slow = isinstance(cause, HandlerTimedOut) or bisect_seconds > self.request.deadline - monotonic()
        for event in self.events:
            event.size_max = 1 if is_slow else (count + 1) // 2
        is_conflict = is_lock_conflict(cause)
        if is_conflict:
            pace.conflicted(was_serial=False)
        if is_slow or is_conflict:
            pace.rolled_back(count)
