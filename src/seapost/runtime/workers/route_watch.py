"""Compares a process's applications and handlers with the routes in its database, at startup and then periodically.

A difference is normal during a rollout, so it never stops a process or makes it unready.
"""

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from seapost.contracts.delivery_set import DeliverySetDefinition, DeliverySetMember
from seapost.database.pool import AsyncPool
from seapost.dispatcher.session import Connection, session
from seapost.inbox.inbox import Inbox
from seapost.model.route_difference import TYPE_ITSELF, DifferenceKind, RouteDifference
from seapost.outbox import declarations, old_types, tenant_limits
from seapost.outbox.application import Application
from seapost.outbox.route_check import EVERY_SECONDS, log_difference
from seapost.store import delivery_set, route_differences, schedules
from seapost.store.destination import ordered_destinations
from seapost.telemetry import catalog, log_events
from seapost.telemetry.gauges import Gauges
from seapost.telemetry.logging import get_logger
from seapost.telemetry.sampler import READ_SECONDS_MAX, Sampler

Route = tuple[str, str, str]
"""Event type, schema version and destination."""

_log = get_logger("seapost.periodic")


@dataclass(frozen=True, slots=True)
class Code:
    """What a process runs. Only a dispatcher has `destinations`, and only its database is an outbox."""

    inboxes: Sequence[Inbox] = ()
    applications: Sequence[Application] = ()
    destinations: Collection[str] = ()
    subscribes: bool = False


def route_watch(pool: AsyncPool, code: Code) -> Sampler:
    """For `async with`. It borrows one connection of a dispatcher's or an inbox's pool for each comparison."""
    return Sampler({"routes": _Watch(pool, code).compare}, every_seconds=EVERY_SECONDS, scope=pool.conninfo)


@dataclass(slots=True)
class _Watch:
    pool: AsyncPool
    code: Code
    parsed: dict[bytes, DeliverySetDefinition] = field(default_factory=dict[bytes, DeliverySetDefinition])
    logged: set[RouteDifference] = field(default_factory=set[RouteDifference])
    late: set[str] = field(default_factory=set[str])
    failing: set[str] = field(default_factory=set[str])

    async def compare(self, gauges: Gauges) -> None:
        async with session(self.pool, READ_SECONDS_MAX, set()) as connection:
            own = await self._differences(connection)
            routes = {one.key()[:3] for application in self.code.applications for one in application if one.mandatory}
            events = {
                (one.event_type, one.event_schema_version) for app in self.code.applications for one in app.events
            }
            routes |= {(*pair, TYPE_ITSELF) for pair in events - {route[:2] for route in routes}}
            if own or routes:
                await route_differences.report(connection, sorted(own), routes)
            known = await old_types.differences(connection)
            if self.code.destinations:
                await self._report_schedules(connection, gauges)
        of_all = {"missed", "unapplied"} if self.code.destinations else {"missed"}  # an appender has no metrics
        shown = [one for one in known if one.kind in of_all or one.bare in own]
        for one in shown:
            if one not in self.logged:
                log_difference(one)
        self.logged = set(shown)
        for name in self.code.destinations:
            gauges.set(catalog.ROUTE_DIFFERENCES, 0, name, "unapplied")
        for labels, number in Counter((one.destination, one.kind) for one in shown).items():
            gauges.set(catalog.ROUTE_DIFFERENCES, number, *labels)

    async def _report_schedules(self, connection: Connection, gauges: Gauges) -> None:
        """Any dispatcher reports them, because the usual cause of a late one is that none has their application."""
        own = {one.identity for application in self.code.applications for one in application.schedules}
        found = {f"{one.application}/{one.name}": one for one in await schedules.statuses(connection)}
        gauges.set(catalog.LATE_SCHEDULES, sum(one.is_late or one.is_failing for one in found.values()))
        late = {name for name, one in found.items() if one.is_late and (one.application, one.name) not in own}
        failing = {name for name, one in found.items() if one.is_failing}
        for name in late - self.late:
            _log.warning(log_events.LogEvent.TICK_LATE, schedule=name, advice=found[name].advice)
        for name in failing - self.failing:
            advice = "A later run has retired a failed one. `seapost delivery list --state retired` has the errors."
            _log.error(log_events.LogEvent.TASK_FAILING, schedule=name, advice=advice)
        self.late, self.failing = late, failing

    async def _differences(self, connection: Connection) -> set[RouteDifference]:
        code, is_outbox = self.code, bool(self.code.destinations)
        candidates = await route_differences.current_candidates(connection, is_outbox=is_outbox)
        self.parsed = {one: self.parsed.get(one) or DeliverySetDefinition.from_candidate(one) for one in candidates}
        current = list(self.parsed.values())
        members = {member.key()[:3]: member for one in current for member in one.members}
        served = {*code.destinations, *(inbox.destination for inbox in code.inboxes)}
        routed = members.keys() | await route_differences.former_routes(connection, sorted(served))
        found: set[RouteDifference] = set()
        if code.applications:
            stored, ordered = await delivery_set.declarations(connection), await ordered_destinations(connection)
            for application in code.applications:
                applied = declarations.loads(stored.get(application.name, "[]"))
                found.update(_of_application(application, members, applied, ordered))
                found.update(await tenant_limits.differences(connection, application, members.values()))
        declared = {member.key()[:3] for application in code.applications for member in application}
        listed = {event.key() for one in current for event in one.applicable_events}
        for inbox in _without_shadows(code.inboxes, members):
            # Appending a type that is not listed fails, so an early handler misses nothing. But intake skips the type.
            handled = {(*pair, inbox.destination) for pair in inbox.handlers if code.subscribes or pair in listed}
            found.update(_difference("unrouted", route) for route in handled - routed - declared)
        if is_outbox:
            found.update(_unhandled(code.inboxes, members))
            unused = served - {route[2] for route in routed} - {one.destination for one in found}
            found.update(_difference("unrouted", ("", "", name)) for name in unused)
        return found


