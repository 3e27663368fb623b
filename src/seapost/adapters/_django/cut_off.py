"""Takes the connections of a call that has timed out, and remembers whether that has made a query fail (DJG-04)."""

from __future__ import annotations

from collections.abc import Callable, Generator
from contextlib import contextmanager, suppress
from functools import partial
from typing import Any, Final

from psycopg import Error, OperationalError
from psycopg.pq import TransactionStatus

from seapost.database.cancellation import abort_connection
from seapost.inbox.caller import CALLER, Caller
from seapost.inbox.failures import HandlerTimedOut
from seapost.inbox.link import CANCEL_SECONDS

_INCOMPLETE: Final = set[Caller]()
"""The running calls in which a query has failed because of a cut-off."""


@contextmanager
def checking(caller: Caller) -> Generator[None]:
    """Surround one call."""
    try:
        yield
        require_complete()
    finally:
        _INCOMPLETE.discard(caller)


def require_complete() -> None:
    """After a task or effect has returned: it may have caught the errors of a cut-off, and skipped that work."""
    if (caller := CALLER.get(None)) in _INCOMPLETE and not caller.must_finish:
        raise HandlerTimedOut


def refusal(caller: Caller) -> OperationalError:
    """The error for a call that asks for another connection."""
    _INCOMPLETE.add(caller)
    return OperationalError("This call has timed out, and its connection was closed to free capacity for another.")


def close_from_outside(driver: Any, caller: Caller) -> None:  # noqa: ANN401 - psycopg's
    """A busy backend notices only a cancel request. The call's own thread leaves libpq once the socket is shut."""
    for name in ("wait", "_check_connection_ok"):  # every later query fails in one of them, also without Django
        setattr(driver, name, partial(_noting_failure, caller, getattr(driver, name)))
    if driver.lock.locked():  # a query is under way
        _INCOMPLETE.add(caller)
    with suppress(Error):
        if driver.pgconn.transaction_status == TransactionStatus.ACTIVE:
            driver.cancel_safe(timeout=CANCEL_SECONDS)
    abort_connection(driver)
    if driver.lock.acquire(timeout=CANCEL_SECONDS):
        driver.close()
        driver.lock.release()


def _noting_failure(caller: Caller, method: Callable[..., object], *arguments: object, **options: object) -> object:
    try:
        return method(*arguments, **options)
    except Error:
        _INCOMPLETE.add(caller)
        raise
