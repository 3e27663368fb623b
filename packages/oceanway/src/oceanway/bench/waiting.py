"""Waits for a benchmark's pipeline."""

import time
from collections.abc import Callable
from typing import Final

from seapost.harness import DemoFailed

STALLED_SECONDS_MAX: Final = 120.0


def wait_for(what: str, remaining: Callable[[], int], seconds_max: float = STALLED_SECONDS_MAX) -> None:
    """Poll until nothing remains.

    Raises:
        DemoFailed: the count has not fallen for `seconds_max`.
    """
    least, since = None, time.monotonic()
    while (count := remaining()) > 0:
        if least is None or count < least:
            least, since = count, time.monotonic()
        elif time.monotonic() - since > seconds_max:
            raise DemoFailed(f"waited {seconds_max:.0f} s without progress for {what}: {int(count)} left")
        time.sleep(0.1)
