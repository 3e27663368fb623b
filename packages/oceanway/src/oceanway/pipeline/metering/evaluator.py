"""Evaluates metering's work items in stages, with one batched owner read for each stage. Writes nothing."""

from collections.abc import Callable, Sequence
from typing import Any

from oceanway.pipeline.metering import eligibility, provider_cost, settlement
from oceanway.pipeline.metering.documents import Sealed
from oceanway.pipeline.metering.outcomes import LocalConflict, Outcome, OwnerConflicting, Task, Unavailable, Validation
from oceanway.pipeline.metering.owners import Owners, Refused
from oceanway.pipeline.reads.errors import OwnerUnreadable


class EligibilityEvaluator:
    """Evaluates eligibility work items."""

    def __init__(self, owners: Owners, *, charge_failed: bool = False) -> None:
        self._charge_failed = charge_failed
        self._owners = owners

    def evaluate(self, tasks: Sequence[Task], now: str) -> list[Outcome | Unavailable]:
        """Return one outcome for each task, in order."""
        found: dict[int, Any] = {}
        known = [at for at, task in enumerate(tasks) if eligibility.is_known(task)]
        found.update({at: eligibility.Waiting("execution_eligibility") for at in range(len(tasks)) if at not in known})
        facts = _ask(lambda: self._owners.eligibility_facts([tasks[at] for at in known]), len(known))
        for at, fact in zip(known, facts, strict=True):
            found[at] = (
                eligibility.decide_from_fact(tasks[at], fact, charge_failed=self._charge_failed)
                if isinstance(fact, dict)
                else fact
            )
        asking = [at for at in known if found[at] is None]
        found.update(zip(asking, self._usage([tasks[at] for at in asking]), strict=True))
        based = [at for at in known if isinstance(found[at], eligibility.Basis)]
        validations = [found[at].validations for at in based]
        for at, receipts in zip(based, _validate(self._owners, validations), strict=True):
            if isinstance(receipts, list):
                data = [receipt.data for receipt in receipts]
                found[at] = settlement.apply(tasks[at], found[at], data, now)
            else:
                found[at] = receipts
        return [found[at] for at in range(len(tasks))]

    def _usage(self, tasks: Sequence[Task]) -> list[Any]:
        wanted = [[task.envelopes[source_key] for source_key in eligibility.needed(task)] for task in tasks]
        events = [event for several in wanted for event in several]
        answers = iter(
            _ask(lambda: self._owners.source_events(events, ("eligibility_basis", "eligibility_basis")), len(events))
        )
        results: list[Any] = []
        for task, several in zip(tasks, wanted, strict=True):
            bodies = _complete([next(answers) for _ in several])
            results.append(eligibility.decide_from_usage(task, bodies) if isinstance(bodies, list) else bodies)
        return results


class CostEvaluator:
    """Evaluates cost work items."""

    def __init__(self, owners: Owners) -> None:
        self._owners = owners

    def evaluate(self, tasks: Sequence[Task], now: str) -> list[Outcome | Unavailable]:
        """Return one outcome for each task, in order."""
        events = [provider_cost.source_event(task) for task in tasks]
        bodies = _ask(lambda: self._owners.source_events(events, ("source_schema", "source_identity")), len(tasks))
        found: list[Any] = [
            provider_cost.decide(task, body, now) if isinstance(body, dict) else body
            for task, body in zip(tasks, bodies, strict=True)
        ]
        candidates = [at for at, one in enumerate(found) if isinstance(one, provider_cost.Candidate)]
        validations = [found[at].validations for at in candidates]
        for at, receipts in zip(candidates, _validate(self._owners, validations), strict=True):
            is_current = isinstance(receipts, list)
            found[at] = provider_cost.process(tasks[at], found[at], receipts, now) if is_current else receipts
        return found


def _validate(owners: Owners, groups: Sequence[Sequence[Validation]]) -> list[list[Sealed] | Refused]:
    """Return each group's validation receipts, or the refusal of one of them."""
    flat = [one for group in groups for one in group]
    answers = iter(_ask(lambda: owners.validate(flat), len(flat)))
    return [_complete([next(answers) for _ in group]) for group in groups]


def _complete[ValueT](answers: Sequence[ValueT | Refused]) -> list[ValueT] | Refused:
    """Return all answers, or else one refusal. A conflict takes precedence over a temporary failure."""
    refused = [one for one in answers if isinstance(one, Unavailable | LocalConflict | OwnerConflicting)]
    if refused:
        return min(refused, key=lambda one: isinstance(one, Unavailable))
    return [one for one in answers if not isinstance(one, Unavailable | LocalConflict | OwnerConflicting)]


def _ask[ValueT](question: Callable[[], Sequence[ValueT]], count: int) -> Sequence[ValueT | Unavailable]:
    """Run a batched read. If the owner is down, every item is `Unavailable`."""
    if not count:
        return []
    try:
        return question()
    except OwnerUnreadable as error:
        if not error.is_outage:
            raise
        return [Unavailable(str(error))] * count
