"""The operator client: inspects and manages an outbox."""

from collections.abc import AsyncGenerator, Collection
from contextlib import aclosing, asynccontextmanager
from copy import copy
from typing import Final, Literal, Self
from uuid import UUID

from seapost.database.urls import Dsn
from seapost.model.deliveries import DeliveryFilter, DeliveryGroup, DeliverySummary
from seapost.model.errors import ImmutableFact, InvalidSetting, UnknownDelivery, UnknownDeliverySet, UnknownEvent
from seapost.model.health import ActivityPoint
from seapost.model.inspection import (
    AuditRecord,
    DatabaseSection,
    EventFilter,
    EventPage,
    GapRecord,
    GroupPreview,
    Projections,
    QuarantineGroup,
    RouteRecord,
    RouteVersion,
)
from seapost.runtime.databases import acting
from seapost.runtime.lifecycle.identity import actor_name
from seapost.runtime.operator.activity import MINUTES_MAX, read_activity
from seapost.runtime.operator.arguments import (
    BAD_CURSOR,
    check_limit,
    check_texts,
    check_uuid,
    check_uuids,
    gap_cursor,
    parse_gap_cursor,
    parse_id_cursor,
    parse_quarantine_cursor,
    quarantine_cursor,
)
from seapost.runtime.operator.connections import UNREADABLE, Readers, why_unreadable
from seapost.runtime.operator.deliveries import group_deliveries, list_deliveries
from seapost.runtime.operator.history import read_history
from seapost.runtime.operator.overview import read_report
from seapost.runtime.operator.redelivery import Redelivery
from seapost.runtime.operator.results import (
    DeliveryDetails,
    EventDetails,
    EventHistory,
    Page,
    RetentionStatus,
    Status,
    page_of,
)
from seapost.runtime.operator.search import SEARCH_SECONDS, search_events
from seapost.runtime.settings import Settings, resolve_settings
from seapost.store import destination as controls
from seapost.store import inspection, quarantine, retention, status
from seapost.store.archive import ArchiveRecord
from seapost.store.destination import BlockedKey
from seapost.store.quarantine import LegacyRecord
from seapost.store.redelivery import now
from seapost.store.retention import Hold
from seapost.store.status import QuarantineRecord
from seapost.upkeep.archive.lookup import find_archived

PURGES_MAX: Final = 20

Review = Literal["acknowledged", "unchanged", "acknowledged_otherwise", "not_found"]


