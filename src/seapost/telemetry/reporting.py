"""Lets a job's child log and report as its worker does, also where only the worker has set that up (DLV-31)."""

import logging
import sys
import traceback
from collections.abc import Generator
from contextlib import contextmanager
from functools import partial
from types import NoneType
from typing import Any, Final, NamedTuple, Self, override

from seapost.model.jobs import TO_WORKER, in_worker
from seapost.telemetry import sentry, tracing
from seapost.telemetry.error_details import application_traceback, showing_details, shows_details
from seapost.telemetry.forwarding import print_once
from seapost.telemetry.log_events import LogEvent
from seapost.telemetry.logging import OUTPUT, get_logger, message_of
from seapost.telemetry.relay import RELAY

_ADVICE: Final = "A task with process=True runs without it. Set it up at import, or in Worker(..., initializer=)."
_warned: Final = set[str]()


class Reporting(NamedTuple):
    """How the worker reports. `loggers` has the level of each, and whether it propagates and has handlers."""

    sink: Any
    has_details: bool
    loggers: dict[str, tuple[int, bool, bool]]
    services: set[str]

    @classmethod
    def here(cls) -> Self:
        """In the worker."""
        known = logging.root, *logging.root.manager.loggerDict.copy().values()
        found = [one for one in known if isinstance(one, logging.Logger) and (one.level or _own(one.name))]
        loggers = {one.name: (one.level, one.propagate, bool(_own(one.name))) for one in found}
        return cls(OUTPUT.sink._replace(stream=None), shows_details(), loggers, _services())

    @contextmanager
    def adopted(self) -> Generator[None]:
        """Surround the child's life."""
        OUTPUT.sink = self.sink
        with showing_details(enabled=self.has_details):
            yield

    def complete(self) -> None:
        """After the child's own set-up, the worker's handlers stand in for those that it lacks."""
        for name, (level, propagates, has_handlers) in self.loggers.items():
            (logger := logging.getLogger(name)).setLevel(level)
            if has_handlers and not _own(name):
                logger.handlers, logger.propagate = [_ToWorker(name)], propagates
        for name in self.services - _services():
            in_worker(partial(_warn, name))

    def scope(self) -> Any:  # noqa: ANN401 - like a `JobScope`
        """For a child without Sentry."""
        return _WorkersScope() if "Sentry" in self.services else None


class _ToWorker(logging.Handler):
    def __init__(self, logger: str) -> None:
        super().__init__()
        self._logger = logger

    @override
    def emit(self, record: logging.LogRecord) -> None:
        if _own(self._logger) != [self]:  # a later import has brought the child's own handlers
            return
        try:
            text = self.format(record)  # which fills `message` and `exc_text`
            fields = {name: _picklable(name, value) for name, value in vars(record).items()}
            fields |= {"msg": record.message, "args": None, "exc_info": None}
            if TO_WORKER:
                in_worker(partial(_handle, self._logger, fields))
            else:  # a fork of the child
                print(text, file=sys.stderr)  # noqa: T201
        except Exception:  # noqa: BLE001 - as in any handler
            self.handleError(record)


class _WorkersScope:
    """Sends a failure in Sentry's own format, with its frames but without their variables."""

    def enter(self) -> None:
        pass

    def report(self, error: BaseException) -> None:
        frames = [
            {"module": frame.f_globals.get("__name__"), "abs_path": frame.f_code.co_filename, "lineno": line}
            | {"function": frame.f_code.co_name}
            for frame, line in traceback.walk_tb(application_traceback(error))
        ]
        value = {"type": type(error).__name__, "value": message_of(error), "stacktrace": {"frames": frames}}
        capture = partial(_capture, {"level": "error", "exception": {"values": [value]}})
        RELAY.submit(partial(in_worker, capture), lambda: None)


def _picklable(name: str, value: object) -> object:
    """A record's field. Seapost's own is JSON, and any other value but a simple one goes as text."""
    return value if name == "seapost" or type(value) in {str, int, float, bool, NoneType} else str(value)


def _own(name: str) -> list[logging.Handler]:
    return [one for one in logging.getLogger(name).handlers if not isinstance(one, logging.NullHandler)]


def _services() -> set[str]:
    states = {"Sentry": sentry.is_on(), "OpenTelemetry": tracing.is_recording()}
    return {name for name, is_on in states.items() if is_on}


def _handle(name: str, fields: dict[str, Any]) -> None:
    print_once(handlers := _own(name))
    for handler in handlers:
        if fields["levelno"] >= handler.level:
            handler.handle(logging.makeLogRecord(fields))


def _capture(event: dict[str, Any]) -> None:
    sys.modules["sentry_sdk"].capture_event(event)


def _warn(name: str) -> None:
    if name not in _warned:
        _warned.add(name)
        get_logger("seapost.inbox").warning(LogEvent.PROCESS_LACKS, lacks=name, advice=_ADVICE)
