"""Decides whether an error in leaving an effect's `context` fails the effect."""

from __future__ import annotations

from collections.abc import Callable, Generator
from contextlib import AbstractContextManager, contextmanager
from traceback import walk_tb

import psycopg
from sqlalchemy.exc import DBAPIError

from seapost.adapters._other_sessions import reporting_lost_writes, uncommitted_places


@contextmanager
def around_effect(context: Callable[[], AbstractContextManager[object]]) -> Generator[None]:
    """A function that has returned and left nothing to commit has succeeded, even if its session cannot be closed."""
    is_complete = False
    with reporting_lost_writes():
        try:
            with context():
                yield
                is_complete = not uncommitted_places()
        except DBAPIError as error:
            if not (is_complete and _is_lost_rollback(error)):
                raise


def _is_lost_rollback(error: DBAPIError) -> bool:
    """Any other statement may have been on the way to a commit, and so may an earlier error that this one replaces."""
    earlier = error.__context__
    while isinstance(earlier, psycopg.Error):
        earlier = earlier.__context__
    functions = {frame.f_code.co_name for frame, _ in walk_tb(error.__traceback__)}
    return error.connection_invalidated and "do_rollback" in functions and earlier is None
