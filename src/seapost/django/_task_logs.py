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

from seapost.inbox.metadata import Received
from seapost.model.errors import Reject, Retry
from seapost.model.task_names import TYPE_PREFIX
from seapost.telemetry.catalog import LogEvent
from seapost.telemetry.forwarding import is_console

_failure: Final = ContextVar[tuple[int, str]]("seapost_task_failure", default=(logging.NOTSET, ""))


@contextmanager
def logging_failure(name: str, error: BaseException, received: Received) -> Generator[None]:
    """In the block, this logger's errors get the level and note of the attempt, and are not printed."""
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
    token = _failure.set(_level_and_note(error, received))
    try:
        yield
    finally:
        _failure.reset(token)


def _level_and_note(error: BaseException, received: Received) -> tuple[int, str]:
    """Django mails errors to `ADMINS`, who need to hear of the first attempt and of the last."""
    is_last = received.is_last_attempt or isinstance(error, Reject)
    level = logging.ERROR if is_last or received.attempt_number == 1 else logging.WARNING
    return logging.INFO if isinstance(error, Retry) else level, " (last attempt)" if is_last else " (will be retried)"


def _set_level(record: logging.LogRecord) -> bool:
    level, note = _failure.get()
    if level and record.levelno == logging.ERROR:
        record.msg = f"{record.msg}{note}"
        vars(record).update(levelno=level, levelname=logging.getLevelName(level), seapost_task_failed=True)
    return logging.getLogger(record.name).isEnabledFor(record.levelno)


def _is_not_djangos(record: logging.LogRecord) -> bool:
    return not hasattr(record, "seapost_task_failed")


def _is_not_seaposts(record: logging.LogRecord) -> bool:
    fields = getattr(record, "seapost", {})
    return fields.get("event") != LogEvent.HANDLER_FAILED or not fields["event_type"].startswith(TYPE_PREFIX)
