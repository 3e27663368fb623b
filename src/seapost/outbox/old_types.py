"""The rule of `migrate`: the event types in the code get exactly the code's routes, and other types are left alone."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace

from seapost.contracts.delivery_set import DeliverySetDefinition, DeliverySetMember
from seapost.model.route_difference import TYPE_ITSELF, RouteDifference
from seapost.outbox import declarations
from seapost.outbox.declarations import Declaration, DeclaredEvent, Pair, type_name
from seapost.outbox.unseen import without_replays
from seapost.store import delivery_set, route_differences, streams

Route = tuple[str, str, str]
"""Event type, schema version and destination."""


@dataclass(frozen=True, slots=True)
class OldTypes:
    """The active event types that no application declares any more, with their routes.

    Attributes:
        notes: the lines for the migration's output.
    """

    events: tuple[Pair, ...] = ()
    routes: tuple[DeliverySetMember, ...] = ()
    notes: Sequence[str] = ()

    @property
    def entries(self) -> list[Route]:
        """Each route, and each type that has none."""
        routed = {one.event_key() for one in self.routes}
        unrouted = [(*pair, TYPE_ITSELF) for pair in self.events if pair not in routed]
        return [*(one.key()[:3] for one in self.routes), *unrouted]

    def added_to(self, declaration: Declaration) -> Declaration:
        """The application stays their owner, so that `routes apply` removes them."""
        found = dict(declaration)
        for kind, version, name in self.entries:
            event = found.get((kind, version), DeclaredEvent())
            found[kind, version] = replace(event, destinations=[], kept=(*event.kept, name))
        return found


def left_alone(active: DeliverySetDefinition, declared: Collection[Pair]) -> OldTypes:
    """What a migration keeps beside the routes of the declared types."""
    return OldTypes(
        tuple(event.key() for event in active.applicable_events if event.key() not in declared),
        tuple(one for one in active.members if one.event_key() not in declared),
    )


def notes(
    newly_old: Collection[Pair],
    before: Collection[DeliverySetMember],
    after: Collection[DeliverySetMember],
    running: Collection[Route],
) -> list[str]:
    """What follows from each type that leaves the code, and from each removed route that a process still declares."""
    lines = [
        f"left {kind} and its routes alone, although the code no longer declares it; whatever still appends it needs "
        "its handlers"
        for kind, _ in sorted(newly_old)
    ]
    old, new = ({one.key()[:3] for one in members if one.mandatory} for members in (before, after))
    for kind, version, name in sorted((old - new).intersection(running)):
        start = f"a process that ran in the last minute still routes {kind} to {name}"
        if heirs := sorted(one[2] for one in new - old if one[:2] == (kind, version)):
            lines.append(f"{start}; its events now go to {', '.join(heirs)}, and the backlog stays with {name}")
        else:
            lines.append(f"{start}; its events no longer go there. `seapost status` counts them and prints a replay")
    return lines


async def skip_notes(connection: delivery_set.Connection, left: OldTypes, routes: set[DeliverySetMember]) -> list[str]:
    """In a subscriber's database, names what `stream_dropped` will list. `routes` are those that are not old."""
    targets = [one.projection_target for one in routes if one.projection_target.state == "required"]
    needed = routes.union(one for one in left.routes if one.projection_target in targets)
    old, taken = ({type_name(one.event_type) for one in some if one.mandatory} for some in (left.routes, needed))
    if old <= taken or not await streams.subscriptions(connection):
        return []
    names = ", ".join(sorted(old - taken))
    return [f"subscriptions skip {names}, which the code no longer routes; events already taken still need a handler"]


async def stored_routes(connection: delivery_set.Connection) -> set[Route]:
    """The routes of all old types. They need neither a handler nor a dispatcher."""
    return {
        (*pair, name)
        for text in (await delivery_set.declarations(connection)).values()
        for pair, event in declarations.loads(text).items()
        if event.is_old
        for name in event.kept
    }


async def differences(connection: delivery_set.Connection) -> list[RouteDifference]:
    """What processes have reported and what routes have missed, except that an old type needs no handler."""
    old = await stored_routes(connection)
    return [
        one
        for one in await without_replays(connection, await route_differences.differences(connection))
        if one.kind not in {"unhandled", "undeclared"}
        or (one.event_type, one.schema_version, one.destination) not in old
    ]
