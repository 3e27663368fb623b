"""Locks the fences for a transaction's closure events in one call, and writes the closures in one call."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any, cast

from psycopg import Connection

from oceanway.pipeline.billing import store_finalization as store
from oceanway.pipeline.billing.store_finalization import Closure, Json
from seapost.inbox import Round

if TYPE_CHECKING:
    from oceanway.contracts.events.execution import RunFinalizationClosed
    from seapost import Arrived


class ClosureRound(Round):
    """The locked fences of one transaction of the coordinator's inbox."""

    def __init__(self, transaction: Connection[Any], items: Sequence[Arrived]) -> None:
        self._transaction = transaction
        events = [cast("RunFinalizationClosed", item.event) for item in items]
        self._fences = store.lock_fences(transaction, sorted({event.billing_reservation_id for event in events}))
        self._closures: dict[str, Closure] = {}

    def fence(self, reservation: str) -> Json | None:
        """The state of a fence; None while the reservation is not bound."""
        if reservation in self._closures:
            self.write()
            return store.lock_fences(self._transaction, [reservation])[reservation]
        return self._fences.get(reservation)

    def close_run(self, reservation: str, closure: Closure) -> None:
        """Record a closure in memory; `close` writes it."""
        self._closures[reservation] = closure

    def write(self) -> None:
        """Write the closures so far, so that the next read of a fence sees them."""
        if self._closures:
            store.apply_closures(self._transaction, list(self._closures.values()))
            self._closures.clear()

    def close(self, results: Sequence[object]) -> None:
        """Write the closures."""
        _ = results
        self.write()
