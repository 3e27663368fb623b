"""Waits for a benchmark's pipeline."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Final

from seapost.harness import DemoFailed

STALLED_SECONDS_MAX: Final = 120.0


def wait_for(what: str, remaining: Callable[[], int]) -> None:
    """Poll until nothing remains.

    Raises:
        DemoFailed: the count has not fallen for `STALLED_SECONDS_MAX`.
    """
    least, since = None, time.monotonic()
    while (count := remaining()) > 0:
        if least is None or count < least:
            least, since = count, time.monotonic()
        elif time.monotonic() - since > STALLED_SECONDS_MAX:
            raise DemoFailed(f"waited {STALLED_SECONDS_MAX:.0f} s without progress for {what}: {int(count)} left")
        time.sleep(0.1)
