"""What a deployment step keeps for running processes: their event types and, in a rollback, their newer routes.

A new release also removes routes that running processes declare. It differs in that its routes are not earlier ones.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from operator import attrgetter
from typing import TYPE_CHECKING, Final, Protocol

from seapost.contracts.delivery_set import DeliverySetDefinition, DeliverySetMember
from seapost.model.errors import ContractError
from seapost.model.route_difference import TYPE_ITSELF, RouteDifference
from seapost.outbox import declarations
from seapost.outbox.declarations import Declaration, DeclaredEvent, Pair, type_name
from seapost.store import delivery_set, route_differences

if TYPE_CHECKING:
    from seapost.outbox.application import Application

_MIXED: Final = ", with newer routes"
"""Ends the source release of a delivery set that has the routes of two releases."""


class Change(Protocol):
    """The parts of a `RoutePlan` that tell a rollback."""

    @property
    def definition(self) -> DeliverySetDefinition:
        """The planned routes."""
        ...

    @property
    def removed(self) -> tuple[DeliverySetMember, ...]:
        """The routes that only the active definition has."""
        ...

    @property
    def added(self) -> tuple[DeliverySetMember, ...]:
        """The routes that only the planned definition has."""
        ...

    @property
    def events_removed(self) -> tuple[Pair, ...]:
        """The events that only the active definition has."""
        ...

    @property
    def kept(self) -> tuple[DeliverySetMember, ...]:
        """The routes of other applications."""
        ...


@dataclass(frozen=True, slots=True)
class InUse:
    """Where a deployment departs from its code, because running processes declare something else.

    Attributes:
        events: the removed events that can still be appended.
        routes: the routes that stay: a newer release's in a rollback, or else those of the removed events.
        postponed: the code's routes that one of those replaced. After a rename, the two would apply each event twice.
    """

    events: tuple[Pair, ...] = ()
    routes: tuple[DeliverySetMember, ...] = ()
    postponed: tuple[DeliverySetMember, ...] = ()
    is_rollback: bool = False

    @property
    def kept(self) -> list[tuple[str, str, str]]:
        """The event type, schema version and destination of each route, and of each event that has none."""
        routed = {one.event_key() for one in self.routes}
        unrouted = [(*pair, TYPE_ITSELF) for pair in self.events if pair not in routed]
        return [*(one.key()[:3] for one in self.routes), *unrouted]

    @property
    def notes(self) -> list[str]:
        """The lines for the deployment's output."""
        lines = [
            f"kept the event type {kind}, which a running process declares; its events are stored but not delivered"
            if name == TYPE_ITSELF
            else f"kept the route of {kind} to {name}, which a running process declares"
            for kind, _, name in self.kept
        ]
        lines += [
            f"did not restore the route of {one.event_type} to {one.destination} yet, as a kept route replaced it"
            for one in self.postponed
        ]
        return lines and [*lines, "a later run removes what was kept, from a minute after those processes have stopped"]

    def source(self, release: str) -> str:
        """The source release to register."""
        return release + _MIXED if self.is_rollback else release

    def added_to(self, declaration: Declaration) -> Declaration:
        """The application stays the owner of what is kept, so that its next deployment removes it."""
        found = dict(declaration)
        for kind, version, name in self.kept:
            event = found.get((kind, version), DeclaredEvent())
            found[kind, version] = replace(event, destinations=event.destinations or [], kept=(*event.kept, name))
        return found


async def in_use(connection: delivery_set.Connection, application: Application, plan: Change) -> InUse:
    """What to keep of that which an exact plan removes."""
    if not plan.removed and not plan.events_removed:
        return InUse()
    declared = await route_differences.declared(connection)
    lost = declared - {one.key()[:3] for one in plan.definition.members if one.mandatory}
    routes = tuple(one for one in plan.removed if one.mandatory and one.key()[:3] in lost)
    is_rollback = bool(routes) and await _is_earlier(connection, application, plan)
    if not is_rollback:  # a removed event keeps its routes, except those that its next version lacks
        wanted = {(type_name(one.event_type), one.destination) for one in plan.definition.members if one.mandatory}
        names = {type_name(one.event_type) for one in plan.definition.applicable_events}
        gone = [(type_name(one.event_type), one) for one in routes if one.event_key() in plan.events_removed]
        routes = tuple(one for name, one in gone if name not in names or (name, one.destination) in wanted)
    changed = {one.key()[:3] for one in plan.removed if one not in routes}
    routed = {one.event_key() for one in routes}
    return InUse(
        events=tuple(pair for pair in plan.events_removed if (*pair, TYPE_ITSELF) in declared),
        routes=routes,
        postponed=tuple(one for one in plan.added if one.event_key() in routed and one.key()[:3] not in changed),
        is_rollback=is_rollback,
    )


async def differences(connection: delivery_set.Connection, *, leftovers: bool = True) -> list[RouteDifference]:
    """What processes have reported, and what was kept but is no longer declared. A kept route needs no handler."""
    kept = {
        (*pair, name)
        for text in (await delivery_set.declarations(connection)).values()
        for pair, event in declarations.loads(text).items()
        for name in event.kept
    }
    unused = kept - await route_differences.declared(connection) if kept and leftovers else ()
    return [
        one
        for one in await route_differences.differences(connection)
        if one.kind not in {"unhandled", "undeclared"}
        or (one.event_type, one.schema_version, one.destination) not in kept
    ] + [RouteDifference("leftover", name, kind, version) for kind, version, name in sorted(unused)]


async def require_no_rollback(connection: delivery_set.Connection, application: Application, plan: Change) -> None:
    """Raise ContractError if the plan returns to earlier routes, without one that a running process declares."""
    if not (found := await in_use(connection, application, plan)).is_rollback:
        return
    names = ", ".join(f"{one.event_type} to {one.destination}" for one in found.routes)
    raise ContractError(
        f"The routes of {application.name} were not applied: they are those of an earlier release, and would remove "
        f"what a process running in the last minute declares ({names}). To roll back or remove that on purpose, run "
        "`seapost routes apply APP` with this code first.",
        rule="route_in_use",
    )


async def _is_earlier(connection: delivery_set.Connection, application: Application, plan: Change) -> bool:
    """Whether the application's planned routes were first active before its current ones were."""
    own = {event.key() for event in application.definition("1").applicable_events}
    events = own | {one.event_key() for one in plan.removed}
    others = {one.key() for one in plan.kept}

    def part(definition: DeliverySetDefinition) -> set[object]:
        routes = {
            (one.key(), one.mandatory)
            for one in definition.members
            if one.event_key() in events and one.key() not in others
        }
        return {*routes, *(own & {event.key() for event in definition.applicable_events})}

    activated = [one for one in await delivery_set.versions(connection) if one.activated_at is not None]
    history = [
        part(DeliverySetDefinition.from_candidate(one.candidate))
        for one in sorted(activated, key=attrgetter("activated_at"))
        if not one.source_release.endswith(_MIXED)
    ]
    return bool(own and history) and part(plan.definition) in history[: history.index(history[-1])]
