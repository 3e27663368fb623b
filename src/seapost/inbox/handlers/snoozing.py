"""Turns a `Snooze` into a delay that uses no attempt, and limits how often one job can snooze (TSK-32).

A task raises `Snooze` to be called again later, as when it polls for an export that is not ready. That is no failure,
so `max_attempts` never ends it. But each start of a job is stored, and each claim reads the job's starts, so their
number must be bounded. From the 1,000th start a snooze lasts at least 90 s, and at the 2,000th it fails the job.

`scheduling/answers.py` calls `bounded`, and then `snoozed` if the error is still a `Snooze`. `start` is the number of
this start, from 1.
"""

from typing import Final

from seapost.inbox.failures import stored_message
from seapost.model.causes import RATE_LIMIT, SNOOZED
from seapost.model.errors import Reject, Snooze
from seapost.model.failure import Blame, Failure, Want
from seapost.model.outcome import ErrorCode, Retryable

QUICK_STARTS_MAX: Final = 1_000
STARTS_MAX: Final = 2_000
SLOW_SECONDS: Final = 90.0
"""The shortest wait after the quick starts, so that no job reaches `STARTS_MAX` within a day."""
SECONDS_MIN: Final = 0.001
"""The shortest wait. To the dispatcher, zero would mean that no wait was requested."""


class Postponed(Snooze):
    """Signal: the function has not started, because of Celery's `rate_limit`. Neither limit applies to it."""


def bounded(error: BaseException, start: int) -> BaseException:
    """Return the error, or a `Reject` if it is a `Snooze` at the last allowed start.

    The numbers go on if an operator redelivers the failed job, so it fails again at each multiple of `STARTS_MAX`.
    """
    if not isinstance(error, Snooze) or isinstance(error, Postponed) or start % STARTS_MAX:
        return error
    reason = f"It still snoozes after {STARTS_MAX:,} starts. {stored_message(error) or ''}".rstrip()
    return Reject(reason).with_traceback(error.__traceback__)


def snoozed(snooze: Snooze, start: int) -> Retryable:
    """The outcome that waits as asked, and uses no attempt."""
    reference = RATE_LIMIT if isinstance(snooze, Postponed) else SNOOZED
    is_slow = reference == SNOOZED and start % STARTS_MAX >= QUICK_STARTS_MAX
    seconds = max(snooze.after_seconds or 0.0, SLOW_SECONDS if is_slow else SECONDS_MIN)
    failure = Failure(Blame.NONE, wants=Want.DELAY)
    return Retryable(ErrorCode.DEFERRED, reference, seconds, failure=failure, message=stored_message(snooze))
