"""Moves the horizons of one database, and finds what holds them back.

A consumer refuses an event at or below its horizon. So its horizon stays below every event that an outbox has yet to
deliver to it or delivered recently, and each outbox records a new horizon before the receipts are deleted. An event in
the consumer's own database is exempt from both, because it keeps its receipts.
"""

from collections.abc import Callable, Sequence
from datetime import UTC, datetime, timedelta
from functools import partial
from typing import Any, Final
from uuid import UUID

from psycopg import Connection

from seapost.store import horizons as store
from seapost.store.horizons import Holder, Horizon

INTENDED: Final = ("scheduled", "delivered")
"""Reasons that end without an operator."""

_EPOCH: Final = datetime.fromtimestamp(0, UTC)
_MILLISECOND: Final = timedelta(milliseconds=1)
_REASONS: Final = {
    "quarantined": "is quarantined; redeliver or retire it",
    "queued": "is still queued; see `seapost status`",
    "scheduled": "waits for its not_before time",
    "delivered": "was delivered less than horizon_days ago",
}


def first_id_at(moment: datetime) -> UUID:
    """The lowest event ID of a time."""
    return UUID(int=(moment - _EPOCH) // _MILLISECOND << 80)


def time_of(event_id: UUID) -> datetime:
    """The time in an event ID."""
    return _EPOCH + (event_id.int >> 80) * _MILLISECOND


def _is_same(*connections: Connection[Any]) -> bool:
    """Behind some proxies only the login or an option tells databases apart, so those count too."""
    return len({one.info.dsn for one in connections}) == 1


def holders_of(connection: Connection[Any], horizon: Horizon, outboxes: Sequence[Connection[Any]]) -> list[Holder]:
    """What keeps a consumer's overdue receipts from expiring, oldest first."""
    name, expiry = horizon.consumer, horizon.expiry
    if name is None or expiry is None or horizon.exemption is not None:
        return []
    due = store.expirable(connection, name, expiry=expiry, before=None)
    if due is None:
        return []
    holders = partial(store.holders, consumer=name, to=due, since=expiry)
    found = {one for outbox in outboxes for one in holders(outbox, is_local=_is_same(outbox, connection))}
    return sorted(found, key=lambda one: (one.event_id, one))


def describe(holder: Holder) -> str:
    """One line for an operator."""
    start = f"receipts of {holder.consumer} do not expire"
    if holder.reason == "job":
        return f"{start}: a replay or reconcile of {holder.destination} is unfinished; see `seapost redelivery list`"
    others = f" ({holder.event_count} deliveries in all)" if holder.event_count > 1 else ""
    return f"{start} beyond {holder.event_id}/{holder.destination}, which {_REASONS[holder.reason]}{others}"


class Expiry:
    """Deletes rows that are `days` past their delivery, in batches. With None, it deletes nothing."""

    def __init__(
        self, connection: Connection[Any], days: int | None, *, actor: str, checkpoint: Callable[[object], None]
    ) -> None:
        self._connection = connection
        self._days = days
        self._actor = actor
        self._checkpoint = checkpoint

    def forget_events(self) -> int:
        """Delete the remaining rows of purged events, and return the number of events."""
        if self._days is None:
            return 0
        return self._batches(partial(store.expire_history, self._connection, days=self._days, actor=self._actor))

    def expire_receipts(self, horizon: Horizon, outboxes: Sequence[Connection[Any]]) -> tuple[int, list[Holder]]:
        """Delete a consumer's receipts as far as all outboxes allow. Return their number and what keeps the others."""
        connection, name, expiry, days = self._connection, horizon.consumer, horizon.expiry, self._days
        if name is not None and horizon.event_id is not None:
            for outbox in outboxes:  # it may be new, restored or upgraded
                store.announce(outbox, name, horizon.event_id, is_reached=True, is_local=False)
        if name is None or expiry is None or days is None or horizon.exemption is not None:
            return 0, []
        holders = holders_of(connection, horizon, outboxes)
        target = store.expirable(connection, name, expiry=expiry, before=holders[0].event_id if holders else None)
        if target is None:
            return 0, holders
        announce = partial(store.announce, consumer=name, event_id=target, is_reached=False)
        if not all(announce(outbox, is_local=_is_same(outbox, connection)) for outbox in outboxes):
            return 0, holders_of(connection, horizon, outboxes)  # a replay has started meanwhile
        before = UUID(int=target.int + 1)
        batch = partial(store.expire_receipts, connection, consumer=name, before=before, days=days, actor=self._actor)
        return self._batches(batch), holders

    def _batches(self, batch: Callable[[UUID], tuple[int, UUID | None]]) -> int:
        total, after = 0, UUID(int=0)
        while after is not None:
            self._checkpoint(None)
            count, after = batch(after)
            total += count
        return total
