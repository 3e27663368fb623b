"""Maps the SQLSTATEs that the database functions raise to the exceptions of `seapost.model.errors`.

Errors are identified by SQLSTATE, never by message text. The SQL standard leaves class `SP` to implementations.
psycopg raises such a code as a plain `DatabaseError` with `.sqlstate`, so one dictionary maps it.
"""

from collections.abc import Generator, Iterator, Mapping
from contextlib import contextmanager
from types import MappingProxyType, TracebackType
from typing import Final

import psycopg

from seapost.database.advice import not_routed, schema_missing
from seapost.model.errors import EventNotRoutable, NoActiveDeliverySet, SchemaMissing, SeapostError

SQLSTATE_LENGTH: Final = 5
_UNAVAILABLE: Final = frozenset({"25006", "25P03", "25P04"})
"""Read-only transaction, idle-in-transaction timeout, transaction timeout: no `OperationalError` in psycopg."""


class DatabaseReadOnly(psycopg.errors.ReadOnlySqlTransaction):
    """A transaction was read-only from its start: writes are frozen, or the server is a standby."""


def _subclasses(base: type[SeapostError]) -> Iterator[type[SeapostError]]:
    for child in base.__subclasses__():
        yield child
        yield from _subclasses(child)


def build_registry(base: type[SeapostError] = SeapostError) -> Mapping[str, type[SeapostError]]:
    """Collect every error below `base` that names a SQLSTATE of its own, ordered by code.

    Raises:
        ValueError: two errors share a code, or a code is not five characters of class `SP`.
    """
    found: dict[str, type[SeapostError]] = {}
    for error in _subclasses(base):
        code = error.__dict__.get("sqlstate")
        if code is None:
            continue
        if not isinstance(code, str) or len(code) != SQLSTATE_LENGTH or not code.startswith("SP") or not code.isalnum():
            raise ValueError(f"{error.__name__}: {code!r} is not a SQLSTATE of class SP")
        if code in found:
            raise ValueError(f"{error.__name__} and {found[code].__name__} share the SQLSTATE {code}")
        found[code] = error
    return MappingProxyType(dict(sorted(found.items())))


REGISTRY: Final[Mapping[str, type[SeapostError]]] = build_registry()
"""SQLSTATE → exception class."""


def error_for(error: psycopg.Error) -> SeapostError | None:
    """The Seapost error that a database function raised, or None for any other error.

    The message and detail are those that the function raised.
    """
    return error_of(error.sqlstate, error.diag.message_primary, error.diag.message_detail)


def error_of(sqlstate: str | None, message: str | None, detail: str | None) -> SeapostError | None:
    """The Seapost error with this SQLSTATE, for any driver; None if the code is not Seapost's."""
    kind = REGISTRY.get(sqlstate or "")
    if kind in {EventNotRoutable, NoActiveDeliverySet}:
        message = not_routed(message or "", has_routes=kind is EventNotRoutable)
    return None if kind is None else kind(message, detail=detail)


def driver_error(error: BaseException) -> BaseException | None:
    """The innermost cause that has a SQLSTATE, possibly `error` itself: the driver error that a library wrapped."""
    return next((one for one in reversed(causes_of(error)) if sqlstate_of(one) is not None), None)


def causes_of(error: BaseException) -> list[BaseException]:
    """The error, and those that it was raised from; the innermost last."""
    causes: dict[int, BaseException] = {}  # `raise error from error` makes a cycle
    cause: BaseException | None = error
    while cause is not None and id(cause) not in causes:
        causes[id(cause)], cause = cause, cause.__cause__
    return [*causes.values()]


def sqlstate_of(error: BaseException) -> str | None:
    """The code that psycopg and asyncpg call `sqlstate` and psycopg2 `pgcode`; None for any other error."""
    code = getattr(error, "sqlstate", None) or getattr(error, "pgcode", None)
    return code if isinstance(code, str) else None


def is_unavailable(error: BaseException) -> bool:
    """Whether the database is down, overloaded, read-only or timed out: a server answers 503 for these, not 500."""
    if isinstance(error, psycopg.OperationalError | psycopg.InterfaceError):
        return True
    return sqlstate_of(error) in _UNAVAILABLE


def is_from_outage(error: BaseException) -> bool:
    """`is_unavailable`, also for an error that Django, SQLAlchemy or a handler has raised from the driver's."""
    return any(map(is_unavailable, causes_of(error)))


class _Translated:
    """See `translated`; it holds no state, so one instance serves every caller."""

    __slots__ = ()

    def __enter__(self) -> None:
        return None

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        if isinstance(error, psycopg.Error):
            ours = error_for(error)
            if ours is not None:
                raise ours from error


_TRANSLATED: Final = _Translated()


def translated() -> _Translated:
    """Context manager: raise the Seapost error in place of a psycopg error of class `SP`.

    Synchronous, and may surround awaits. Other exceptions propagate unchanged.
    """
    return _TRANSLATED


@contextmanager
def translated_cause() -> Generator[None]:
    """Translate an error of any driver, or of a library that wraps one, in an application's own transaction.

    The driver's error is the innermost cause that has a SQLSTATE. It becomes the new error's cause, because a wrapper's
    message may quote the parameters, which are whole events. Other exceptions propagate unchanged.
    """
    try:
        yield
    except Exception as error:
        cause = driver_error(error)
        ours = None if cause is None else _error_for(cause)
        if ours is None:
            if cause is not None and "permission denied for schema seapost" in str(cause):
                error.add_note("A role that appends or enqueues, also after SET ROLE, needs GRANT seapost_producer.")
            raise
        raise ours from cause


def _error_for(error: BaseException) -> SeapostError | None:
    """The Seapost error for a driver error; asyncpg keeps message and detail on the error, the others in `diag`."""
    if sqlstate_of(error) == psycopg.errors.InvalidSchemaName.sqlstate:  # no schema check precedes an append
        return SchemaMissing(schema_missing())
    diagnostic = getattr(error, "diag", None)
    if diagnostic is None:
        return error_of(sqlstate_of(error), getattr(error, "message", None), getattr(error, "detail", None))
    return error_of(sqlstate_of(error), diagnostic.message_primary, diagnostic.message_detail)
