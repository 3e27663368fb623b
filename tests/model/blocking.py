"""The world of a blocked event loop. Unlike the others it has a clock, whose tick is the interval between renewals.

Time passes only after a due renewal has been made, if the loop or the thread can make it. A lease that is lost for
another reason is the world of deliveries.
"""

from collections.abc import Iterator
from typing import Final, NamedTuple

from tests.model.explore import STUCK, Step

LEASE_TICKS: Final = 3
CALL_TICKS: Final = 2
BLOCKED_TICKS_MAX: Final = 10 * LEASE_TICKS
KEPT: Final = "a blocked event loop loses no lease until it counts as dead"
FLAWS: Final = {
    "no-renewal-thread": ("only the event loop renews", KEPT),
    "impatient-call": ("a call times out before its inbox can answer", KEPT),
    "endless-renewal": ("the thread renews however long the loop is blocked", STUCK),
}


class State(NamedTuple):
    """One worker whose function runs. Ages are in ticks; `block_age` is that of the present block."""

    loop: str = "running"
    lease_age: int = 0
    call_age: int = 0
    block_age: int = 0
    was_dead: bool = False
    ending: str = ""


class BlockingWorld:
    """The protocol as built, or with one of `FLAWS`."""

    name = "blocked loop: one function, and a thread that renews its lease"

    def __init__(self, flaw: str | None = None) -> None:
        self._flaw = flaw

    def start(self) -> State:
        """The function has just started."""
        return State()

    def steps(self, state: State) -> Iterator[Step[State]]:
        """Every step of the loop, the thread, the clock and another worker."""
        if state.ending:
            return
        is_running = state.loop == "running"
        is_patient = state.block_age < BLOCKED_TICKS_MAX or self._flaw == "endless-renewal"
        if state.lease_age and (is_running or (is_patient and self._flaw != "no-renewal-thread")):
            yield Step(("the loop" if is_running else "the thread", "renews"), state._replace(lease_age=0))
        elif not (is_running and state.call_age == CALL_TICKS):
            yield Step(("time passes",), _later(state))
        if state.lease_age == LEASE_TICKS:
            yield Step(("another worker recovers the lease",), state._replace(ending="taken over"))
        if is_running:
            yield from self._loop(state)
        elif state.loop == "blocked":
            yield Step(("the loop resumes",), state._replace(loop="running", block_age=0))

    def _loop(self, state: State) -> Iterator[Step[State]]:
        yield Step(("the function returns",), state._replace(ending="acknowledged"))
        yield Step(("a function blocks the loop",), state._replace(loop="blocked"), fault=True)
        yield Step(("a function blocks the loop for ever",), state._replace(loop="dead"), fault=True)
        if state.call_age:
            yield Step(("the inbox answers that the function runs, and is called again",), state._replace(call_age=0))
        if state.call_age == CALL_TICKS and self._flaw == "impatient-call":
            yield Step(("the call times out, and releases the lease",), state._replace(ending="taken over"))

    def canonical(self, state: State) -> State:
        """No names can be exchanged."""
        return state

    def broken(self, state: State) -> str | None:
        """The rule that a state breaks."""
        return KEPT if state.ending == "taken over" and not state.was_dead else None

    def rests(self, state: State) -> bool:
        """Whether the function has returned, or another worker has it."""
        return bool(state.ending)

    def describe(self, state: State) -> str:
        """The state in words."""
        return f"the loop is {state.loop}; the delivery is {state.ending or 'leased'}"


def _later(state: State) -> State:
    block_age = min(state.block_age + (state.loop != "running"), BLOCKED_TICKS_MAX)
    return state._replace(
        lease_age=min(state.lease_age + 1, LEASE_TICKS),
        call_age=min(state.call_age + 1, CALL_TICKS),
        block_age=block_age,
        was_dead=state.was_dead or block_age == BLOCKED_TICKS_MAX,
    )
