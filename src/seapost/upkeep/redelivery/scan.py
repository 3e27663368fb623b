"""Pages through a job's deliveries, and narrows the database's selection with archives and the consumer's receipts."""

from collections import defaultdict
from uuid import UUID

import orjson

from seapost.contracts.receipt_registry import DISPATCHER_RECEIPTS
from seapost.model.errors import ArchiveUnreadable, InvalidArgument
from seapost.store import deletion
from seapost.store import redelivery as store
from seapost.store.redelivery import Candidate
from seapost.upkeep.redelivery.archived import ArchivedEvents


class Scan:
    """The deliveries in one scope. A preview and its job use the same scan.

    Attributes:
        skips_unreadable: a reconciliation leaves out events whose archive it cannot read, instead of failing.
    """

    def __init__(
        self, connection: store.Connection, scope: store.RedeliveryScope, consumer: store.Connection | None
    ) -> None:
        if scope.kind == "reconcile" and consumer is None:
            raise InvalidArgument("reconcile needs `consumer`, a connection to the consumer's database.")
        self.scope = scope
        self.skips_unreadable = True
        self.archives = ArchivedEvents(connection)
        self._connection = connection
        self._former: set[tuple[str, ...]] = set()
        self._consumer = consumer if scope.kind == "reconcile" else None

    async def page(self, after: UUID, limit: int) -> tuple[UUID | None, list[Candidate]]:
        """Return the last event examined, or None at the end, and the deliveries found."""
        event_ids = await store.page(self._connection, self.scope, after=after, limit=limit)
        if not event_ids:
            return None, []
        found = await store.candidates(self._connection, self.scope, event_ids)
        if self.scope.kind in {"replay", "reconcile"}:
            routes = await store.routes(self._connection, self.scope.selection["destination"])
            self._former = await store.former_routes(self._connection, self.scope.selection["destination"])
            members = {(one.definition_digest, one.event_type, one.schema_version): one.member_id for one in routes}
            if self._consumer is None:
                found = [await self._replay(one, members) for one in found if await self._may_match_tenant(one)]
            else:
                found = await self._reconcile(self._consumer, routes, members, found)
        return event_ids[-1], found

    async def _may_match_tenant(self, event: Candidate) -> bool:
        """The database has filtered the stored events. A deleted one may have been any tenant's."""
        if "tenant" not in self.scope.selection or event.archive_id in {None, deletion.ARCHIVE_ID}:
            return True
        tenant = orjson.loads((await self.archives.read(event))[0])["tenant"]
        return f"{tenant['tenantKind']}/{tenant['tenantId']}" == self.scope.selection["tenant"]

    async def _replay(self, event: Candidate, members: dict[tuple[str, str, str], int]) -> Candidate:
        """An expired event that was acknowledged is no omission for a replay of undelivered events."""
        if event.archive_id == deletion.ARCHIVE_ID and (event.is_selected or event.state == "expired"):
            return event._replace(state="deleted", is_selected=False)
        if event.state == "expired" and event.archive_id is not None and self.scope.selection.get("undelivered"):
            resolved = await self._resolve(event, members)
            return event if resolved.is_selected else resolved
        return await self._resolve(event, members) if event.state == "archived" else event

    async def _reconcile(
        self,
        consumer: store.Connection,
        routes: list[store.DestinationRoute],
        members: dict[tuple[str, str, str], int],
        found: list[Candidate],
    ) -> list[Candidate]:
        """Compare with the receipts first, so that only the archives of missing events are read."""
        compared = {one.event_id: one for one in await _compare(consumer, routes, found)}
        purged: list[Candidate] = []
        for one in found:
            if one.archive_id == deletion.ARCHIVE_ID and compared[one.event_id].is_selected:
                purged.append(one._replace(state="deleted", is_selected=False))
            elif one.archive_id is not None and compared[one.event_id].is_selected:
                try:
                    await self.archives.read(one)
                    purged.append(await self._resolve(one, members) if one.state == "archived" else one)
                except ArchiveUnreadable:
                    if not self.skips_unreadable:
                        raise
                    purged.append(one._replace(state="unreadable", is_selected=False))
        compared |= {one.event_id: one for one in await _compare(consumer, routes, purged)}
        return list(compared.values())

    async def _resolve(self, event: Candidate, members: dict[tuple[str, str, str], int]) -> Candidate:
        """Look up in the archive whether a purged event was delivered to the destination, and by which route."""
        facts = orjson.loads((await self.archives.read(event))[1])
        acknowledged = {one["destination"] for one in facts["deliveries"] if "acknowledgement" in one}
        route = (facts["deliverySetDefinitionDigest"], event.event_type, event.schema_version)
        is_wanted = not self.scope.selection.get("undelivered")
        if event.destination in acknowledged:
            return event._replace(state="acknowledged", member_id=members[route], is_selected=is_wanted)
        if not any((name, *route) in self._former for name in acknowledged):
            return event._replace(state="unrouted", is_selected=self.scope.kind == "replay")
        if self.scope.kind == "replay" and is_wanted:
            return event._replace(state="renamed", is_selected=False)
        return event._replace(state="acknowledged", is_selected=is_wanted)


async def _compare(
    consumer: store.Connection, routes: list[store.DestinationRoute], found: list[Candidate]
) -> list[Candidate]:
    """Keep only those acknowledged deliveries selected whose receipt is missing."""
    by_member: defaultdict[int, list[Candidate]] = defaultdict(list)
    for one in found:
        if one.is_selected:
            by_member[one.member_id].append(one)
    states: dict[UUID, str] = {}
    for route in routes:
        if acknowledged := by_member.get(route.member_id):
            if route.receipt_type in DISPATCHER_RECEIPTS:
                raise InvalidArgument(
                    "A publish_only or webhook destination keeps no receipts to reconcile with; use replay."
                )
            differences = await store.compare(consumer, route, {one.event_id: one.event_digest for one in acknowledged})
            states |= {one.event_id: differences.get(one.event_id, "received") for one in acknowledged}
    return [
        one._replace(state=states.get(one.event_id, one.state), is_selected=states.get(one.event_id) == "missing")
        for one in found
    ]
