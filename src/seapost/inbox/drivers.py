"""What another database library offers so that an inbox can live in its transactions; `seapost.adapters` has them.

The library's transaction carries both, the receipts and what the handlers do, so that one commit decides over both.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable
from contextlib import AbstractAsyncContextManager, AbstractContextManager, nullcontext
from typing import Any, Final, Protocol

from seapost.inbox.effects.permits import Permits
from seapost.inbox.link import Link
from seapost.model.jobs import CLEAN_UPS, Occasion
from seapost.telemetry.log_events import LogEvent
from seapost.telemetry.logging import get_logger

CONCURRENCY: Final = 16
"""Handler transactions that an inbox runs at a time by default."""
IDLE_SECONDS: Final = 0.25
"""A thread that has had no call for so long has paused."""


_logged: Final[set[type[Exception]]] = set()


def clean_up(occasion: Occasion) -> None:
    """Call in the thread or task that runs application code of any kind, with or without an adapter."""
    for one in CLEAN_UPS:
        try:
            one(occasion)
        except Exception as error:  # noqa: BLE001 - the call's outcome does not depend on it
            if type(error) not in _logged:
                _logged.add(type(error))
                get_logger("seapost.inbox").warning(LogEvent.CLEAN_UP_FAILED, exc_info=error)


class Opened(Protocol):
    """One open transaction of a library that blocks."""

    @property
    def handed(self) -> Any:  # noqa: ANN401 - each library has its own
        """What a handler gets as its first argument."""
        ...

    @property
    def link(self) -> Link:
        """The driver's connection, on which the inbox guards the transaction and writes the receipts."""
        ...

    def flush(self) -> None:
        """Send what the handler that just ended has left unsent; raises when it cannot be."""
        ...


class AsyncOpened(Protocol):
    """One open transaction of an asynchronous library; members as `Opened`."""

    @property
    def handed(self) -> Any:  # noqa: ANN401 - each library has its own
        """What a handler gets as its first argument."""
        ...

    @property
    def link(self) -> Link:
        """The driver's connection, on which the inbox guards the transaction and writes the receipts."""
        ...

    async def flush(self) -> None:
        """Send what the handler that just ended has left unsent; raises when it cannot be."""
        ...


class Adapter:
    """What both kinds of adapter tell the inbox about their connections."""

    effect_permits: Permits | None = None
    """Limits the effects that hold a connection, if the adapter lends them any."""

    def shared_pool(self) -> tuple[object, int]:
        """The application's pool of which inboxes may hold only a part, and its limit; 0 for no such limit."""
        return None, 0


class Transactions(Adapter, ABC):
    """Opens the transactions of an inbox whose handlers are plain functions."""

    @property
    @abstractmethod
    def threads(self) -> int:
        """How many transactions may be open at a time, each in a thread of its own."""

    @abstractmethod
    def open(self) -> AbstractContextManager[Opened]:
        """Begin; commit at the end of the block, roll back when it raises. Raises unless the commit is certain."""

    def outside(self) -> AbstractContextManager[None]:
        """Entered in its thread around each blocking effect or `prepare` function, which runs without a transaction."""
        return nullcontext()

    def wrap_effect(self, function: Callable[..., Any]) -> Callable[..., Any]:
        """What to call in place of an effect or `prepare` function, plain or asynchronous, also in tests."""
        return function

    def needs_transaction_per_event(self) -> bool:
        """Whether `open` sets up state that one event must not leave to the next."""
        return False

    def idle(self) -> None:
        """Called in a handler thread that has run out of work; it may close the connections of that thread."""

    def retire(self) -> None:
        """Called in a handler thread that is about to end."""

    @abstractmethod
    def close(self) -> None:
        """Give back what was kept for the next transaction; a handler that hangs may still be inside `open`."""


class AsyncTransactions(Adapter, ABC):
    """Opens the transactions of an inbox whose handlers are `async def`."""

    @abstractmethod
    def open(self) -> AbstractAsyncContextManager[AsyncOpened]:
        """Begin; commit at the end of the block, roll back when it raises. Raises unless the commit is certain."""
