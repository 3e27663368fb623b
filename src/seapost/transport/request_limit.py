"""The largest request an endpoint accepts, learned from its refusals.

A proxy does not state its body limit, so each refusal halves the estimate, which ends above half of the true limit.
Estimates expire, so that a raised limit takes effect without a restart.
"""

import time
from collections.abc import Callable
from dataclasses import replace
from typing import Final

from seapost.transport.protocol import DeliveryRequest, IncomingDelivery, Parcel

EXPIRY_SECONDS: Final = 60.0
DELIVERY_OVERHEAD_BYTES: Final = 260


class RequestLimit:
    """The known limits of one endpoint; None where no refusal has shown one."""

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        self._clock = clock
        self._expires_at = clock()
        self.body_bytes_max: int | None = None
        self.deliveries_max: int | None = None

    def refused(self, request: DeliveryRequest, deliveries_max: int | None) -> None:
        """Learn from a request that had more deliveries than `deliveries_max` or, with None, too many bytes."""
        self._expires_at = self._clock() + EXPIRY_SECONDS
        if deliveries_max is not None:
            self.deliveries_max = deliveries_max
        else:
            half = sum(map(_wire_bytes, request.deliveries)) // 2
            self.body_bytes_max = min(half, self.body_bytes_max or half)

    def split(self, parcel: Parcel) -> tuple[Parcel, Parcel | None]:
        """The leading deliveries that fit into one request, at least one, and the rest."""
        if self._clock() >= self._expires_at:
            self.body_bytes_max = self.deliveries_max = None
        count = self._fitting(parcel.request.deliveries[: self.deliveries_max])
        if count == len(parcel.positions):
            return parcel, None
        return _part(parcel, slice(count)), _part(parcel, slice(count, None))

    def _fitting(self, deliveries: tuple[IncomingDelivery, ...]) -> int:
        if self.body_bytes_max is not None:
            size = 0
            for count, delivery in enumerate(deliveries):
                size += _wire_bytes(delivery)
                if size > self.body_bytes_max:
                    return max(count, 1)
        return len(deliveries)


def _part(parcel: Parcel, part: slice) -> Parcel:
    return Parcel(parcel.positions[part], replace(parcel.request, deliveries=parcel.request.deliveries[part]))


def _wire_bytes(delivery: IncomingDelivery) -> int:
    """About what a delivery adds to a body, where its envelope is escaped as a JSON string."""
    envelope = delivery.envelope
    return len(envelope) + envelope.count(b'"') + envelope.count(b"\\") + DELIVERY_OVERHEAD_BYTES
