"""The world of generations: an operator redelivers, replays and retires while workers, restores and purges go on.

One event has one destination from its append, and one that was added later. Leases and the publication lock are
explored in `delivery.py`; here a worker only outlives its lease, and with it possibly its generation.
"""

from collections.abc import Iterator
from typing import Final, NamedTuple

from tests.model.explore import Step

NAMES: Final = ("billing", "the new destination")
JOBS_MAX: Final = 2
PUBLISHED: Final = "an event is published once, by the first receipt of its own destination"
KEPT: Final = "a finished generation never changes"
ONE_OPEN: Final = "only the latest generation is unfinished"
READABLE: Final = "an unfinished delivery has its envelope"
ONCE: Final = "a consumer applies an event at most once"
FLAWS: Final = {
    "replay-publishes": ("any receipt publishes the event", PUBLISHED),
    "retire-publishes": ("a retired delivery counts as delivered", PUBLISHED),
    "quarantine-reopened": ("redelivery reuses the quarantined generation", KEPT),
    "retire-leased": ("retirement does not wait for the lease", KEPT),
    "replay-queued": ("replay does not skip a queued delivery", ONE_OPEN),
    "purge-trusts-scan": ("a purge ignores redeliveries queued after its scan", READABLE),
    "receipt-per-generation": ("the inbox deduplicates only within a generation", ONCE),
}
_OPEN: Final = {"pending", "leased"}


class Delivery(NamedTuple):
    """The state of each generation, the worker that holds the lease, and the consumer's database."""

    generations: tuple[str, ...] = ()
    worker: str = "idle"
    has_stray_call: bool = False
    effects: int = 0
    receipt: int = 0  # the generation that wrote it
    has_copy: bool = False

    @property
    def latest(self) -> str:
        """The state of the latest generation."""
        return self.generations[-1] if self.generations else "unrouted"

    def moved(self, state: str, worker: str = "idle") -> Delivery:
        """With the latest generation in another state."""
        return self._replace(generations=(*self.generations[:-1], state), worker=worker)


class State(NamedTuple):
    """Both deliveries, and whether the event is live, scanned for a purge, or purged."""

    deliveries: tuple[Delivery, ...] = (Delivery(("pending",)), Delivery())
    published: int = 0
    storage: str = "live"
    jobs: int = 0


class GenerationWorld:
    """The protocol as built, or with one of `FLAWS`."""

    name = f"generations: 2 destinations, {JOBS_MAX} jobs, restores and a purge"

    def __init__(self, flaw: str | None = None) -> None:
        self._flaw = flaw

    def start(self) -> State:
        """The event has been appended."""
        return State()

    def steps(self, state: State) -> Iterator[Step[State]]:
        """Every step of workers, consumers, the operator and retention."""
        for number, old in enumerate(state.deliveries):
            jobs = list(self._jobs(state, old)) if state.jobs < JOBS_MAX else []
            for verb, new in (*self._work(old), *jobs):
                is_job = (verb, new) in jobs
                is_first = number == 0 and "acknowledged" not in old.generations
                publishes = (verb == "acknowledge" and (is_first or self._flaw == "replay-publishes")) or (
                    verb == "retire" and self._flaw == "retire-publishes"
                )
                after = state._replace(
                    deliveries=(*state.deliveries[:number], new, *state.deliveries[number + 1 :]),
                    published=state.published + publishes,
                    jobs=state.jobs + is_job,
                )
                changed = any(a != b and a not in _OPEN for a, b in zip(old.generations, new.generations, strict=False))
                yield Step((verb, NAMES[number]), after, is_job or verb == "restore", KEPT if changed else None)
        is_needed = any(one.latest in {*_OPEN, "quarantined"} for one in state.deliveries)
        if state.storage == "live" and not is_needed:
            yield Step(("scan for a purge",), state._replace(storage="scanned"))
        elif state.storage == "scanned":
            stays = is_needed and self._flaw != "purge-trusts-scan"
            yield Step(("purge",), state._replace(storage="live" if stays else "purged"))

    def _work(self, one: Delivery) -> Iterator[tuple[str, Delivery]]:
        if one.latest == "pending" and one.worker == "idle":
            yield "claim", one.moved("leased", "calling")
        if one.worker == "calling":
            yield "call", self._received(one)._replace(worker="answered")
            yield "quarantine", one.moved("quarantined")
        if one.worker == "answered":
            yield "acknowledge", one.moved("acknowledged")._replace(has_copy=False)
        if one.latest == "leased":
            yield "recover the lease of", one.moved("pending")._replace(has_stray_call=one.worker == "calling")
        if one.has_stray_call:
            yield "a late call reaches", self._received(one)._replace(has_stray_call=False)
        if one.receipt:
            yield "restore", one._replace(effects=0, receipt=0)

    def _received(self, one: Delivery) -> Delivery:
        generation = len(one.generations) if self._flaw == "receipt-per-generation" else 1
        return one if one.receipt == generation else one._replace(effects=one.effects + 1, receipt=generation)

    def _jobs(self, state: State, one: Delivery) -> Iterator[tuple[str, Delivery]]:
        queued = one._replace(generations=(*one.generations, "pending"))
        if one.latest == "quarantined":
            yield "redeliver to", one.moved("pending") if self._flaw == "quarantine-reopened" else queued
            yield "retire", queued.moved("retired")
        elif one.latest not in _OPEN or self._flaw == "replay-queued":
            yield "replay to", queued._replace(has_copy=state.storage == "purged")
        if one.latest == "pending" or (one.latest == "leased" and self._flaw == "retire-leased"):
            yield "retire", one.moved("retired", one.worker)

    def canonical(self, state: State) -> State:
        """No two states are equivalent."""
        return state

    def broken(self, state: State) -> str | None:
        """The rule that a state breaks."""
        for one in state.deliveries:
            if _OPEN.intersection(one.generations[:-1]):
                return ONE_OPEN
            if one.latest in {*_OPEN, "quarantined"} and state.storage == "purged" and not one.has_copy:
                return READABLE
            if one.effects > 1:
                return ONCE
        return PUBLISHED if state.published != ("acknowledged" in state.deliveries[0].generations) else None

    def rests(self, state: State) -> bool:
        """Whether no delivery is queued."""
        return not any(one.latest in _OPEN for one in state.deliveries)

    def describe(self, state: State) -> str:
        """The state in words."""
        parts = [f"{name}: {', '.join(one.generations)}" for name, one in zip(NAMES, state.deliveries, strict=True)]
        return "; ".join([*parts, f"the event is {state.storage}", f"times published: {state.published}"])
