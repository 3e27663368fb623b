"""The base of the asynchronous and threaded consumers: arguments, statistics and handling of callback errors."""

import asyncio
import copy
import logging
from abc import ABC, abstractmethod
from collections.abc import Callable, Generator
from concurrent.futures import CancelledError
from contextlib import contextmanager
from typing import Final

from orbit.sdk.addresses import Access, CertificateAuthority
from orbit.sdk.callbacks import check_callback
from orbit.sdk.connection import WAIT_SECONDS_MAX, checked_capacity
from orbit.sdk.consuming import GRACE_SECONDS, Consumption, ErrorReport
from orbit.sdk.sentry import prepare_report
from orbit.sdk.termination import buffer_by_line
from orbit.sdk.values import ConsumerStats, ReceivedEvent
from orbit.sdk.waiting import Backoff

OPEN_SECONDS: Final = 10.0
REPORTS_MAX: Final = 1_000
"""Unfinished calls of `on_error`; further errors are logged instead."""

_log: Final = logging.getLogger("orbit.sdk.consumer")


class _NotStarted(Exception):
    """The event was still queued when the consumer was stopped."""


class BaseConsumer(ABC):
    """The part of a consumer that does not depend on how it waits."""

    def __init__(
        self,
        base_url: str,
        token: str,
        subscription_id: str,
        handler: Callable[[ReceivedEvent], object],
        *,
        capacity: int,
        wait: float,
        on_error: ErrorReport | None,
        ca: CertificateAuthority = None,
        allow_http: bool = False,
    ) -> None:
        if not 0 < wait <= WAIT_SECONDS_MAX:
            raise ValueError(f"wait must be more than 0 and at most {WAIT_SECONDS_MAX:g} seconds")
        self._access = Access.of(base_url, token, ca, allow_http=allow_http)
        self._capacity = checked_capacity(capacity)
        self._handler = handler
        check_callback("handler", handler)
        self._core = Consumption(
            subscription_id, capacity=capacity, wait=wait, on_error=self._report, backoff=Backoff()
        )
        self._on_error: ErrorReport = self._core.log_failure if on_error is None else on_error
        check_callback("on_error", self._on_error)
        self._reports: set[object] = set()
        self._exit: BaseException | None = None
        self._has_run = False
        self._is_closed = False
        self._abandoned = 0

    @property
    def stats(self) -> ConsumerStats:
        """Connection state, counters and last-activity timestamps, for health checks."""
        return self._core.stats

    @property
    def _is_finishing(self) -> bool:
        """A handler or `on_error` is running, and the grace period is not over."""
        return (self._core.is_running or bool(self._reports)) and not self._core.overdue

    def _begin(self) -> None:
        if self._has_run:
            raise RuntimeError("run() can be called only once; create a new consumer")
        self._has_run = True
        buffer_by_line()

    def _terminated(self, _number: int, _frame: object) -> None:
        self._core.stop(GRACE_SECONDS if self._core.deadline is None else 0)

    def _start_handler(self, event: ReceivedEvent) -> object:
        if self._is_closed or self._core.is_stopping:
            raise _NotStarted
        return self._handler(event)

    def _report(self, event: ReceivedEvent | None, error: Exception) -> None:
        if len(self._reports) < REPORTS_MAX:
            self._call_on_error(event, error)
        else:
            self._core.log_failure(event, error)

    @abstractmethod
    def _call_on_error(self, event: ReceivedEvent | None, error: Exception) -> None:
        """Run `on_error`, keeping an entry in `_reports` for as long as it is unfinished."""

    @contextmanager
    def _guarding_on_error(self) -> Generator[None]:
        try:
            yield
        except Exception, asyncio.CancelledError:  # noqa: BLE001 - the user's code
            _log.exception("on_error failed")
        except BaseException as error:  # noqa: BLE001 - `run` raises it
            self._exit_with(error)

    def _handler_raised(self, event: ReceivedEvent, error: BaseException) -> None:
        """Report a failure; SystemExit and the like end `run` instead."""
        if isinstance(error, _NotStarted):
            return
        event = copy.copy(event)  # the handler may have changed its snapshot
        if isinstance(error, asyncio.CancelledError | CancelledError):
            if not self._is_closed:
                self._core.report(event, RuntimeError(f"the handler was cancelled: {error}"))
        elif isinstance(error, Exception):
            self._core.report(event, error)
            if event.attempts in {1, event.attempt_budget} and (report := prepare_report(error)):
                report()
        else:
            self._exit_with(error)

    def _exit_with(self, error: BaseException) -> None:
        self._exit = error
        self._core.stop(0)

    def _close(self) -> None:
        self._is_closed = True
        self._abandoned = self._core.unconfirmed
        if self._abandoned:
            _log.warning("stopping with %d unconfirmed events; they may be delivered again", self._abandoned)

    def _result(self) -> int:
        if self._exit is not None:
            raise self._exit
        self._core.raise_end()
        return self._abandoned
