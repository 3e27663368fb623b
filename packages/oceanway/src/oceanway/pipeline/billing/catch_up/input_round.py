"""Locks the rows for a transaction's settlement inputs in one call, and writes the changes in one call.

Each event sees the changes that earlier events made to its reservation's finalization.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any, cast

from psycopg import Connection

from oceanway.pipeline.billing import store_settlement as store
from oceanway.pipeline.billing.finalization.schedule import FenceState
from oceanway.pipeline.billing.store_settlement import Advance, LockedDimension
from seapost.inbox import Round

if TYPE_CHECKING:
    from oceanway.contracts.events.metering import SettlementInputCurrentChanged
    from seapost import Arrived


class InputRound(Round):
    """The locked rows of one transaction of the catch-up inbox."""

    def __init__(self, transaction: Connection[Any], items: Sequence[Arrived]) -> None:
        self._transaction = transaction
        events = [cast("SettlementInputCurrentChanged", item.event) for item in items]
        keys = [(event.billing_reservation_id, event.dimension_id) for event in events]
        self._locked = dict(zip(keys, store.lock(transaction, keys), strict=True))
        self._fences: dict[str, FenceState] = {}
        self._changes: dict[str, Advance] = {}

    def locked(self, event: SettlementInputCurrentChanged) -> LockedDimension:
        """Return the event's locked rows, read again if an earlier event changed the same dimension."""
        key = reservation, dimension = event.billing_reservation_id, event.dimension_id
        if dimension in self._changes:
            self._write()
            [found] = store.lock(self._transaction, [key])
            self._locked[key] = found
            if found.fence is not None:
                self._fences[reservation] = FenceState.of(found.fence)
        return self._locked[key]

    def fence(self, event: SettlementInputCurrentChanged) -> FenceState:
        """Return the finalization fence of the event's reservation, after the earlier events."""
        known = self._fences.get(event.billing_reservation_id)
        if known is None:
            found = self.locked(event).fence
            assert found is not None  # noqa: S101 - nothing is scheduled for a reservation that is not bound
            known = FenceState.of(found)
        return known

    def advance(self, event: SettlementInputCurrentChanged, change: Advance, fence: FenceState | None = None) -> None:
        """Advance the dimension, and optionally the finalization, in memory. `close` writes the change."""
        self._changes[event.dimension_id] = change
        if fence is not None:
            self._fences[event.billing_reservation_id] = fence

    def close(self, results: Sequence[object]) -> None:
        """Write the changes."""
        _ = results
        self._write()

    def _write(self) -> None:
        if self._changes:
            store.advance(self._transaction, list(self._changes.values()))
            self._changes.clear()
