"""Which database errors are temporary; the SQLSTATE decides, never the message."""

from __future__ import annotations

from typing import Final

import psycopg

_TRANSIENT: Final = frozenset(
    {
        "40001",  # serialization failure
        "40P01",  # deadlock
        "55P03",  # lock timeout
        "57014",  # statement timeout
        "25006",  # read-only: the server was demoted, and the next connection finds its successor
    }
)
_TRANSIENT_CLASSES: Final = ("08", "53", "57P")


def is_transient(error: BaseException) -> bool:
    """Whether the same call may succeed a little later."""
    if isinstance(error, psycopg.Error):
        code = error.sqlstate
        if code is None:
            return isinstance(error, psycopg.OperationalError | psycopg.InterfaceError)
        return code in _TRANSIENT or code.startswith(_TRANSIENT_CLASSES)
    return isinstance(error, TimeoutError | OSError)
