"""Protects a transaction from the application code that runs inside it.

A handler that committed by itself would store its writes without a receipt. One that changed a session parameter, such
as the role or `search_path`, would affect the next event.

`HandlerTransaction` calls `begin` before its handlers, and `finish` or `commit` after them. The server refuses COMMIT
between `begin` and `finish`, and refuses `finish` in any other transaction. Parameters that a handler changed are
restored. Most changes are seen by the *statement monitor*, which reads the text of each statement that a handler sends
(`database/statement_monitor.py`). One made inside a function or trigger is found by comparing values at the end.
Setting the monitor's `discard` keeps the connection from being used again.

For example, a handler runs `SET LOCAL statement_timeout = '1s'`. The monitor sees it, so no other handler follows in
this transaction, and `restore` sets the value back before the receipt is written. Had a trigger changed it in a
transaction of several events, later handlers might have run with it. `finish` would then raise `StateChanged`, and the
events would run again, one to a transaction.
"""

import math
from collections.abc import Coroutine, Iterable, Sequence
from datetime import datetime
from time import monotonic
from typing import Any, Final
from uuid import UUID

from seapost.database.statement_monitor import StatementMonitor
from seapost.inbox.failures import StateChanged
from seapost.store import handler_transaction as store
from seapost.store.inbox import KnownReceipt, NewReceipt

LOCK_TIMEOUT_MILLISECONDS: Final = 50
"""A transaction of several events gives up its locks long before the server would look for a deadlock."""
INSPECT_EVERY_SECONDS: Final = 60.0
PARAMETERS_MAX: Final = 200

_LOCK_TIMEOUT: Final = f"{LOCK_TIMEOUT_MILLISECONDS}ms"
_NEEDED_BY_RECEIPT: Final = ("role", "client_encoding", "synchronous_commit", "statement_timeout", "lock_timeout")
_BUILT_IN: Final = (*_NEEDED_BY_RECEIPT, "search_path", "timezone", "datestyle", "session_replication_role")


class DatabaseTraits:
    """What an inbox has learned about the code in its database; shared by its transactions.

    Attributes:
        parameters: compared before and after the handlers.
        has_subtransactions: a function has an EXCEPTION block, so any statement may open a subtransaction.
        hides_changes: a function or trigger changes a parameter, so values must be compared before each COMMIT.
        hide_lock_waits: event classes whose batch handler may have caught the error of `LOCK_TIMEOUT_MILLISECONDS`,
            and skipped a write. Such a handler runs without that timeout from then on.
    """

    def __init__(self) -> None:
        self.parameters: tuple[str, ...] = _BUILT_IN
        self.has_subtransactions = self.hides_changes = False
        self.hide_lock_waits: set[type] = set()
        self._inspected_at = -math.inf

    async def refresh(self, connection: store.AnyConnection) -> None:
        """Read the catalog, unless that was done recently."""
        if monotonic() - self._inspected_at > INSPECT_EVERY_SECONDS:
            names, self.has_subtransactions = await store.inspect(connection)
            self.hides_changes |= bool(names)
            self.watch(names)
            self._inspected_at = monotonic()

    def watch(self, names: Iterable[str]) -> None:
        """Compare these parameters too."""
        self.parameters = tuple(dict.fromkeys((*self.parameters, *names)))[:PARAMETERS_MAX]


class Guard:
    """The guard of one open transaction.

    Args:
        is_shared: more than one handler call runs in the transaction.
    """

    def __init__(
        self, connection: store.AnyConnection, monitor: StatementMonitor, traits: DatabaseTraits, *, is_shared: bool
    ) -> None:
        self._connection = connection
        self._monitor = monitor
        self._traits = traits
        self._is_shared = is_shared
        self._values: dict[str, str] = {}
        self._restored_at_commit: set[str] = set()
        self.found_change = False

    async def begin(
        self, consumer: str, events: Sequence[tuple[UUID, bytes]], *, short_locks: bool = False
    ) -> tuple[dict[UUID, KnownReceipt], datetime]:
        """Lock the events and block COMMIT; return the known receipts and the time that new ones will carry.

        With `short_locks`, a statement fails once it has waited `LOCK_TIMEOUT_MILLISECONDS` for a lock.
        """
        await self._traits.refresh(self._connection)
        names = self._traits.parameters
        lock_timeout = _LOCK_TIMEOUT if short_locks else None
        known, committed_at, values = await store.begin(
            self._connection, consumer=consumer, events=events, lock_timeout=lock_timeout, parameters=names
        )
        self._values = dict(zip(names, values, strict=True))
        return known, committed_at

    async def accept(self) -> None:
        """Take the present parameter values as those that every handler should see."""
        names = list({*self._values, *self._monitor.parameters})
        self._values = dict(zip(names, await store.read(self._connection, names), strict=True))
        self._monitor.parameters.clear()

    async def restore(self, *, at_commit: bool) -> None:
        """Undo changes to parameters; with `at_commit`, deferred triggers still see the handler's values.

        Raises:
            StateChanged: a change in a shared transaction cannot be attributed to the last handler.
        """
        seen = set(self._monitor.parameters)
        unknown = seen - self._values.keys()
        values: dict[str, str | None] = {**self._values, **dict.fromkeys(unknown)}
        late = [name for name in values if at_commit and name not in _NEEDED_BY_RECEIPT]
        may_be_local = self._monitor.starts_with_local_values  # such a value must not become the session's
        locally = seen if may_be_local and not self._monitor.has_lasting_parameter else set[str]()
        changed = await store.restore(self._connection, values, at_commit=late, locally=locally) - {"lock_timeout"}
        self._monitor.discard |= may_be_local and bool(changed - locally)
        self._restored_at_commit.update(late)
        self._traits.watch(unknown)
        self._monitor.parameters.clear()
        self._monitor.discard |= bool(unknown)  # their earlier values may not have been the defaults
        self.found_change |= bool(changed)
        if self._is_shared and changed - seen:
            raise StateChanged

    async def finish(self, consumer: str, receipts: Sequence[NewReceipt]) -> None:
        """Write the receipts and allow COMMIT.

        Raises:
            SeapostError: a handler ended the transaction.
            StateChanged: as `restore`.
        """
        names = [name for name in self._values if name not in self._restored_at_commit]
        values = await store.finish(self._connection, consumer=consumer, receipts=receipts, parameters=names)
        found = set(zip(names, values, strict=True))
        if not self._traits.has_subtransactions:  # otherwise a deferred trigger could catch the timeout during COMMIT
            found.discard(("lock_timeout", _LOCK_TIMEOUT))
        if not found <= self._values.items():
            if self._values["synchronous_commit"] == "off":
                del self._values["synchronous_commit"]  # `finish` turned it on for this commit
            await self.restore(at_commit=True)

    async def commit(self, consumer: str, receipts: Sequence[NewReceipt]) -> None:
        """Write the receipt of one event whose handler only read and wrote rows, and commit in the same round trip."""
        values = await store.commit(self._connection, consumer=consumer, receipts=receipts, parameters=self._values)
        if values != list(self._values.values()):  # too late to restore them
            self._traits.hides_changes = self._monitor.discard = self.found_change = True


def run_blocking[ResultT](coroutine: Coroutine[Any, Any, ResultT]) -> ResultT:
    """Run a coroutine that works on a blocking connection and therefore never suspends."""
    try:
        coroutine.send(None)
    except StopIteration as stop:
        return stop.value
    raise AssertionError("a coroutine on a blocking connection suspended")