def _without_shadows(inboxes: Sequence[Inbox], active: Mapping[Route, DeliverySetMember]) -> list[Inbox]:
    """A version of a projection needs no routes while another has them: it follows, and its cutover moves them."""
    targets = (one.projection_target for one in active.values())
    routed = {(one.projection_name, one.projection_version) for one in targets if one.state == "required"}
    names = {name for name, _ in routed}
    return [
        one
        for one in inboxes
        if (own := one.projection) is None or own.name not in names or (own.name, own.version) in routed
    ]


def _of_application(
    application: Application,
    active: Mapping[Route, DeliverySetMember],
    applied: declarations.Declaration,
    ordered: Collection[str],
) -> Iterator[RouteDifference]:
    declared = {member.key()[:3]: member for member in application}
    before = {(*pair, name) for pair, event in applied.items() for name in event.destinations or ()}
    dropped = (before & active.keys()) - declared.keys()
    yield from (_difference("undeclared", route) for route in dropped)
    for route, member in declared.items():
        known = active.get(route)
        if known != member:
            is_missing = member.mandatory and not (known and known.mandatory)
            yield _difference("unapplied" if is_missing else "changed", route)
        elif application.ordered.get(route[2], route[2] in ordered) != (route[2] in ordered):
            yield _difference("changed", ("", "", route[2]))


def _unhandled(inboxes: Sequence[Inbox], active: Mapping[Route, DeliverySetMember]) -> Iterator[RouteDifference]:
    local = {inbox.destination for inbox in inboxes}
    handled = {(*pair, inbox.destination, inbox.name) for inbox in inboxes for pair in inbox.handlers}
    for route, member in active.items():
        if member.mandatory and member.destination in local and member.key() not in handled:
            yield _difference("unhandled", route)


def _difference(kind: DifferenceKind, route: Route) -> RouteDifference:
    return RouteDifference(kind, route[2], route[0], route[1])
