"""The interface of an adapter, which lets handlers use SQLAlchemy, Django or asyncpg; see `seapost.adapters`.

The adapter opens a transaction of its library. The inbox writes the receipts in that same transaction, so they commit
or roll back together with the handlers' writes.

For example, with `Inbox(..., transactions=SessionTransactions(...))`, the inbox enters `open()` in a thread, calls the
handler with the `handed` session, calls `flush`, and writes the receipt on the connection in `link`. Leaving the block
commits. To "guard" that transaction is to keep the handler from committing it (`transactions/guard.py`).

Effects run without a transaction, and so do `prepare` functions, which do a handler's slow work before its transaction
begins. They may still use the library, so an adapter can surround them too, with `outside` and `wrap_effect`.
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
"""A thread counts as idle after this long without a call."""


_logged: Final[set[type[Exception]]] = set()


def clean_up(occasion: Occasion) -> None:
    """Do what frameworks do between requests, such as closing Django's old connections, in the current thread."""
    for one in CLEAN_UPS:
        try:
            one(occasion)
        except Exception as error:  # noqa: BLE001 - the call's outcome does not depend on it
            if type(error) not in _logged:
                _logged.add(type(error))
                get_logger("seapost.inbox").warning(LogEvent.CLEAN_UP_FAILED, exc_info=error)


class Opened(Protocol):
    """One open transaction of a synchronous library."""

    @property
    def handed(self) -> Any:  # noqa: ANN401 - each library has its own
        """What a handler gets as its first argument."""
        ...

    @property
    def link(self) -> Link:
        """The driver's connection, on which the inbox guards the transaction and writes the receipts."""
        ...

    def flush(self) -> None:
        """Send the writes that the last handler has left in the library's buffer. Raises if that fails."""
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
        """Send the writes that the last handler has left in the library's buffer. Raises if that fails."""
        ...


class Adapter:
    """What both kinds of adapter tell the inbox about their connections."""

    effect_permits: Permits | None = None
    """A semaphore for how many effects hold a connection at once, if the adapter lends them any."""

    def shared_pool(self) -> tuple[object, int]:
        """The pool and its size, if the application uses it too, so that inboxes leave a part free. Else size 0."""
        return None, 0


class Transactions(Adapter, ABC):
    """Opens the transactions of an inbox whose handlers are synchronous."""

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
        """Wrap an effect or `prepare` function, synchronous or not. Workers and tests call the result."""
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
        """Release what was kept for the next transaction. A handler that hangs may still be inside `open`."""


class AsyncTransactions(Adapter, ABC):
    """Opens the transactions of an inbox whose handlers are `async def`."""

    @abstractmethod
    def open(self) -> AbstractAsyncContextManager[AsyncOpened]:
        """Begin; commit at the end of the block, roll back when it raises. Raises unless the commit is certain."""
