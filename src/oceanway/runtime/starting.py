"""The startup check of every process: wait for its database, and verify the active release."""

from __future__ import annotations

import random
import time
from threading import Event
from typing import TYPE_CHECKING, Final

import psycopg

from oceanway.installation.release import check_release
from seapost.internal import connect, part_dsn, write_stderr

if TYPE_CHECKING:
    from collections.abc import Sequence

    from seapost import Application
    from seapost import Event as OutboxEvent

DELAY_SECONDS_MIN: Final = 0.05
DELAY_SECONDS_MAX: Final = 2.0


def wait_for_release(
    dsn: str,
    application: Application,
    written: Sequence[type[OutboxEvent]],
    *,
    wait_seconds: float,
    stop: Event,
) -> bool:
    """Wait until the database answers and its active delivery set has these events. Return False if stopped first.

    Raises:
        ReleaseIncomplete: the delivery set lacks one of them (SET-37).
        psycopg.OperationalError: the database did not answer in time; this is its last error.
    """
    deadline = time.monotonic() + wait_seconds
    delay = DELAY_SECONDS_MIN
    while not stop.is_set():
        try:
            with connect(part_dsn(dsn, "start", program="oceanway"), autocommit=True) as connection:
                check_release(connection, application, written)
                return True
        except psycopg.OperationalError as error:
            if time.monotonic() >= deadline:
                raise
            if delay == DELAY_SECONDS_MIN:
                write_stderr(f"oceanway: waiting for the database: {' '.join(str(error).split())}")
            _ = stop.wait(random.uniform(delay / 2, delay))
            delay = min(DELAY_SECONDS_MAX, delay * 2)
    return False
