"""The world of an effect with one attempt: two workers mark it, start it, stop, stall and die.

A worker's inbox and its dispatcher take their steps independently, because a stop releases a delivery at any moment.
"""

from collections.abc import Iterator
from typing import Final, NamedTuple

from tests.model.explore import Step

NAMES: Final = ("ann", "bob")
ONCE: Final = "an effect with one attempt starts once, unless it or an operator asks for another start"
SPARED: Final = "only a crash, a stop or a lost lease interrupts an effect"
RECEIPT: Final = "an effect that has its receipt does not fail as interrupted"
FLAWS: Final = {
    "no-mark": ("the mark is not stored", ONCE),
    "stale-mark": ("the mark does not compare the token", ONCE),
    "stop-removes-mark": ("a stop removes the mark of a running function", ONCE),
    "start-after-release": ("a late answer to the mark starts a function whose mark is being removed", ONCE),
    "mark-stays": ("the mark of a function that has not run is not removed", SPARED),
    "mark-hides-receipt": ("a marked delivery is quarantined without a look for its receipt", RECEIPT),
}
_UNSTARTED: Final = {"marking", "marked", "unstarted"}


class Worker(NamedTuple):
    """Where its inbox is, how far its dispatcher has released the delivery, and whether its token is the lease's."""

    at: str = "idle"
    release: str = ""
    holds: bool = False

    def moved(self, at: str) -> Worker:
        """With its inbox at another step."""
        return self._replace(at=at)


class State(NamedTuple):
    """One delivery. `allowed` is the number of starts that are left, and `requests` that of requests for one more."""

    place: str = "pending"
    is_marked: bool = False
    has_receipt: bool = False
    allowed: int = 1
    requests: int = 2
    was_disturbed: bool = False
    workers: tuple[Worker, ...] = (Worker(), Worker())


class StartWorld:
    """The protocol as built, or with one of `FLAWS`."""

    name = "starts: one effect with one attempt, 2 workers"

    def __init__(self, flaw: str | None = None) -> None:
        self._flaw = flaw

    def start(self) -> State:
        """The delivery is due."""
        return State()

    def steps(self, state: State) -> Iterator[Step[State]]:
        """Every step of both workers, of recovery and of the operator."""
        for index, worker in enumerate(state.workers):
            for steps in self._inbox(state, worker), self._function(state, worker), self._dispatcher(state, worker):
                for words, after, moved, *more in steps:
                    workers = (*state.workers[:index], moved, *state.workers[index + 1 :])
                    yield Step((NAMES[index], words), after._replace(workers=workers), *more)
        if state.place == "leased":
            stalled = tuple(one._replace(holds=False) for one in state.workers)
            after = state._replace(place="pending", was_disturbed=True, workers=stalled)
            yield Step(("the lease is recovered",), after, fault=stalled != state.workers)
        if state.place == "quarantined" and state.requests:
            yield Step(("an operator redelivers",), _asked(state)._replace(place="pending", is_marked=False))

    def _inbox(self, state: State, worker: Worker) -> Iterator[tuple]:
        if worker.at in {"claimed", "spent"} and not worker.release:
            if state.has_receipt and not (worker.at == "spent" and self._flaw == "mark-hides-receipt"):
                yield "finds the receipt", state, worker.moved("succeeded")
            elif worker.at == "spent":
                alarm = RECEIPT if state.has_receipt else None if state.was_disturbed else SPARED
                yield "finds the attempt used", state, worker.moved("failed"), False, alarm
            else:
                yield "sends the mark", state, worker.moved("marking")
        elif worker.at == "marking":
            yield "has its mark refused", state, worker.moved("unstarted"), worker.holds
            if worker.holds or self._flaw == "stale-mark":
                stored = state._replace(is_marked=self._flaw != "no-mark")
                yield "has its mark stored", stored, worker.moved("marked")

    def _function(self, state: State, worker: Worker) -> Iterator[tuple]:
        if worker.at == "marked":
            may_start = not worker.release or self._flaw == "start-after-release"
            yield "does not start", state, worker.moved("unstarted"), may_start
            if may_start:
                yield "starts the function", state._replace(allowed=state.allowed - 1), worker.moved("running")
        elif worker.at == "running":
            yield "writes the receipt", state._replace(has_receipt=True), worker.moved("succeeded")
            yield "sees the function fail", state, worker.moved("failed")
            if state.requests:
                yield "is asked for another start", _asked(state), worker.moved("unstarted")

    def _dispatcher(self, state: State, worker: Worker) -> Iterator[tuple]:
        disturbed = state._replace(was_disturbed=True)
        if worker.at == "idle":
            if state.place == "pending":
                claimed = Worker("spent" if state.is_marked else "claimed", holds=True)
                yield "claims", state._replace(place="leased"), claimed
            return
        yield "ends its process", disturbed, Worker(), True
        if worker.release == "removing":
            after = state._replace(is_marked=state.is_marked and not worker.holds)
            yield "removes the mark", after, worker._replace(release="retrying")
        elif worker.release == "retrying":
            after = state._replace(place="pending") if worker.holds else state
            yield "writes the retry", after, Worker() if worker.at == "unstarted" else Worker(worker.at, "done")
        elif worker.release:
            yield "forgets the delivery", state, Worker()
        elif worker.at in {"succeeded", "failed"}:
            place = "acknowledged" if worker.at == "succeeded" else "quarantined"
            yield "settles", state._replace(place=place) if worker.holds else state, Worker()
        else:
            removes = self._flaw == "stop-removes-mark" or (worker.at in _UNSTARTED and self._flaw != "mark-stays")
            releasing = worker._replace(release="removing" if removes else "retrying")
            if worker.at == "unstarted":
                yield "releases the delivery", state, releasing
            else:
                yield "stops, and releases the delivery", disturbed, releasing, True

    def canonical(self, state: State) -> State:
        """One state for both orders of the workers."""
        return state._replace(workers=tuple(sorted(state.workers)))

    def broken(self, state: State) -> str | None:
        """The rule that a state breaks."""
        return ONCE if state.allowed < 0 else None

    def rests(self, state: State) -> bool:
        """Whether the delivery has ended."""
        return state.place in {"acknowledged", "quarantined"}

    def describe(self, state: State) -> str:
        """The state in words."""
        workers = (f"{name} is {one.at}" for name, one in zip(NAMES, state.workers, strict=True))
        return "; ".join([f"the delivery is {state.place}", f"starts left: {state.allowed}", *workers])


def _asked(state: State) -> State:
    return state._replace(allowed=state.allowed + 1, requests=state.requests - 1)
