"""Fails a call whose writes through Django or SQLAlchemy would be repeated or lost.

A handler's writes happen once only if they commit with its receipt. A write that commits apart from the receipt is
refused before it is sent. One that is never committed shows when the function returns.

For example, a handler gets a psycopg connection, but calls Django's `Model.save()`. Django would commit that on its own
connection, and a retry would repeat it, so the write raises. Or a task adds a row to an SQLAlchemy session, and closes
it without a commit. The task then fails with `NotCommitted`, instead of succeeding with its row lost.

The inbox surrounds each call with a `WriteWatch`. The *observers* are modules of `seapost.adapters` that hook into the
two libraries. They find the watch with `current_watch`, and report writes, commits and rollbacks to it. A *projection*
is an inbox that derives tables from events, and a *rebuild* applies its past events again.
"""

import asyncio
import re
import sys
from collections.abc import Callable, Iterable
from contextlib import suppress
from contextvars import ContextVar
from functools import cache
from importlib import import_module
from inspect import currentframe
from traceback import walk_stack
from typing import Any, Final, NamedTuple

from seapost.database.statement_monitor import text_of
from seapost.inbox.failures import NotCommitted
from seapost.model.errors import InvalidSetting
from seapost.model.jobs import JOB_ONLY

COMMIT_IS_REPLACED: Final = ContextVar("seapost_commit_is_replaced", default=False)
"""Set in a test whose sessions only flush, where no write ever looks committed."""
_WATCH: Final[ContextVar[WriteWatch | None]] = ContextVar(f"{JOB_ONLY}watch", default=None)
_OBSERVERS: Final = {"sqlalchemy": "seapost.adapters._job_writes", "django.db": "seapost.adapters._django.guard"}
_MAY_REPEAT: Final = frozenset({"logging", "django.core.cache.backends.db"})
_QUOTED: Final = re.compile(r"""--[^\n]*|/\*.*?\*/|'[^']*'|"[^"]*"|`[^`]*`""", re.DOTALL)
_WRITE: Final = re.compile(
    r"(?:^|;)(?![\s(]*(?:(?:select|with|values|table|show|explain|set|reset|begin|start|commit|rollback|savepoint"
    r"|release|declare|fetch|close|pragma)\b|;|$))"
    r"|\b(?:into|delete\s+from|update\s+(?!of\b)[^;()]*?\bset)\b"
)


def is_write(statement: object) -> bool:
    """Whether the text of a statement changes data. It does not show what a function in a query does."""
    return _WRITE.search(keywords_of(statement)) is not None


def keywords_of(statement: object) -> str:
    """The text of a statement in lower case, without comments, strings and quoted names."""
    return _QUOTED.sub(" ", text_of(statement)).lower()


class _ProjectionWritesApart(InvalidSetting):
    advice = (
        "A projection's handler must write with `transaction.execute`. A write through Django or SQLAlchemy commits "
        "apart from the receipt, so a retry or a rebuild would repeat it."
    )


class _AdapterMissing(InvalidSetting):
    advice = (
        "The handler writes through Django, which commits apart from the receipt, so a retry would repeat the write. "
        "Give the Inbox transactions=DjangoTransactions(), or write with `transaction.execute`."
    )


class _Expected(NamedTuple):
    location: str
    is_uncommitted: Callable[[], bool]
    may_stay_open: bool
    task: asyncio.Task[Any] | None


