"""Tells from a dispatcher's own database statements whether it is ready.

The loops that claim, settle, poll and recover run their statements inside `watching`, under a name such as "claim
mail". The process's readiness probe reports the `obstacles`, such as "claim mail: no answer" after 5 s of silence.
"""

from collections.abc import Callable, Generator
from contextlib import contextmanager
from typing import Final

STALLED_SECONDS: Final = 5.0
FAILURE_SECONDS: Final = 15.0
"""How long a failure counts when its operation is not repeated; long enough for a retry to fail or hang too."""


class DatabaseReadiness:
    """Whether the database works, by the latest result of each named operation. Two of one name never overlap.

    Claims and lease recovery write even when nothing is due, so they fail on a server that is unreachable or read-only,
    without a privilege, or behind a lock. A separate probe query would miss some of these.
    """

    def __init__(self) -> None:
        self._started_at: dict[str, float] = {}
        self._failures: dict[str, tuple[float, str]] = {}
        self._has_worked = False

    @contextmanager
    def watching(self, operation: str, clock: Callable[[], float]) -> Generator[None]:
        """Record how the block ends."""
        self._started_at[operation] = clock()
        try:
            yield
        except Exception as error:
            self._failures[operation] = (clock(), type(error).__name__)
            raise
        else:
            self._has_worked = True
            self._failures.pop(operation, None)
        finally:
            self._started_at.pop(operation, None)

    def obstacles(self, now: float) -> list[str]:
        """What prevents work; empty when the dispatcher is ready."""
        found = {name: "no answer" for name, at in self._started_at.items() if now - at > STALLED_SECONDS}
        found |= {name: error for name, (at, error) in self._failures.items() if now - at < FAILURE_SECONDS}
        if not found and not self._has_worked:
            return ["starting"]
        return [f"{name}: {reason}" for name, reason in sorted(found.items())]
