"""Django logs a task's exception, and Seapost logs each failed attempt. Neither the console nor `ADMINS` get both."""
# pyright: basic
# Django has no types of its own.

from __future__ import annotations

import logging
from collections import deque
from collections.abc import Generator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Final

from django.utils.log import AdminEmailHandler

from seapost.inbox.failures import task_failure_level
from seapost.inbox.metadata import Received, is_first_failure
from seapost.model.errors import Reject
from seapost.telemetry.catalog import LogEvent
from seapost.telemetry.forwarding import handlers_of, print_once
from seapost.telemetry.logging import prints_details
from seapost.telemetry.relay import RECORDS_MAX

_FAILURES: Final = frozenset(
    {LogEvent.HANDLER_FAILED, LogEvent.HANDLER_REJECTED, LogEvent.HANDLER_TIMED_OUT, LogEvent.TRANSACTION_FAILED}
)
_failure: Final = ContextVar[tuple[BaseException, Received]]("seapost_task_failure")
_reported: Final = deque[tuple[str, int]](maxlen=2 * RECORDS_MAX)
"""The latest attempts that Django has mailed or Seapost has logged, by event ID and number."""
_by_celery: Final = deque[tuple[str, int]](maxlen=RECORDS_MAX)


def watch_failures() -> None:
    """Call before an attempt, because `dictConfig` disables a logger that exists when the settings load."""
    logging.getLogger("seapost.inbox").addFilter(_mail_once)


def logged_by_celery(received: Received) -> None:
    """Celery has logged the attempt as an error, so log handlers get Seapost's records of it as warnings."""
    _by_celery.append((str(received.event_id), received.attempt_number))
    for name in ("seapost.inbox", "seapost.dispatcher"):
        logging.getLogger(name).addFilter(_lower)


def _lower(record: logging.LogRecord) -> bool:
    fields = getattr(record, "seapost", {})
    if (fields.get("event_id"), fields.get("attempt")) in _by_celery:
        record.levelno, record.levelname = logging.WARNING, "WARNING"
    return True


@contextmanager
def logging_failure(name: str, error: BaseException, received: Received) -> Generator[None]:
    """In the block, this logger's errors are Django's record of the attempt."""
    logging.getLogger(name).addFilter(_adjust)
    token = _failure.set((error, received))
    try:
        yield
    finally:
        _failure.reset(token)


def _adjust(record: logging.LogRecord) -> bool:
    """Give Django's record the attempt's level, and keep it from the console if Seapost prints the exception."""
    if record.levelno != logging.ERROR or (failure := _failure.get(None)) is None:
        return True
    (error, received), logger = failure, logging.getLogger(record.name)
    is_last, attempt = received.is_last_attempt, (str(received.event_id), received.attempt_number)
    level = task_failure_level(error, is_first=is_first_failure(received), is_last=is_last)
    record.levelno, record.levelname = level, logging.getLevelName(level)
    record.msg = f"{record.msg} ({'last attempt' if is_last or isinstance(error, Reject) else 'will be retried'})"
    if prints_details(level) and attempt not in _reported:  # after a timeout, Seapost prints nothing more
        record.seapost_printed = True
        if not logger.hasHandlers():
            logger.addHandler(logging.NullHandler())  # or Python would print it
        print_once(handlers_of(logger))
    if _mailers(record.name):
        _reported.append(attempt)
    return logger.isEnabledFor(level)


def _mail_once(record: logging.LogRecord) -> bool:
    """Seapost's record reaches `ADMINS` if Django's has not: after a timeout, or from a logger without mail."""
    fields = getattr(record, "seapost", {})
    if fields.get("event") not in _FAILURES or "task" not in fields:
        return True
    attempt, mailers = (fields["event_id"], fields["attempt"]), _mailers(record.name)
    record.seapost_mailed = attempt in _reported
    _reported.append(attempt)
    for handler in mailers or _mailers("django"):
        handler.addFilter(_is_not_mailed)
        if not mailers and record.levelno >= handler.level:
            handler.handle(record)
    return True


def _mailers(name: str) -> list[logging.Handler]:
    return [one for one in handlers_of(logging.getLogger(name)) if isinstance(one, AdminEmailHandler)]


def _is_not_mailed(record: logging.LogRecord) -> bool:
    return not getattr(record, "seapost_mailed", False)