class WriteWatch:
    """Surrounds one call of a handler, effect or task.

    Attributes:
        handed: the handler's connection or session; None for an effect.
        on_return: runs before the check, to note the writes that the inbox has yet to flush.
    """

    __slots__ = ("_lost", "_open", "_refusal", "handed", "is_over", "is_projection", "on_return")

    def __init__(self, handed: object = None, *, is_projection: bool = False) -> None:
        self.handed, self.is_projection, self.is_over = handed, is_projection, False
        self.on_return: Callable[[WriteWatch], None] | None = None
        self._lost: dict[frozenset[str], str] = {}  # where each lost write was made, by its tables
        self._open: dict[object, _Expected] = {}
        self._refusal: InvalidSetting | None = None

    def __enter__(self) -> None:
        load_observers()
        _WATCH.set(self)

    def __exit__(self, kind: object, *_: object) -> None:
        """Fail a function that has returned with a refused or uncommitted write. One that raised has failed already.

        A lost write raises `NotCommitted`, which is not retried, because that would repeat the function's other work.
        """
        self.is_over = True  # a task that the function started keeps its copy of the context
        if self.on_return and not kind:
            self.on_return(self)
        location = self.uncommitted_at() if not kind and (self._open or self._lost) else None
        self._open.clear()
        if self._refusal and not kind:  # the function has caught it, so the write is missing
            raise self._refusal
        if location and not COMMIT_IS_REPLACED.get():
            remedy = "Commit" if self.handed is None else "Use the session that the handler gets, or commit"
            raise NotCommitted(
                f"The function returned without committing what it wrote or enqueued at {location}. {remedy}; "
                "to discard it on purpose, call rollback()."
            )

    def expect_commit(
        self,
        key: object,
        location: str,
        is_uncommitted: Callable[[], bool] = lambda: True,
        *,
        may_stay_open: bool = False,
    ) -> None:
        """Note a write, or a session that may have one, which must be committed before the function returns.

        Args:
            location: the application's file and line, for the error.
            may_stay_open: the inbox or a test commits it later, so it is lost only if it is discarded by accident.
        """
        self._open.setdefault(key, _Expected(location, is_uncommitted, may_stay_open, _current_task()))

    def expected(self) -> list[object]:
        """The keys that `expect_commit` has noted, and that have not ended."""
        return list(self._open)

    def end(self, key: object, *, is_accident: bool = False, targets: Iterable[str] = ()) -> None:
        """Note that a write passed to `expect_commit` has been committed or discarded.

        Args:
            is_accident: it was discarded by closing its session, and not by an exception or `rollback()`.
            targets: the tables that it has written, or else its statements.
        """
        if (found := self._open.pop(key, None)) and is_accident and found.is_uncommitted():
            self._lost.setdefault(frozenset(targets), found.location)

    def note_write(self, statement: str) -> None:
        """Forget the lost writes to a table that this statement names, because it may save them, as after `merge`."""
        for targets in list(self._lost):
            if any(one in statement for one in targets):
                self._lost.pop(targets, None)

    def uncommitted_at(self) -> str | None:
        """The line of a write that is lost if the function returns now. Its background tasks may still commit."""
        for location, is_uncommitted, may_stay_open, task in list(self._open.values()):
            is_elsewhere = task is not None and not task.done() and task is not _current_task()
            if not (may_stay_open or is_elsewhere) and is_uncommitted():
                return next(iter(self._lost.values()), location)
        return next(iter(self._lost.values()), None)

    def refuse(self) -> None:
        """Raise before a write that commits apart from the receipt, unless a log handler or a cache sends it."""
        if all(frame.f_globals.get("__name__") not in _MAY_REPEAT for frame, _ in walk_stack(currentframe())):
            kind = _ProjectionWritesApart if self.is_projection else _AdapterMissing
            self._refusal = kind(kind.advice)
            raise self._refusal


def _current_task() -> asyncio.Task[Any] | None:
    try:
        return asyncio.current_task()
    except RuntimeError:  # a thread
        return None


def current_watch() -> WriteWatch | None:
    """The `WriteWatch` of the running handler, effect or task."""
    watch = _WATCH.get()
    return None if watch is None or watch.is_over else watch


def watched_projection(function: Callable[..., Any]) -> Callable[..., Any]:
    """Wrap a projection's handler in a `WriteWatch`, which then also applies when a rebuild calls it."""

    def call(transaction: object, *arguments: object) -> object:
        with WriteWatch(transaction, is_projection=True):
            return function(transaction, *arguments)

    return call


def load_observers() -> None:
    """Import the observers of the libraries in use.

    An application may use one without its adapter, or import it late.
    """
    for library, observer in _OBSERVERS.items():
        if library in sys.modules:
            _load(observer)


@cache
def _load(observer: str) -> None:
    with suppress(ImportError):  # SQLAlchemy 1 has no adapter
        import_module(observer)
