"""Django logs each failed attempt as an error, and so does Seapost. This keeps the console and `ADMINS` to one."""
# pyright: basic
# Django has no types of its own.

from __future__ import annotations

import logging
from collections.abc import Generator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Final

from django.utils.log import AdminEmailHandler

from seapost.model.task_names import TYPE_PREFIX
from seapost.telemetry.catalog import LogEvent
from seapost.telemetry.forwarding import is_console

_level: Final = ContextVar("seapost_task_failure_level", default=logging.NOTSET)


@contextmanager
def logging_failure(name: str, level: int) -> Generator[None]:
    """In the block, the errors of this logger have `level`, and are not printed."""
    logger: logging.Logger | None = logging.getLogger(name)
    logger.addFilter(_set_level)
    if not logger.hasHandlers():
        logger.addHandler(logging.NullHandler())  # or Python would print them
    while logger:
        for handler in logger.handlers:
            if is_console(getattr(handler, "stream", None)):
                handler.addFilter(_is_not_djangos)
            elif isinstance(handler, AdminEmailHandler):
                handler.addFilter(_is_not_seaposts)
        logger = logger.parent if logger.propagate else None
    token = _level.set(level)
    try:
        yield
    finally:
        _level.reset(token)


def _set_level(record: logging.LogRecord) -> bool:
    if record.levelno == logging.ERROR and (level := _level.get()):
        vars(record).update(levelno=level, levelname=logging.getLevelName(level), seapost_task_failed=True)
    return logging.getLogger(record.name).isEnabledFor(record.levelno)


def _is_not_djangos(record: logging.LogRecord) -> bool:
    return not hasattr(record, "seapost_task_failed")


def _is_not_seaposts(record: logging.LogRecord) -> bool:
    fields = getattr(record, "seapost", {})
    return fields.get("event") != LogEvent.HANDLER_FAILED or not fields["event_type"].startswith(TYPE_PREFIX)
