"""Repeats a write that an outage of the database has failed."""
# pyright: basic
# Django has no types of its own.

import time
from collections.abc import Callable
from typing import Final

from django.db import Error, InterfaceError, InternalError, OperationalError, connections

from seapost.adapters._django.routing import project_alias
from seapost.telemetry.forwarding import is_in_loop
from seapost.telemetry.log_events import LogEvent
from seapost.telemetry.logging import get_logger

PAUSE_SECONDS_MAX: Final = 1.0
OUTAGES: Final = (InterfaceError, InternalError, OperationalError)  # the second is that of a read-only database


def reconnecting(write: Callable[[], object], *, waits: bool) -> object:
    """Outside a transaction, repeat a failed write on a new connection: once, or with `waits` until an outage ends."""
    connection = connections[project_alias()]
    is_open = connection.in_atomic_block or (connection.connection is not None and not connection.autocommit)
    failures = 0
    while True:
        try:
            return write()
        except Error as error:
            if is_open or (failures and not (waits and isinstance(error, OUTAGES))):
                raise
            if failures.bit_count() == 1:  # ever less often
                reason = "a task's result or message waits for the database"
                get_logger("seapost.inbox").warning(LogEvent.INBOX_UNAVAILABLE, reason=reason, exc_info=error)
        if not is_in_loop():  # async code has no connection
            connection.close()  # it may be broken, or stay read-only
        time.sleep(min(failures / 10, PAUSE_SECONDS_MAX))
        failures += 1
