"""Lets a destination's loop sleep while nothing is due, and wakes it when an event is appended (F72).

The loop (`loop.py`) calls `rest` after an empty claim, and `claimed` after any other. To *nudge* is to end its wait, as
the listener does at a notification.

NOTIFY takes a server-wide lock at commit, which slows concurrent producers. So an append notifies only while a
dispatcher has *declared* that it sleeps, by taking an advisory lock on its LISTEN connection. Each append tests that
lock. A busy dispatcher withdraws its declaration, because it will claim again anyway.

After an empty claim, the dispatcher declares and claims once more. It then waits for a notification, but by default
also claims after 5 and 50 ms, to find appends that tested the lock before the declaration and committed after it. From
then on it is *idle*. Notifications can be lost, so `poll.py` wakes it too. A claim that empties the queue leads
straight back to this wait, so a lone event costs one claim.

The lock is refused while an append tests it, in which case the dispatcher claims and tries again, or while another
dispatcher holds it, in which case both get the notifications.
"""

import asyncio
import random
import time
from collections.abc import Awaitable, Callable, Sequence
from typing import Final

from seapost.database.listener import ChannelListener
from seapost.dispatcher.stopping import Stopping, wait_for
from seapost.telemetry.log_events import LogEvent
from seapost.telemetry.logging import get_logger

POLL_JITTER: Final = 0.1
DECLARATIONS_MAX: Final = 3
REST_SECONDS_MIN: Final = 0.003
"""Deliveries that follow each other more closely make a dispatcher busy, and appends then save their NOTIFY."""

_LOG: Final = get_logger("seapost.dispatcher")


class Wake:
    """The waits of one destination. One task at a time may `rest` or `pause`; any task may `nudge`.

    Attributes:
        is_idle: the waits of `poll_seconds` are used up, and only a nudge ends the present one.
    """

    def __init__(
        self,
        destination: str,
        listener: ChannelListener | None,
        *,
        poll_seconds: Sequence[float],
        stopping: Stopping,
        rng: random.Random,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self._destination = destination
        self._listener = listener
        self._poll_seconds = tuple(poll_seconds)
        self._stopping = stopping
        self._rng, self._clock = rng, clock
        self._nudged = asyncio.Event()
        self._declared_on: int | None = None  # a declaration lasts only as long as its connection
        self._stage = 0
        self._refusals = 0
        self._rested = True
        self.is_idle = False

    @property
    def declared(self) -> bool:
        """Whether this process has declared sleep on the current connection."""
        listener = self._listener
        return listener is not None and listener.connected and self._declared_on == listener.connections

    def nudge(self) -> None:
        """End the current wait, because a delivery may be due or the dispatcher is stopping."""
        self._nudged.set()

    def restart(self) -> None:
        """Nudge, and go through the short waits again if the next claim is empty.

        That claim may miss a due delivery, because another claim has its tenant locked for a moment.
        """
        self._stage = 0
        self.nudge()

    async def rest(self) -> None:
        """After an empty claim, wait until it is time for the next one."""
        if (listener := self._listener) is not None and listener.connected and not self.declared:
            if await self._declare(listener):
                return  # claim once more: what committed before the declaration did not notify
            if listener.connected and self._refusals < DECLARATIONS_MAX:
                return  # the lock may have been refused only because an append was testing it
        self._rested = True
        if self._stage < len(self._poll_seconds):
            self._stage += 1
            await self.wait(self._poll_seconds[self._stage - 1] * self._rng.uniform(1.0 - POLL_JITTER, 1.0))
        else:
            self.is_idle = True
            await self.wait(None)
            self.is_idle = False

    async def claimed(self, *, slots_left: bool, is_partial: bool = False) -> None:
        """Record a successful claim. If it has emptied the queue and appends still notify, rest as after an empty one.

        The dispatcher is busy, and withdraws its declaration, after two claims without a rest between them, or if it
        may start no further batch (`slots_left`). `is_partial` says that the claim took everything that was due.
        """
        is_busy, self._rested = not self._rested or not slots_left, False
        if is_partial and not is_busy and self._listener is not None and self._listener.connected:
            began_at = self._clock()
            await self.rest()
            self._rested = self._clock() - began_at >= REST_SECONDS_MIN
            return
        self._stage = self._refusals = 0
        if is_busy:
            await self.withdraw()

    async def pause(self, seconds: float) -> None:
        """Wait for a reason other than an empty queue; appends need not notify meanwhile."""
        await self.withdraw()
        await self.wait(seconds)

    async def linger(self, seconds: float) -> None:
        """Wait for more deliveries to become due. Only a stop ends this early."""
        if seconds > 0:
            await wait_for(self._stopping.requested, seconds)

    async def withdraw(self) -> None:
        """End the declaration, if there is one."""
        if self._listener is not None and self.declared:
            self._declared_on = None
            await self._ask(self._listener.withdraw)

    async def _declare(self, listener: ChannelListener) -> bool:
        session = listener.connections
        if await self._ask(listener.declare):
            self._declared_on = session
            self._stage = self._refusals = 0
            return self.declared
        self._refusals += 1
        return False

    async def _ask(self, question: Callable[[str], Awaitable[bool]]) -> bool:
        """Declare or withdraw. An error is only logged, because polling continues."""
        try:
            return await question(self._destination)
        except Exception as error:  # noqa: BLE001 - a missing right or a defect must not stop the claims
            _LOG.warning(LogEvent.LISTENER_LOST, destination=self._destination, exc_info=error)
            return False

    async def wait(self, seconds: float | None) -> None:
        """Wait for a nudge, or at most so long."""
        if self._stopping.requested.is_set():
            return
        timer = None if seconds is None else asyncio.get_running_loop().call_later(seconds, self._nudged.set)
        try:
            await self._nudged.wait()
        finally:
            if timer is not None:
                timer.cancel()
        self._nudged.clear()  # only here, just before a claim, so that no notification is ever forgotten
