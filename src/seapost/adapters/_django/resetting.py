"""Returns a database session to the state of a new one, in one round trip that keeps the server's cached plans."""
# pyright: basic
# Django has no types of its own.

from __future__ import annotations

from contextlib import suppress
from typing import Any, Final

from psycopg import Error, sql

_SCRIPT: Final = "seapost_reset"
_FROM_POOLER: Final = """
select * from (select name, setting from pg_catalog.pg_settings where source = 'session' and name !~ '^transaction_'
               union all select 'role', pg_catalog.current_setting('role')) as given
where pg_catalog.pg_backend_pid() <> %s"""
"""A pooler announces a process ID of its own. It applies its parameters with SET, so RESET ALL would lose them."""
_OBJECTS: Final = "close all; unlisten *; discard temp; discard sequences; select pg_catalog.pg_advisory_unlock_all();"
"""Behind a pooler, these may belong to another client."""


def remember(driver: Any, wrapper: Any) -> None:  # noqa: ANN401 - a psycopg connection, and Django's wrapper
    """Note what `reset` must restore. Call it before application code has the connection."""
    if hasattr(driver, _SCRIPT):
        return
    with suppress(Error):  # a broken connection fails the application's first query, as it would in Django
        driver.autocommit = True
        given = dict(driver.execute(_FROM_POOLER, [driver.info.backend_pid]).fetchall())
        djangos = {"TimeZone": wrapper.timezone_name, "role": wrapper.settings_dict["OPTIONS"].get("assume_role")}
        script = sql.SQL("reset role; reset all;") + sql.SQL("" if given else _OBJECTS)
        for name, value in [*given.items(), *(one for one in djangos.items() if one[1])]:
            script += sql.SQL("select pg_catalog.set_config({}, {}, false);").format(name, value)
        setattr(driver, _SCRIPT, script.as_string(driver))


def reset(driver: Any) -> bool:  # noqa: ANN401 - as above
    """Whether the connection is as new. Otherwise it is closed."""
    if script := getattr(driver, _SCRIPT, None):
        with suppress(Error):
            driver.rollback()
            driver.autocommit = True
            driver.execute(script, prepare=False)
            return True
    driver.close()
    return False
