"""Tells up to which time a subscription has read all that its broker had (STR-04). Pure."""

from typing import Final

from seapost.transport.brokers.interface import SubscriptionBacklog

STUCK_SECONDS: Final = 120.0
"""A partition that stands still while intake waits this long is given up: its broker may be gone, and a Kafka group
never commits past the marker of a foreign transaction. A rebalance after a kill takes less."""


class CatchingUp:
    """Keeps one measurement of the backlog as a goal, and takes a new one once the subscription has reached it.

    Attributes:
        read_at: when the latest reached goal was measured, on the monotonic clock. None before the first.
        waited_seconds: add the time that intake spends in fetching. A busy or paused intake makes no partition stuck.
    """

    def __init__(self) -> None:
        self.read_at: float | None = None
        self.waited_seconds = 0.0
        self._goal: SubscriptionBacklog | None = None
        self._still_since: dict[tuple[int, tuple[int, float]], float] = {}

    def observe(self, backlog: SubscriptionBacklog) -> None:
        """Take the latest measurement."""
        goal, waited = self._goal or backlog, self.waited_seconds
        self._still_since = {one: self._still_since.get(one, waited) for one in backlog.spans.items()}
        unread = [
            (position, end, goal.spans.get(partition, (0, 0))[1])
            for (partition, (position, end)), since in self._still_since.items()
            if position < end and waited - since < STUCK_SECONDS
        ]
        if not unread:
            self.read_at, goal = backlog.at, backlog
        elif all(position >= wanted for position, _, wanted in unread):
            self.read_at, goal = goal.at, backlog
        elif any(end < wanted for _, end, wanted in unread):  # the partition has shrunk below the goal
            goal = backlog
        self._goal = goal
