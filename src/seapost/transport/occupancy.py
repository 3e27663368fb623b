"""What a consumer in the dispatcher's own process knows about the limit of a function."""

from collections.abc import Callable, Mapping
from typing import NamedTuple


class Occupancy(NamedTuple):
    """It may run `slots` calls now, and runs `running`. A call takes about `seconds`, if that is known."""

    slots: int
    running: int
    seconds: float | None


Occupancies = Mapping[tuple[str, str], Callable[[], Occupancy]]
"""By event type and version."""