class Operator:
    """Inspects and manages an outbox, as the CLI does. Outside `session`, each call uses its own connection.

    Args:
        dsn, settings: the database, as for `Worker`. The login needs the `seapost_operator` role.
        actor: the name recorded in the audit log; by default the operating system user.
    """

    def __init__(self, dsn: Dsn | None = None, *, settings: Settings | None = None, actor: str | None = None) -> None:
        self.settings = resolve_settings(dsn, settings)
        self.actor = actor_name(actor)
        self.readers = Readers(self.settings)  # internal; the console shares its connections

    @asynccontextmanager
    async def session(self, *, actor: str | None = None) -> AsyncGenerator[Self]:
        """An operator whose reads share one connection per database, opened on first use and reopened if it is lost.

        It is not a transaction. Changes use their own connection, and are audited as `actor` if that is given.
        """
        shared = copy(self)
        shared.actor = self.actor if actor is None else actor_name(actor)
        async with aclosing(Readers(self.settings, shared=True)) as readers:
            shared.readers = readers
            yield shared

    @property
    def redelivery(self) -> Redelivery:
        """Redelivery, replay, reconciliation and destination retirement."""
        return Redelivery(self.settings, self.actor, self.readers)

    async def status(self, *destinations: str, audit: bool = False) -> Status:
        """The backlog and diagnosis of these destinations, or of all. `audit` also checks every row's consistency."""
        for destination in destinations:
            check_texts(destination=destination)
        async with acting(self.settings.database) if audit else self.readers.connection() as connection:
            return await read_report(connection, self.readers, self.settings, destinations, audit=audit)

    async def activity(self, *destinations: str, minutes: int = 60) -> dict[str, list[ActivityPoint]]:
        """Throughput and latency of these destinations, or of all, in up to 60 points over up to 1,440 minutes."""
        async with self.readers.connection() as connection:
            return await read_activity(connection, destinations, check_limit(minutes, "minutes", MINUTES_MAX))

    async def blocked_keys(self, destination: str, *, limit: int = 100, after: str = "") -> list[BlockedKey]:
        """List an ordered destination's blocked keys in key order, starting after the key `after`."""
        check_texts(destination=destination, after=after)
        async with self.readers.connection() as connection:
            return await controls.blocked_keys(
                connection, destination=destination, limit=check_limit(limit), after=after
            )

    async def set_ordered(self, destination: str, *, ordered: bool) -> bool:
        """Turn per-key ordering on or off, including for the backlog; return whether it changed."""
        check_texts(destination=destination)
        async with acting(self.settings.database) as connection:
            return await controls.set_ordered(connection, destination=destination, ordered=ordered, actor=self.actor)

    async def pause(self, destination: str) -> bool:
        """Stop delivering to a destination; return False if it was already paused. Running deliveries finish."""
        check_texts(destination=destination)
        async with acting(self.settings.database) as connection:
            return await controls.pause(connection, destination=destination, actor=self.actor)

    async def resume(self, destination: str) -> bool:
        """Undo `pause`; return False if the destination was not paused."""
        check_texts(destination=destination)
        async with acting(self.settings.database) as connection:
            return await controls.resume(connection, destination=destination, actor=self.actor)

    async def retry_now(
        self,
        destination: str,
        event_id: UUID | str | Collection[UUID | str] | None = None,
        *,
        limit: int = controls.RETRY_LIMIT,
    ) -> int:
        """End the backoff of up to `limit` failed deliveries, or of one event or a list; return their number."""
        check_texts(destination=destination)
        event_ids = None if event_id is None else check_uuids(event_id)
        async with acting(self.settings.database) as connection:
            return await controls.retry_now(
                connection, destination=destination, event_id=event_ids, limit=limit, actor=self.actor
            )

    async def deliveries(
        self,
        where: DeliveryFilter | None = None,
        *,
        limit: int = 50,
        cursor: str | None = None,
        search_seconds: float = SEARCH_SECONDS,
        messages: bool = False,
    ) -> Page[DeliverySummary]:
        """List up to 10,000 unfinished deliveries by destination, oldest event first.

        A long backlog is scanned for about `search_seconds`, so a page can be short or empty and still have a `next`.
        Here and elsewhere, `messages` adds the errors' text: show it only to those who may read payloads.
        """
        where = where or DeliveryFilter()
        async with self.readers.connection() as connection:
            return await list_deliveries(
                connection, where, limit=limit, cursor=cursor, seconds=search_seconds, messages=messages
            )

    async def delivery_groups(
        self, where: DeliveryFilter | None = None, *, messages: bool = False
    ) -> list[DeliveryGroup]:
        """Count unfinished deliveries by destination, state and cause, trouble first."""
        async with self.readers.connection() as connection:
            return await group_deliveries(connection, where or DeliveryFilter(), messages=messages)

    async def events(
        self,
        where: EventFilter | None = None,
        *,
        limit: int = 50,
        cursor: str | None = None,
        search_seconds: float = SEARCH_SECONDS,
    ) -> EventPage:
        """Search the events in the database, newest first.

        Only IDs and times are indexed. Other filters scan for `search_seconds`; an empty page may have a `next`.
        """
        where = where or EventFilter()
        return await search_events(self.readers, where, limit=limit, cursor=cursor, seconds=search_seconds)

    async def event_history(self, event_id: UUID | str, *, attempts: int = 50, messages: bool = False) -> EventHistory:
        """Like `event`, with each delivery's last attempts. Verifies receipts against the `consumer` database."""
        event_id, attempts = check_uuid(event_id), check_limit(attempts, "attempts")
        return await read_history(self.readers, event_id, attempts, messages=messages)

    async def event(self, event_id: UUID | str) -> EventDetails:
        """Look up an event in the database or its archives, or raise `UnknownEvent`."""
        event_id = check_uuid(event_id)
        async with self.readers.connection() as connection:
            event = await status.event(connection, event_id=event_id)
            if event is None:
                if archived := await find_archived(connection, event_id):
                    return EventDetails(archived.event, list(archived.deliveries.values()), archived.location)
                raise UnknownEvent(f"There is no event {event_id} in this database.")
            return EventDetails(event, await status.deliveries(connection, event_id=event_id))

    async def delivery(
        self, event_id: UUID | str, destination: str, *, attempts: int = 50, messages: bool = False
    ) -> DeliveryDetails:
        """Look up a delivery in the database or its archives, or raise `UnknownDelivery`."""
        check_texts(destination=destination)
        event_id, attempts = check_uuid(event_id), check_limit(attempts, "attempts")
        async with self.readers.connection() as connection:
            delivery = await status.delivery(connection, event_id=event_id, destination=destination)
            if delivery is None:
                archived = await find_archived(connection, event_id)
                if archived is not None and destination in archived.deliveries:
                    return DeliveryDetails(archived.deliveries[destination], archived.attempts[destination][-attempts:])
                raise UnknownDelivery(f"There is no delivery of event {event_id} to {destination} in this database.")
            history = await status.attempts(
                connection, event_id=event_id, destination=destination, limit=attempts, messages=messages
            )
        return DeliveryDetails(delivery, history)

    async def quarantine(
        self,
        *,
        destination: str | None = None,
        reason: str | None = None,
        open_only: bool = False,
        limit: int = 50,
        cursor: str | None = None,
    ) -> Page[QuarantineRecord]:
        """List quarantined deliveries, newest first. `open_only` leaves out the reviewed ones."""
        check_texts(destination=destination, reason=reason)
        before = None if cursor is None else parse_quarantine_cursor(cursor)
        async with self.readers.connection() as connection:
            found = await status.quarantine_page(
                connection,
                limit=check_limit(limit) + 1,
                before=before,
                destination=destination,
                reason=reason,
                open_only=open_only,
            )
        return page_of(found, limit, quarantine_cursor)

    async def quarantine_groups(self) -> list[QuarantineGroup]:
        """Count the newest 100,000 quarantined deliveries by destination and reason, largest group first."""
        async with self.readers.connection() as connection:
            return await inspection.quarantine_groups(connection)

    async def quarantine_preview(self, destination: str, reason: str) -> GroupPreview:
        """Count what `redelivery.run_group` would queue, up to 100,000 deliveries."""
        check_texts(destination=destination, reason=reason)
        async with self.readers.connection() as connection:
            as_of = await now(connection)
            total = await inspection.group_size(connection, destination, reason, as_of)
            types = await inspection.group_types(connection, destination, reason, as_of)
        return GroupPreview(destination, reason, as_of, total, total >= status.COUNT_CEILING, types)

    async def quarantined(self, event_id: UUID | str, destination: str) -> QuarantineRecord:
        """Look up a quarantine record, or raise `UnknownDelivery`."""
        check_texts(destination=destination)
        async with self.readers.connection() as connection:
            found = await status.quarantined(connection, event_id=check_uuid(event_id), destination=destination)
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
        keys = [(check_uuid(event_id), destination) for event_id, destination in deliveries]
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
        async with self.readers.connection() as connection:
            return dict(await quarantine.set_aside(connection))

    async def legacy_rows(
        self, *, classification: str | None = None, limit: int = 50, cursor: str | None = None
    ) -> Page[LegacyRecord]:
        """List the legacy outbox rows that an import quarantined."""
        source, slash, key = (cursor or "/").partition("/")
        if not slash:
            raise InvalidSetting(BAD_CURSOR)
        async with self.readers.connection() as connection:
            found = await quarantine.legacy_page(
                connection, limit=check_limit(limit) + 1, after=(source, key), classification=classification
            )
        return page_of(found, limit, lambda last: f"{last.source_name}/{last.legacy_key}")

    async def route_versions(self, *, limit: int = 50, cursor: str | None = None) -> Page[RouteVersion]:
        """List the registered versions of the routes, newest first."""
        async with self.readers.connection() as connection:
            found = await inspection.route_versions(connection, parse_id_cursor(cursor), check_limit(limit) + 1)
        return page_of(found, limit, lambda last: last.definition_id)

    async def routes(
        self, version: str | None = None, *, limit: int = 200, cursor: str | None = None
    ) -> Page[RouteRecord]:
        """List the routes of a version, by default the active one, or raise `UnknownDeliverySet`."""
        check_texts(version=version)
        async with self.readers.connection() as connection:
            known = await inspection.route_version(connection, version)
            if known is None and version is not None:
                raise UnknownDeliverySet(f"There is no version {version} of the routes in this database.")
            found = await inspection.routes(connection, known, parse_id_cursor(cursor, 0), check_limit(limit) + 1)
        return page_of(found, limit, lambda last: last.member_id)

    async def projections(self) -> Projections:
        """List the projection versions of the outbox and `consumer` databases, with rebuilds, gaps and last proofs."""
        async with self.readers.connection() as connection:
            found = await inspection.projections(connection, "database")
        if self.settings.is_one_database:
            return Projections(found)
        try:
            async with self.readers.connection("consumer") as connection:
                others = await inspection.projections(connection, "consumer")
        except UNREADABLE as error:
            return Projections(found, f"The list may be incomplete, because {why_unreadable(error)}.")
        # Two logins to one database list the same registrations.
        listed = {(one.name, one.version, one.registered_at) for one in found}
        return Projections(found + [one for one in others if (one.name, one.version, one.registered_at) not in listed])

    async def projection_gaps(
        self,
        name: str,
        version: str,
        *,
        database: DatabaseSection = "consumer",
        limit: int = 50,
        cursor: str | None = None,
    ) -> Page[GapRecord]:
        """List a projection version's open gaps, oldest first. `database` is that of its `ProjectionRecord`."""
        check_texts(name=name, version=version)
        if database not in {"database", "consumer"}:
            raise InvalidSetting("database: must be `database` or `consumer`.")
        async with self.readers.connection(database) as connection:
            found = await inspection.gaps(connection, name, version, parse_gap_cursor(cursor), check_limit(limit) + 1)
        return page_of(found, limit, gap_cursor)

    async def archives(self, *, limit: int = 50, cursor: str | None = None) -> Page[ArchiveRecord]:
        """List the archives of the outbox database, newest first."""
        async with self.readers.connection() as connection:
            found = await inspection.archives(connection, parse_id_cursor(cursor), check_limit(limit) + 1)
        return page_of(found, limit, lambda last: last.archive_id)

    async def retention(self) -> RetentionStatus:
        """The retention policy of the outbox database, and its progress."""
        async with self.readers.connection() as connection:
            return RetentionStatus(
                await inspection.retention_policy(connection),
                await retention.status_async(connection),
                await inspection.purges(connection, PURGES_MAX),
            )

    async def legal_holds(self, *, limit: int = 50, cursor: str | None = None) -> Page[Hold]:
        """List the active legal holds, newest first."""
        async with self.readers.connection() as connection:
            found = await inspection.legal_holds(connection, parse_id_cursor(cursor), check_limit(limit) + 1)
        return page_of(found, limit, lambda last: last.hold_id)

    async def audit_log(self, *, limit: int = 50, cursor: str | None = None) -> Page[AuditRecord]:
        """List the audit log of the outbox database, newest first."""
        async with self.readers.connection() as connection:
            found = await inspection.audit_log(connection, parse_id_cursor(cursor), check_limit(limit) + 1)
        return page_of(found, limit, lambda last: last.audit_id)
