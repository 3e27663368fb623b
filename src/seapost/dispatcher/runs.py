"""Delivers runs: consecutive events of one ordered key that were leased together (KEY-08).

A run saves a claim and an acknowledgement per event. Its events are still sent in order: each round of a call carries
the next event of every run whose last one has a valid receipt. A transport that keeps the order itself says so with a
method `keeps_order(claim)`, and gets all such events of a run in one round. What a run does not reach is `SKIPPED`.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from itertools import takewhile
from typing import Final
from uuid import UUID

from seapost.contracts.verification import LocalVerifier, verify_acknowledgement
from seapost.dispatcher.context import Context
from seapost.dispatcher.policy import SKIPPED, is_consumer_failure
from seapost.model.causes import is_in_doubt
from seapost.model.delivery import Claim
from seapost.model.outcome import OUTCOMES, Acknowledged, Outcome, Retryable
from seapost.transport.deadline import NOT_SENT, RUN_SECONDS_MAX, UNFINISHED
from seapost.transport.progress import OnProgress, Progress, deliver_with_progress
from seapost.transport.protocol import Transport

TARGET_SECONDS: Final = 0.1
"""Runs are sized for a call this long, because the other keys of a batch wait for its end."""


class RunLength:
    """The most events of one key to claim next. Slow handlers stay at one, since a run would save them nothing."""

    def __init__(self, length_max: int) -> None:
        self._length_max = length_max
        self.limit = 1

    def observe(self, outcomes: Sequence[tuple[Claim, Outcome]], seconds: float) -> None:
        """Adjust the limit to a call that took `seconds`."""
        applied = [claim.run for claim, outcome in outcomes if isinstance(outcome, Acknowledged)]
        longest = max(Counter(filter(None, applied)).values(), default=0) + bool(applied)
        was_cut = len(applied) < len(outcomes) and any(outcome is SKIPPED for _, outcome in outcomes)
        fitting = max(1, int(longest * TARGET_SECONDS / max(seconds, 0.001)))
        if was_cut or seconds > TARGET_SECONDS:
            self.limit = min(self.limit, fitting, max(1, longest))
        else:
            self.limit = max(self.limit, min(fitting, 2 * self.limit, self._length_max))


class _Call:
    """The state of one call's runs. `waiting` has the events that were not sent yet, for each run that may go on."""

    def __init__(self, claims: Sequence[Claim], on_progress: OnProgress | None) -> None:
        runs: dict[UUID, list[Claim]] = {}
        for claim in claims:
            runs.setdefault(claim.run or claim.fence.event_id, []).append(claim)
        self.waiting = list(runs.values())
        self.outcomes: dict[UUID, Outcome] = {}
        self.sent: list[list[Claim]] = []
        self.is_slow = False
        self._claims = claims
        self._on_progress = on_progress
        self._reported: dict[UUID, Outcome] = {}

    def next_round(self, keeps_order: Callable[[Claim], bool]) -> list[Claim]:
        """Take the events that may be sent together."""
        self.sent = [list(takewhile(keeps_order, run)) or run[:1] for run in self.waiting]
        self.waiting = [run[len(sent) :] for run, sent in zip(self.waiting, self.sent, strict=True)]
        return [claim for sent in self.sent for claim in sent]

    def record(self, answers: dict[UUID, Outcome]) -> None:
        """Take outcomes of the present round. Only the first failure of a run counts; later events had no turn."""
        for sent in self.sent:
            has_failed = False
            for claim in sent:
                if (answer := answers.get(claim.fence.event_id)) is None:
                    break
                if not isinstance(answer, Acknowledged):
                    may_have_crashed = isinstance(answer, Retryable) and not answer.answered
                    if claim.run is not None and not may_have_crashed and (has_failed or answer == NOT_SENT):
                        answer = UNFINISHED if is_in_doubt(answer) else SKIPPED
                    has_failed = True
                self.outcomes[claim.fence.event_id] = answer

    def report(self, progress: Progress) -> None:
        """A round is slow, so it is the last one: release the unsent events, and let other keys have the lane."""
        self.is_slow = True
        self._reported.update(progress.finished)
        self.record(self._reported)
        sent = {claim.fence.event_id for run in self.sent for claim in run}
        unsent = {claim.fence.event_id: SKIPPED for claim in self._claims if claim.fence.event_id not in sent}
        followers = [claim.fence.event_id for claim in self._claims if claim.run is not None]
        if self._on_progress is not None:
            self._on_progress(Progress(unsent | self.outcomes, [*progress.started, *followers]))


@dataclass(frozen=True, slots=True)
class RunTransport:
    """Wraps any transport."""

    context: Context
    transport: Transport
    keeps_order: Callable[[Claim], bool]

    async def deliver(
        self, claims: Sequence[Claim], *, timeout_seconds: float, on_progress: OnProgress | None = None
    ) -> Sequence[Outcome]:
        """Deliver in rounds, until every run has ended, the call turns slow or the consumer is in trouble."""
        if not any(claim.run for claim in claims):
            return await deliver_with_progress(self.transport, claims, timeout_seconds, on_progress)
        call, started_at, spent = _Call(claims, on_progress), self.context.clock(), 0.0
        while call.waiting and spent < min(RUN_SECONDS_MAX, timeout_seconds / 4):
            sent = call.next_round(self.keeps_order)
            answers = await deliver_with_progress(self.transport, sent, timeout_seconds - spent, call.report)
            if not is_complete(answers, sent):
                return ()  # for the caller to refuse
            call.record({claim.fence.event_id: answer for claim, answer in zip(sent, answers, strict=True)})
            if call.is_slow or self.context.stopping.requested.is_set() or any(map(_stops_rounds, answers)):
                break
            pairs = zip(call.sent, call.waiting, strict=True)
            call.waiting = [rest for done, rest in pairs if rest and self._is_applied(done, call.outcomes)]
            spent = self.context.clock() - started_at
        return [call.outcomes.get(claim.fence.event_id, SKIPPED) for claim in claims]

    async def aclose(self) -> None:
        """Close the wrapped transport."""
        await self.transport.aclose()

    def _is_applied(self, claims: Sequence[Claim], outcomes: dict[UUID, Outcome]) -> bool:
        verifier = LocalVerifier(self.context.receipts)
        for claim in claims:
            outcome = outcomes[claim.fence.event_id]
            if not isinstance(outcome, Acknowledged):
                return False
            try:
                _ = verifier.verify(claim, outcome) or verify_acknowledgement(self.context.receipts, claim, outcome)
            except Exception:  # noqa: BLE001 - settling finds the same fault, and logs it
                return False
        return True


def is_complete(answers: Sequence[object], claims: Sequence[Claim]) -> bool:
    """Whether a transport has returned one outcome for each claim."""
    return (
        isinstance(answers, Sequence)
        and len(answers) == len(claims)
        and all(isinstance(answer, OUTCOMES) for answer in answers)
    )


def _stops_rounds(answer: Outcome) -> bool:
    return is_consumer_failure(answer) or (isinstance(answer, Retryable) and answer.holds_destination)
