"""An inbox whose one event type has several functions, of which each event selects one.

A `Queue` has such an inbox: all its jobs have one event type, and each job names the task that must run
(`tasks/functions.py`). `receiving/examine.py` calls `select` for each delivery.

The functions at the end work for any inbox, so that other modules need not tell the two kinds apart.
"""

from abc import ABC, abstractmethod
from collections.abc import Collection
from typing import Final

from seapost.contracts.events import Event
from seapost.inbox.handlers.handler import Handler
from seapost.inbox.inbox import Inbox

HANDLER_TIMEOUT_SECONDS: Final = 600.0
"""The default timeout. A synchronous effect that outlasts it goes on, and is not retried while it runs (DLV-23)."""


class SelectingInbox(Inbox, ABC):
    """The base class. It registers one effect, which runs for the events that select no function.

    Attributes:
        transactions_max: how many selected handlers may run at once. Selected effects share the concurrency of the
            registered effect instead.
    """

    transactions_max: int

    @property
    @abstractmethod
    def selectable(self) -> Collection[Handler]:
        """All that `select` can return."""

    @abstractmethod
    def select(self, event: Event) -> Handler | None:
        """The event's function, or None for the registered one."""


def functions_of(inbox: Inbox) -> list[Handler]:
    """Every function that the inbox can run. They decide which pools it needs."""
    return [*inbox.handlers.values(), *(inbox.selectable if isinstance(inbox, SelectingInbox) else ())]


def timeout_of(inbox: Inbox, handler: Handler) -> float:
    """How long one call of the function may run."""
    return handler.timeout_seconds or inbox.handler_timeout_seconds or HANDLER_TIMEOUT_SECONDS


def transactions_of(inbox: Inbox, connections: int) -> int:
    """The most handler transactions at a time, on a pool of that size.

    A projection, which builds tables from events, has one if it must apply them in a single order (`is_in_line`).
    """
    if inbox.is_in_line:
        return 1
    return min(connections, inbox.transactions_max) if isinstance(inbox, SelectingInbox) else connections
