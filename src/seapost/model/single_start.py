"""Lets an effect with one attempt start once, whatever becomes of its worker (DLV-27).

Before the function starts, its lease gets a *start record*: the attempt is counted as failed in advance. However that
lease ends, a later claim finds the attempt used, and only looks for the receipt. A redelivery counts from zero again.
"""

from collections.abc import Awaitable, Callable


class SingleStart:
    """The start record of one claim. The inbox and the dispatcher use it on the same event loop.

    Args:
        write: stores whether the function has started, or with None that it waits. False if the lease is lost.
        is_alone: the claim has no other delivery, so the loss of its lease would use the attempt.

    Attributes:
        is_spent: the function may have started, and must not start again.
    """

    def __init__(self, write: Callable[[bool | None], Awaitable[bool]], *, is_spent: bool, is_alone: bool) -> None:
        self._write, self.is_spent, self._is_alone = write, is_spent, is_alone
        self._is_sent = self._is_released = False

    async def postpone(self) -> None:
        """The function must wait for a slot. A kill in that time must not fail it."""
        if self._is_alone:
            await self._write(None)

    async def record(self) -> bool:
        """Commit the start record, and return whether the function may start."""
        if self.is_spent or self._is_released:
            return False
        self._is_sent = True
        self.is_spent = await self._write(True) and not self._is_released  # noqa: FBT003 - its only argument
        return self.is_spent

    def revoke(self) -> None:
        """The function has asked for another start, or this process could not call it."""
        self.is_spent = False

    def release(self) -> bool:
        """The delivery goes back to the queue. Returns whether a start record must be removed first."""
        self._is_released = True
        return self._is_sent and not self.is_spent
