"""Bounds the requests that a consumer process has in progress, over HTTP or from a broker."""

from dataclasses import dataclass
from typing import Final
from uuid import UUID

from seapost.transport.progress import Progress
from seapost.transport.protocol import DeliveryRequest

SLOW_REQUESTS_MAX: Final = 2_000
SLOW_BYTES_MAX: Final = 64 * 2**20


class Capacity:
    """A request counts towards `requests_max` until all its events have started. From then on it only waits for slow
    ones, and counts towards a much higher limit on number and bytes (DLV-21).
    """

    def __init__(self, requests_max: int) -> None:
        self.requests_max = requests_max
        self.requests = self.slow_requests = self.slow_bytes = 0

    @property
    def is_full(self) -> bool:
        """Whether a further request must be refused or left to others."""
        return self.requests >= self.requests_max

    def take(self) -> Slot:
        """Count a request until its slot is closed."""
        self.requests += 1
        return Slot(self)


@dataclass(slots=True)
class Slot:
    """The share of one request."""

    capacity: Capacity
    _waiting: set[UUID] | None = None
    _slow_bytes: int | None = None

    def observe(self, request: DeliveryRequest, progress: Progress) -> None:
        """Follow the request's reports."""
        if self._waiting is None:
            self._waiting = {delivery.event_id for delivery in request.deliveries}
        self._waiting.difference_update(progress.finished, progress.started)
        if self._waiting or self._slow_bytes is not None:
            return
        capacity, size = self.capacity, sum(len(delivery.envelope) for delivery in request.deliveries)
        if capacity.slow_requests < SLOW_REQUESTS_MAX and capacity.slow_bytes + size <= SLOW_BYTES_MAX:
            self._slow_bytes = size
            capacity.requests -= 1
            capacity.slow_requests += 1
            capacity.slow_bytes += size

    def close(self) -> None:
        """The request has ended. Call it once."""
        if self._slow_bytes is None:
            self.capacity.requests -= 1
        else:
            self.capacity.slow_requests -= 1
            self.capacity.slow_bytes -= self._slow_bytes
