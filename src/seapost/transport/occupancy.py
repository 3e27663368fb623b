"""What a consumer in the dispatcher's own process knows about the limit of a function."""

from collections.abc import Callable, Mapping
from typing import NamedTuple


class Occupancy(NamedTuple):
    """The function may run `slots` calls at once, and is running `running`. One takes about `seconds`, if known."""

    slots: int
    running: int
    seconds: float | None


Occupancies = Mapping[tuple[str, str], Callable[[], Occupancy]]
"""For each event type and version, a way to ask for the present occupancy of its function."""
