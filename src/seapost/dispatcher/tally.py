"""Counts the attempts that a dispatcher reports with its heartbeat.

`settle.py` adds to a destination's `Tally` whenever it has stored outcomes. Every few seconds `heartbeat.py` takes the
tally away and writes it to the database, for `seapost status` and the console. The sample has the IDs of at most 100
events, evenly spread: of 400 acknowledgements, every fourth.
"""

from collections.abc import Sequence
from typing import Final
from uuid import UUID

from seapost.model.causes import has_failed
from seapost.store.delivery import RetryRequest, Settlement

SAMPLE_MAX: Final = 100


class Tally:
    """A destination's attempts between two heartbeats: counts, the last failure, and a sample of acknowledgements."""

    def __init__(self) -> None:
        self.acknowledged = 0
        self.failed = 0
        self.failed_event_id: UUID | None = None
        self.sample: list[UUID] = []
        self._stride = 1

    def add_acknowledged(self, done: Sequence[Settlement]) -> None:
        """Count acknowledgements, and sample every nth. When the sample is full, it is halved and n doubles."""
        self.sample += [one.fence.event_id for one in done[-self.acknowledged % self._stride :: self._stride]]
        self.acknowledged += len(done)
        while len(self.sample) > SAMPLE_MAX:
            del self.sample[1::2]
            self._stride *= 2

    def add_retried(self, done: Sequence[RetryRequest]) -> None:
        """Count the retries that follow a failure."""
        if failed := [one for one in done if has_failed(one.code, one.reference, one.failure)]:
            self.failed += len(failed)
            self.failed_event_id = failed[-1].fence.event_id
