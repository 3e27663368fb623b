"""Notices that a runner's event loop, which sends the heartbeats, was blocked, and by which function."""

import logging
from collections import defaultdict
from collections.abc import Coroutine, Generator
from time import monotonic
from types import coroutine
from typing import Any, Final

from orbit.sdk.values import TaskClaim

BLOCKED_SECONDS_MIN: Final = 3.0
"""A shorter block costs no lease: the shortest lasts 5 seconds, and is renewed three times in that period."""

_log: Final = logging.getLogger("orbit.sdk.runner")


class LoopWatch:
    """The blocks that each running attempt has met since its last heartbeat."""

    def __init__(self) -> None:
        self._ticked_at = monotonic()
        self._functions: dict[TaskClaim, str] = {}
        self._step_seconds = defaultdict[str, float](float)
        self._blocks: dict[TaskClaim, str] = {}

    def add(self, claim: TaskClaim, function: object) -> None:
        """Watch an attempt until `remove`."""
        self.tick()
        self._functions[claim] = getattr(function, "__qualname__", type(function).__qualname__)

    def remove(self, claim: TaskClaim) -> None:
        """Its result is about to be sent, after which a refused heartbeat means nothing."""
        self._functions.pop(claim, None)
        self.renewed(claim)

    def tick(self) -> None:
        """Call whenever the loop runs. If no function's own steps explain a block, all running ones are named."""
        before, self._ticked_at = self._ticked_at, monotonic()
        if (seconds := self._ticked_at - before) > BLOCKED_SECONDS_MIN:
            found = {name for name, held in self._step_seconds.items() if held > seconds / 10}
            cause = f"{'by' if found else 'during'} {', '.join(sorted(found or set(self._functions.values())))}"
            self._blocks |= dict.fromkeys(self._functions, f"the event loop was blocked for {seconds:.0f} s {cause}")
        self._step_seconds.clear()

    def was_blocked(self, claim: TaskClaim) -> bool:
        """Whether the attempt may have missed its heartbeats."""
        self.tick()
        return claim in self._blocks

    def renewed(self, claim: TaskClaim) -> None:
        """The lease has outlasted the block."""
        self._blocks.pop(claim, None)

    def lost(self, claim: TaskClaim) -> None:
        """The server has refused a heartbeat."""
        if block := self._blocks.pop(claim, None):
            _log.warning(
                "task %s lost its lease: %s; run blocking code in a synchronous function", claim.task_id, block
            )

    @coroutine
    def timed(self, claim: TaskClaim, call: Coroutine[Any, Any, object]) -> Generator[Any, None, object]:
        """Await the attempt's coroutine, and count how long its steps block the loop."""
        name, error = self._functions.get(claim, ""), None  # a timed-out attempt has been removed
        while True:
            began = monotonic()
            try:
                awaited = call.send(None) if error is None else call.throw(error)
            except StopIteration as stop:
                return stop.value
            finally:
                self._step_seconds[name] += monotonic() - began
            try:
                error = yield awaited
            except BaseException as thrown:  # noqa: BLE001 - such as a cancellation, which the call must receive
                error = thrown
