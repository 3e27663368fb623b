"""The operator client: inspects and manages an outbox."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Final, Generic, Literal, TypeVar
from uuid import UUID

from seapost.model.errors import ImmutableFact, InvalidSetting, UnknownDelivery, UnknownEvent
from seapost.runtime.databases import acting, looking
from seapost.runtime.identity import actor_name
from seapost.runtime.redelivery import Redelivery
from seapost.runtime.settings import Settings, resolve_settings
from seapost.store import delivery_set, quarantine, status
from seapost.store import destination as controls
from seapost.store.destination import BlockedKey
from seapost.store.quarantine import LegacyRecord
from seapost.store.status import (
    AttemptRecord,
    Defect,
    DeliveryRecord,
    DestinationRecord,
    EventRecord,
    QuarantineKey,
    QuarantineRecord,
)
from seapost.upkeep.archive.lookup import find_archived

DEFECTS_MAX: Final = 100
BLOCKED_KEYS_MAX: Final = 20
PAGE_MAX: Final = 1_000

ItemT = TypeVar("ItemT")
Review = Literal["acknowledged", "unchanged", "acknowledged_otherwise", "not_found"]


@dataclass(frozen=True, slots=True)
class Status:
    """The state of an outbox.

    Attributes:
        destinations: `pending`, `due`, `leased`, `quarantined`, `oldest_seconds` and more. Counts stop at 100,000.
        defects: up to 100 inconsistencies; None unless an audit was requested.
        set_aside: the number of quarantined rows of each imported legacy outbox.
        blocked_keys: the first 20 blocked keys of each ordered destination.
    """

    database: str
    at: datetime
    delivery_set_version: str | None
    guard_level: str | None
    destinations: Sequence[DestinationRecord]
    defects: Sequence[Defect] | None
    set_aside: Sequence[tuple[str, int]] = ()
    blocked_keys: Mapping[str, Sequence[BlockedKey]] = field(default_factory=dict[str, Sequence[BlockedKey]])


@dataclass(frozen=True, slots=True)
class EventDetails:
    """A stored event, including its unmasked envelope, and its deliveries. `archive` is set if it was purged."""

    event: EventRecord
    deliveries: Sequence[DeliveryRecord]
    archive: str | None = None


@dataclass(frozen=True, slots=True)
class DeliveryDetails:
    """A delivery and its most recent attempts."""

    delivery: DeliveryRecord
    attempts: Sequence[AttemptRecord]


@dataclass(frozen=True, slots=True)
class Page(Generic[ItemT]):
    """One page of a list. `next` is the `cursor` of the following page, or None on the last."""

    items: Sequence[ItemT]
    next: str | None


class Operator:
    """Inspects and manages an outbox, as the CLI does. Each call uses its own connection, so there is nothing to close.

    Args:
        dsn, settings: the database, as for `Worker`. The login needs the `seapost_operator` role.
        actor: the name recorded in the audit log; by default the operating system user.
    """

    def __init__(self, dsn: str | None = None, *, settings: Settings | None = None, actor: str | None = None) -> None:
        self.settings = resolve_settings(dsn, settings)
        self.actor = actor_name(actor)

    @property
    def redelivery(self) -> Redelivery:
        """Redelivery, replay, reconciliation and destination retirement."""
        return Redelivery(self.settings, self.actor)

    async def status(self, *destinations: str, audit: bool = False) -> Status:
        """The backlog of these destinations, or of all. `audit` also checks consistency, which reads every row."""
        async with (acting if audit else looking)(self.settings.database) as connection:
            versions = await delivery_set.versions(connection)
            guards = await status.guards(connection)
            found = await status.destinations(connection)
            found = [one for one in found if not destinations or one.destination in destinations]
            info = connection.info
            return Status(
                database=f"{info.dbname} at {info.host or 'a local socket'}:{info.port}",
                at=datetime.now(UTC),
                delivery_set_version=next(
                    (one.delivery_set_version for one in versions if one.status == "active"), None
                ),
                guard_level=None if guards is None else guards.level,
                destinations=found,
                defects=await status.audit(connection, limit=DEFECTS_MAX) if audit else None,
                set_aside=await quarantine.set_aside(connection),
                blocked_keys={
                    name: await controls.blocked_keys(connection, destination=name, limit=BLOCKED_KEYS_MAX)
                    for name in (one.destination for one in found if one.ordered)
                },
            )

    async def blocked_keys(self, destination: str, *, limit: int = 100, after: str = "") -> list[BlockedKey]:
        """List an ordered destination's blocked keys in key order, starting after the key `after`."""
        async with looking(self.settings.database) as connection:
            return await controls.blocked_keys(connection, destination=destination, limit=_limit(limit), after=after)

    async def set_ordered(self, destination: str, *, ordered: bool) -> bool:
        """Turn per-key ordering on or off, including for the backlog; return whether it changed."""
        async with acting(self.settings.database) as connection:
            return await controls.set_ordered(connection, destination=destination, ordered=ordered, actor=self.actor)

    async def pause(self, destination: str) -> bool:
        """Stop delivering to a destination; return False if it was already paused. Running calls finish."""
        async with acting(self.settings.database) as connection:
            return await controls.pause(connection, destination=destination, actor=self.actor)

    async def resume(self, destination: str) -> bool:
        """Undo `pause`; return False if the destination was not paused."""
        async with acting(self.settings.database) as connection:
            return await controls.resume(connection, destination=destination, actor=self.actor)

    async def retry_now(
        self, destination: str, event_id: UUID | str | None = None, *, limit: int = controls.RETRY_LIMIT
    ) -> int:
        """End the backoff of up to `limit` failed deliveries, or of one event's; return their number."""
        event_id = None if event_id is None else _uuid(event_id)
        async with acting(self.settings.database) as connection:
            return await controls.retry_now(
                connection, destination=destination, event_id=event_id, limit=limit, actor=self.actor
            )

    async def event(self, event_id: UUID | str) -> EventDetails:
        """Look up an event in the database or its archives, or raise `UnknownEvent`."""
        event_id = _uuid(event_id)
        async with looking(self.settings.database) as connection:
            event = await status.event(connection, event_id=event_id)
            if event is None:
                if archived := await find_archived(connection, event_id):
                    return EventDetails(archived.event, list(archived.deliveries.values()), archived.location)
                raise UnknownEvent(f"There is no event {event_id} in this database.")
            return EventDetails(event, await status.deliveries(connection, event_id=event_id))

    async def delivery(self, event_id: UUID | str, destination: str, *, attempts: int = 50) -> DeliveryDetails:
        """Look up a delivery in the database or its archives, or raise `UnknownDelivery`."""
        event_id, attempts = _uuid(event_id), _limit(attempts, "attempts")
        async with looking(self.settings.database) as connection:
            delivery = await status.delivery(connection, event_id=event_id, destination=destination)
            if delivery is None:
                archived = await find_archived(connection, event_id)
                if archived is not None and destination in archived.deliveries:
                    return DeliveryDetails(archived.deliveries[destination], archived.attempts[destination][-attempts:])
                raise UnknownDelivery(f"There is no delivery of event {event_id} to {destination} in this database.")
            history = await status.attempts(connection, event_id=event_id, destination=destination, limit=attempts)
        return DeliveryDetails(delivery, history)

    async def quarantine(
        self, *, destination: str | None = None, open_only: bool = False, limit: int = 50, cursor: str | None = None
    ) -> Page[QuarantineRecord]:
        """List quarantined deliveries, newest first. `open_only` leaves out the reviewed ones."""
        before = None if cursor is None else parse_quarantine_cursor(cursor)
        async with looking(self.settings.database) as connection:
            found = await status.quarantine_page(
                connection, limit=_limit(limit) + 1, before=before, destination=destination, open_only=open_only
            )
        if len(found) <= limit:
            return Page(found, None)
        last = found[limit - 1]
        return Page(
            found[:limit], f"{last.quarantined_at.astimezone(UTC).isoformat()}/{last.event_id}/{last.destination}"
        )

    async def quarantined(self, event_id: UUID | str, destination: str) -> QuarantineRecord:
        """Look up a quarantine record, or raise `UnknownDelivery`."""
        async with looking(self.settings.database) as connection:
            found = await status.quarantined(connection, event_id=_uuid(event_id), destination=destination)
        if found is None:
            raise UnknownDelivery(f"Event {event_id} is not in quarantine for {destination}.")
        return found

    async def acknowledge(
        self, deliveries: Collection[tuple[UUID | str, str]], *, case: str | None = None
    ) -> list[Review]:
        """Mark quarantined deliveries, given as event ID and destination, as reviewed. This does not redeliver them.

        Returns:
            For each: `acknowledged`, `unchanged`, `acknowledged_otherwise` (under another case) or `not_found`.
        """
        keys = [(_uuid(event_id), destination) for event_id, destination in deliveries]
        results: list[Review] = []
        async with acting(self.settings.database) as connection:
            for event_id, destination in keys:
                try:
                    await quarantine.acknowledge(
                        connection, event_id=event_id, destination=destination, case_id=case, actor=self.actor
                    )
                except UnknownDelivery:
                    results.append("not_found")
                except ImmutableFact:
                    stored = await status.quarantined(connection, event_id=event_id, destination=destination)
                    results.append("unchanged" if stored and stored.case_id == case else "acknowledged_otherwise")
                else:
                    results.append("acknowledged")
        return results

    async def legacy_counts(self) -> dict[str, int]:
        """The number of quarantined rows of each imported legacy outbox."""
        async with looking(self.settings.database) as connection:
            return dict(await quarantine.set_aside(connection))

    async def legacy_rows(
        self, *, classification: str | None = None, limit: int = 50, cursor: str | None = None
    ) -> Page[LegacyRecord]:
        """List the legacy outbox rows that an import quarantined."""
        source, slash, key = (cursor or "/").partition("/")
        if not slash:
            raise InvalidSetting("cursor: must be the complete `next` of the previous page.")
        async with looking(self.settings.database) as connection:
            found = await quarantine.legacy_page(
                connection, limit=_limit(limit) + 1, after=(source, key), classification=classification
            )
        page = found[:limit]
        return Page(page, f"{page[-1].source_name}/{page[-1].legacy_key}" if len(found) > limit else None)


def parse_quarantine_cursor(cursor: str) -> QuarantineKey:
    """Parse the `next` of a quarantine page, or raise `InvalidSetting`."""
    try:
        at, event_id, destination = cursor.split("/", 2)
        return QuarantineKey(datetime.fromisoformat(at).astimezone(UTC), UUID(event_id), destination)
    except ValueError:
        raise InvalidSetting("cursor: must be the complete `next` of the previous page.") from None


def _uuid(event_id: UUID | str) -> UUID:
    try:
        return UUID(str(event_id))
    except ValueError:
        raise InvalidSetting("event_id: must be a UUID.") from None


def _limit(value: int, name: str = "limit") -> int:
    if type(value) is not int or not 1 <= value <= PAGE_MAX:
        raise InvalidSetting(f"{name}: must be an integer from 1 to {PAGE_MAX}.")
    return value
