"""Lets a handler's commit callbacks run with the session parameters that the handler has set, such as a tenant's.

The inbox's guard has undone those changes before the commit, so they are set again for the callbacks.
"""
# pyright: basic
# Django has no types of its own.

from collections.abc import Callable, Generator
from contextlib import contextmanager
from typing import Any, Final

from psycopg import Error

from seapost.database.statement_monitor import StatementMonitor, text_of
from seapost.inbox.link import Link

_READ: Final = """
select name, pg_catalog.current_setting(name, true) from unnest(%s::text[]) as name
where pg_catalog.pg_backend_pid() = %s"""
"""Returns no rows behind a pooler, where a value that is set after the commit could reach another client."""
_SWAP: Final = """
select name, pg_catalog.current_setting(name, true), pg_catalog.set_config(name, value, false)
from unnest(%s::text[], %s::text[]) as given (name, value)"""


def parameters_of(link: Link) -> dict[str, str]:
    """What the handler that has just returned may have set for the session."""
    if not link.monitor.has_lasting_parameter:
        return {}
    driver: Any = link.connection
    names = [*link.monitor.parameters, "search_path", "timezone", "role"]
    return dict(driver.execute(_READ, [names, driver.info.backend_pid]).fetchall())


@contextmanager
def running(connection: Any, link: Link, parameters: dict[str, str]) -> Generator[None]:  # noqa: ANN401 - Django's
    """Surround the callbacks. If they change the session themselves, the connection is closed afterwards."""
    monitor, before = StatementMonitor(), _swap(link.connection, parameters)

    def observe(execute: Callable[..., object], statement: object, *arguments: object) -> object:
        monitor.observe(text_of(statement))
        return execute(statement, *arguments)

    try:
        with connection.execute_wrapper(observe):
            yield
    finally:
        link.monitor.discard |= monitor.discard or monitor.has_lasting_parameter
        try:
            _swap(link.connection, before)
        except Error:
            link.monitor.discard = True


def _swap(driver: Any, values: dict[str, str]) -> dict[str, str]:  # noqa: ANN401 - psycopg's
    """Set these parameters, and return the values that they had."""
    rows = driver.execute(_SWAP, [[*values], [*values.values()]]).fetchall() if values else []
    return {name: before for name, before, _ in reversed(rows)}
