"""Opens the connections of tasks, effects and handlers through the project's backend, but outside Django's `pool`.

That pool's size suits a web process, so one queue's long tasks would hold all of it. It also hides the server's
refusals, and replaces each closed connection whether or not the worker may have another.
"""
# pyright: basic
# Django has no types of its own.

import operator
from collections.abc import Callable, Generator
from contextlib import contextmanager
from functools import partial
from threading import local
from types import SimpleNamespace
from typing import Any, Final

from django.db import connections

from seapost.database.logins import login_of

_NO_POOL: Final = SimpleNamespace(putconn=operator.methodcaller("close"))
_thread: Final = local()


def empty_pools() -> None:
    """Let Django's pools open connections only on demand. In a worker they serve only threads that a task starts."""
    for wrapper in connections.all():
        if pool := pool_of(wrapper):
            wrapper.close()
            wrapper.close_pool()
            options = wrapper.settings_dict["OPTIONS"]
            given = {} if options["pool"] is True else options["pool"]
            options["pool"] = given | {"min_size": 0, "max_size": pool.max_size}


@contextmanager
def providing(wrapper: Any, provide: Callable[..., Any]) -> Generator[None]:  # noqa: ANN401 - Django's
    """In the block, the backend's driver connection is `provide(connect, *arguments)`, where `connect` opens one."""
    if pool := pool_of(wrapper):
        if not isinstance(pool.getconn, partial):
            pool.getconn = partial(_getconn, pool, pool.getconn)
        _thread.pool, _thread.provide = pool, partial(provide, partial(_connect, pool, wrapper))
    module = wrapper.Database
    wrapper.Database = SimpleNamespace(**vars(module) | {"connect": partial(provide, module.connect)})
    try:
        yield
    finally:
        wrapper.Database, _thread.pool = module, None


def pool_of(wrapper: Any) -> Any:  # noqa: ANN401 - psycopg's
    """Django's pool for this database, if it has one."""
    return wrapper.vendor == "postgresql" and getattr(wrapper, "pool", None)


def _connect(pool: Any, wrapper: Any) -> object:  # noqa: ANN401 - as above
    """The pool has asked for the login only once. Its own sessions outlast a change of password; ours may not."""
    if isinstance(pool.kwargs, dict):
        pool.kwargs = pool.kwargs | login_of(wrapper.get_connection_params())
    return pool._connect()  # noqa: SLF001


def _getconn(pool: Any, getconn: Callable[..., object], *args: Any, **kwargs: Any) -> object:  # noqa: ANN401 - as above
    """A connection of the pool's class and parameters. Django closes one by returning it to its `_pool`."""
    if getattr(_thread, "pool", None) is not pool:
        return getconn(*args, **kwargs)
    _thread.pool = None  # a receiver of `connection_created` may use the pool itself
    driver = _thread.provide()
    if driver._pool is _NO_POOL and pool._configure:  # noqa: SLF001 - it has been reset
        pool._configure(driver)  # noqa: SLF001
    driver._pool = _NO_POOL  # noqa: SLF001
    return driver
