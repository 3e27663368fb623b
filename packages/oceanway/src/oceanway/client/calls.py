"""The rules of a `meter` block, which both clients follow."""

import logging
from collections.abc import Generator
from contextlib import contextmanager
from typing import Final
from uuid import UUID

from oceanway.client.errors import ApiError, Conflict, InvalidRequest
from oceanway.wire import Run

_LOG: Final = logging.getLogger("oceanway.client")


class CallState:
    """What has become of a block's report.

    Attributes:
        id: the run's ID.
        attempt_id: tells the block's call from that of a retry with the same ID.
        has_usage: whether a final report was sent.
        is_refused: whether every report was rejected for its content. A report that met an outage may have been stored.
        failure: the error of the last final report, unless one was accepted.
        refusal: the last report and its error, if it was rejected.
        interruption: the name of the exception that ended the block.
    """

    def __init__(self, run_id: str, attempt_id: UUID | None = None) -> None:
        self.id = run_id
        self.attempt_id = attempt_id
        self.has_usage = False
        self.is_refused = False
        self.failure: BaseException | None = None
        self.refusal: tuple[object, ApiError] | None = None
        self.interruption: str | None = None

    @property
    def needs_closing(self) -> bool:
        """Whether the block has neither closed the run nor left it open for the retry of its final report."""
        return self.is_refused or not self.has_usage


@contextmanager
def reporting(call: CallState) -> Generator[None]:
    """Note the result of the report that the block sends."""
    is_first, is_accepted = call.needs_closing, call.has_usage and call.failure is None
    call.has_usage, call.is_refused, call.failure = True, False, None
    try:
        yield
    except ApiError as error:
        call.is_refused = is_first and isinstance(error, InvalidRequest | Conflict)
        call.failure = None if is_accepted else error
        raise


@contextmanager
def keeping_refusal(call: CallState, reported: object, *, is_interim: bool) -> Generator[None]:
    """Keep a rejected report for the review, until a later one is accepted. An interim one is no count to bill."""
    try:
        yield
    except (InvalidRequest, Conflict) as error:
        call.refusal = (call.refusal or ((), error)) if is_interim else (reported, error)
        raise
    call.refusal = None


@contextmanager
def ending(call: CallState) -> Generator[None]:
    """Log unbilled usage and a reservation that stays, because the exception may reach no caller."""
    log_report(call)
    try:
        yield
    except ApiError as error:
        log_reservation(call, error)
        raise


def note_exit(call: CallState, error: BaseException | None) -> None:
    """Note the error that ended the block. No kind of error shows that an earlier request was not served."""
    call.interruption = None if error is None else type(error).__name__


def log_report(call: CallState) -> None:
    """Log the failure of the final report, if it has one."""
    if call.failure is not None:
        result = "was refused" if call.is_refused else "may be lost"
        _LOG.error("The report of run %s %s: %s", call.id, result, call.failure)


def log_reservation(call: CallState, error: BaseException) -> None:
    """Log a run that was not closed. A request without an answer may have been stored or not."""
    _LOG.error("Run %s may keep its reservation until it expires: %s", call.id, error)


def require_open(run: Run) -> None:
    """Raise `Conflict` for a closed run, which reserves nothing."""
    if run.outcome is not None:
        raise Conflict(f"run_id: the run has already {run.outcome}; give each call its own ID")


def require_report(call: CallState) -> None:
    """Raise `InvalidRequest` if the block did not call `report`."""
    if not call.has_usage:
        raise InvalidRequest("usage: call report() before leaving the meter() block")


def note_not_closed(error: BaseException, call: CallState, failure: ApiError) -> None:
    """Add to the block's exception that its run is still open."""
    error.add_note(f"OceanWay could not close run {call.id}: {failure}")
