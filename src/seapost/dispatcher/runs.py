"""Delivers *runs*: consecutive events of one ordering key that were leased together (KEY-08).

An *ordering key* names the entity, such as one order, whose events must arrive in sequence; their *revisions* number
them. `request.py` sends a batch to its consumer in one or more *rounds*, and uses the functions here to choose each.

Events of one key must be applied in order. Claiming each only after the previous one is acknowledged would cost two
statements per event, so a claim may lease several, such as revisions 1 to 5 of one order. They are still sent in order:
each round of a request carries the next event of every run whose previous event has a valid receipt. If revision 3
fails, 4 and 5 are `SKIPPED`, and return to the queue untried.

A transport that keeps the order itself says so in `keeps_order`, and gets all such events of a run in one round.
`Claim.run` is None for a run's first event, and that event's ID for the later ones.
"""

from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import takewhile
from typing import Final
from uuid import UUID

from seapost.contracts.receipt_registry import ReceiptRegistry
from seapost.contracts.verification import LocalVerifier, verify_acknowledgement
from seapost.model.causes import SKIPPED, is_in_doubt, is_skipped
from seapost.model.delivery import Claim
from seapost.model.failure import Want
from seapost.model.outcome import Acknowledged, Outcome, Retryable
from seapost.transport.deadline import NOT_SENT, UNFINISHED

TARGET_SECONDS: Final = 0.1
"""Runs are sized for a request this long, because the other keys of a batch wait for its end."""


class RunLength:
    """The most events of one key to claim next. Slow handlers stay at one, since a run would save them nothing."""

    def __init__(self, length_max: int) -> None:
        self._length_max = length_max
        self.limit = 1

    def observe(self, outcomes: Sequence[tuple[Claim, Outcome]], seconds: float) -> None:
        """Adjust the limit to a request that took `seconds`."""
        applied = [claim.run for claim, outcome in outcomes if isinstance(outcome, Acknowledged)]
        # The longest run that was applied. A run's first event has no `run`, so it is added to the count.
        longest = max(Counter(filter(None, applied)).values(), default=0) + bool(applied)
        was_cut = len(applied) < len(outcomes) and any(is_skipped(outcome) for _, outcome in outcomes)
        fitting = max(1, int(longest * TARGET_SECONDS / max(seconds, 0.001)))
        if was_cut or seconds > TARGET_SECONDS:
            self.limit = min(self.limit, fitting, max(1, longest))
        else:
            self.limit = max(self.limit, min(fitting, 2 * self.limit, self._length_max))


def want_of(outcome: Outcome) -> Want | None:
    """What a retry asks of the dispatcher, if anything."""
    return outcome.failure.wants if isinstance(outcome, Retryable) else None


def next_round(claims: list[Claim], keeps_order: Callable[[Claim], bool]) -> tuple[list[Claim], list[Claim]]:
    """The claims that may be sent together, and the rest."""
    if claims[-1].run is None:  # the later events of runs come last, so there are none
        return claims, []
    runs: dict[UUID, list[Claim]] = {}
    for claim in claims:
        runs.setdefault(claim.run or claim.fence.event_id, []).append(claim)
    cuts = [(run, len(list(takewhile(keeps_order, run))) or 1) for run in runs.values()]
    return [one for run, cut in cuts for one in run[:cut]], [one for run, cut in cuts for one in run[cut:]]


def in_order(sent: Sequence[Claim], answers: Mapping[UUID, Outcome]) -> Iterator[tuple[Claim, Outcome]]:
    """The outcomes of a round so far. Only the first failure of a run counts; its later events were not tried."""
    unanswered: set[UUID] = set()
    failed: set[UUID] = set()
    for claim in sent:
        event_id, run = claim.fence.event_id, claim.run
        if (answer := answers.get(event_id)) is None or run in unanswered:
            unanswered.add(run or event_id)
            continue
        # A retry with `answered=False` stays as it is, since its event may have crashed the consumer. Any other outcome
        # behind a failure becomes `SKIPPED`, or `UNFINISHED` if it may have taken effect.
        if not isinstance(answer, Acknowledged):
            may_have_crashed = isinstance(answer, Retryable) and not answer.answered
            if run is not None and not may_have_crashed and (run in failed or answer == NOT_SENT):
                answer = UNFINISHED if is_in_doubt(answer) else SKIPPED
            failed.add(run or event_id)
        yield claim, answer


def continuing(
    sent: Sequence[Claim], rest: Sequence[Claim], outcomes: Mapping[UUID, Outcome], receipts: ReceiptRegistry
) -> list[Claim]:
    """The unsent claims of those runs whose sent events all have a valid receipt."""
    runs, verifier = {claim.run for claim in rest}, LocalVerifier(receipts)
    for claim in sent:
        run, outcome = claim.run or claim.fence.event_id, outcomes[claim.fence.event_id]
        if not isinstance(outcome, Acknowledged):
            runs.discard(run)
        elif run in runs:
            try:
                _ = verifier.verify(claim, outcome) or verify_acknowledgement(receipts, claim, outcome)
            except Exception:  # noqa: BLE001 - settling finds the same fault, and logs it
                runs.discard(run)
    return [claim for claim in rest if claim.run in runs]
