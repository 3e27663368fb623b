"""Finds renamed applications, destinations and consumers, and refuses those that would damage stored work.

Revision counters are stored by producer name, receipts by consumer name and the backlog by destination. A rename looks
like a new application or destination, so it is always reported, but refused only if the database has such data.
"""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from itertools import pairwise, product
from typing import Final, Literal, NamedTuple

from seapost.contracts.delivery_set import DeliverySetMember
from seapost.contracts.events import Event
from seapost.contracts.receipt_registry import DISPATCHER_RECEIPTS
from seapost.model.errors import ContractError
from seapost.outbox.application import Application
from seapost.outbox.declarations import Declaration, type_name
from seapost.store import delivery_set as store

_OVERRIDE: Final = "Nothing was changed. If this is intended, run `seapost routes apply` once with --accept-breaking."


@dataclass(frozen=True, slots=True, order=True)
class Rename:
    """A change of routes that looks like a rename.

    Attributes:
        kind: whose name changes.
        advice: the risk and the safe steps.
    """

    kind: Literal["application", "producer", "destination", "consumer"]
    old: str
    new: str
    advice: str

    def __str__(self) -> str:
        """The rename in one line."""
        return f"possible rename of {self.kind} {self.old} to {self.new}: {self.advice}"


def of_application(stored: Mapping[str, Declaration], application: Application, *, exclusive: bool) -> set[Rename]:
    """Event types that are new to this application, but that another one routes or another producer appended."""
    changes = _producer_changes(stored, application)
    found = {_producer(event, old, application) for event, old, is_reported in changes if not is_reported}
    known = {type_name(kind) for kind, _ in stored.get(application.name, {})}
    joined = {type_name(event.event_type) for event in application.events} - known
    for name, declaration in stored.items():
        routed = {type_name(kind) for (kind, _), event in declaration.items() if event.destinations is not None}
        if routed & joined and not exclusive:
            advice = (
                f"both declare {', '.join(sorted(routed & joined))}, and the routes of {name} stay active. If this is "
                f'a rename, keep the same destinations, and apply an empty Application("{name}") after the rollout'
            )
            found.add(Rename("application", name, application.name, advice))
    return found


def _producer_changes(
    stored: Mapping[str, Declaration], application: Application
) -> Iterator[tuple[type[Event], str, bool]]:
    """Each event class with a name it had before, and whether plans report that as a breaking change."""
    earlier: dict[str, set[str]] = {}
    for declaration in stored.values():
        for (kind, _), one in declaration.items():
            if one.producer is not None:
                earlier.setdefault(type_name(kind), set()).add(one.producer)
    for event in application.events:
        own = stored.get(application.name, {}).get((event.event_type, event.event_schema_version))
        recorded = {own.producer} if own and own.producer else set[str]()
        names = recorded or earlier.get(type_name(event.event_type), set())
        if application.producer_of(event) not in names:
            yield from ((event, name, bool(recorded)) for name in sorted(names))


def _producer(event: type[Event], old: str, application: Application) -> Rename:
    advice = (
        f"revisions of {event.event_type} would restart at 1 for every key. Unless this is a second producer, set "
        f'producer="{old}" on {event.__name__}'
    )
    return Rename("producer", old, application.producer_of(event), advice)


class _Route(NamedTuple):
    """A route that creates deliveries. `kind` is the event type without its version."""

    kind: str
    destination: str
    consumer: str
    has_inbox: bool


def of_routes(
    before: Iterable[DeliverySetMember],
    after: Iterable[DeliverySetMember],
    retired: Iterable[Iterable[DeliverySetMember]],
) -> set[Rename]:
    """Destinations and consumers that are renamed by this change, or by it and an earlier one.

    `retired` has the earlier delivery sets in the order of their activation, and is read only if routes change.
    """
    old, new = _routes(before), _routes(after)
    if old == new:
        return set()
    history = [*map(_routes, retired), old]
    found = set[Rename]()
    for kind in {one.kind for one in old ^ new}:
        versions = [{one for one in routes if one.kind == kind} for routes in (*history, new)]
        found.update(_of_added(versions[-2], versions[-1], old, new))
        found.update(_of_added_later(versions, old), _of_removed(versions, new))
    return found


def _of_added(active: set[_Route], planned: set[_Route], old: set[_Route], new: set[_Route]) -> Iterator[Rename]:
    """Added routes with an active predecessor. The first two sets have one event type, the others have all."""
    for route, other in product(planned - active, active):
        if other.destination == route.destination:
            if other not in planned and other.has_inbox and route.has_inbox:
                yield _consumer(route.destination, other.consumer, route.consumer)
        elif other not in planned and (_lacks(old, route.destination) or _lacks(new, other.destination)):
            yield _replacement(other, route, is_move=_lacks(old, route.destination) != _lacks(new, other.destination))
        elif _is_same_inbox(other, route):
            yield _shared_consumer(other.destination, route.destination, route.consumer)


def _of_added_later(versions: list[set[_Route]], old: set[_Route]) -> Iterator[Rename]:
    """Added routes whose predecessor was removed earlier. It has their consumer, or no route was added since."""
    *history, active, planned = versions
    unreplaced = set[_Route]()
    for earlier, later in pairwise([*history, active]):
        unreplaced = set[_Route]() if later - earlier else unreplaced | (earlier - later)
    for route in planned - active - unreplaced:
        if any(_is_same_inbox(other, route) for other in active):
            continue
        for other in set[_Route]().union(*history) - active - {route}:
            is_candidate = other in unreplaced and active <= planned
            if other.destination == route.destination:
                if is_candidate and other.has_inbox and route.has_inbox:
                    yield _consumer(route.destination, other.consumer, route.consumer)
            elif _is_same_inbox(other, route) or (is_candidate and _lacks(old, route.destination)):
                yield _after_gap(other.destination, route.destination)


def _of_removed(versions: list[set[_Route]], new: set[_Route]) -> Iterator[Rename]:
    """Removed destinations whose successor was added by the previous change of this event type."""
    changes = [(earlier, later) for earlier, later in pairwise(versions) if earlier != later]
    if len(changes) > 1:
        (earlier, active), (_, planned) = changes[-2:]
        if earlier < active and planned < active:
            for other, route in product(earlier - planned, planned - earlier):
                if _lacks(new, other.destination):
                    yield _after_overlap(other, route)


def _routes(members: Iterable[DeliverySetMember]) -> set[_Route]:
    return {
        _Route(
            type_name(one.event_type),
            one.destination,
            one.consumer_name,
            one.expected_receipt_type not in DISPATCHER_RECEIPTS,
        )
        for one in members
        if one.mandatory
    }


def _lacks(routes: Iterable[_Route], destination: str) -> bool:
    return all(one.destination != destination for one in routes)


def _is_same_inbox(one: _Route, other: _Route) -> bool:
    return one.has_inbox and other.has_inbox and one.consumer == other.consumer


def _replacement(before: _Route, after: _Route, *, is_move: bool) -> Rename:
    """`is_move` means that one of the two destinations has other routes."""
    old, new = before.destination, after.destination
    advice = (
        f"the backlog and settings of {old} do not move. If no worker finishes that backlog, `seapost status` prints "
        f"the command that moves it. Only if new events must not overtake it, apply with --register-only, run `seapost "
        f"destination pause {new}`, apply, and resume {new} when {old} has no unfinished deliveries"
    )
    if is_move:
        advice = f"this may be only a job that moves; {advice}. Do not replay to {new} what {old} has received"
        return Rename("destination", old, new, advice)
    return Rename("destination", old, new, advice + _history_advice(before, after))


def _after_gap(old: str, new: str) -> Rename:
    advice = (
        f"events appended since {old} was removed were routed to neither, and new events could overtake its backlog. "
        f"If this is a rename, route to {old} again, run `seapost destination replay {old} --undelivered` with --since "
        f"a time before its removal, and then replace it with {new} in a single apply"
    )
    return Rename("destination", old, new, advice)


def _after_overlap(before: _Route, after: _Route) -> Rename:
    old, new = before.destination, after.destination
    effect = (
        "one of the two deliveries of each fails with ack_invalid until you retire it"
        if _is_same_inbox(before, after)
        else "check whether they were applied twice"
    )
    advice = f"events appended since {new} was added were routed to both. If this is a rename, {effect}"
    return Rename("destination", old, new, advice + _history_advice(before, after))


def _history_advice(before: _Route, after: _Route) -> str:
    """Only the consumer's name links a destination to the deliveries of its former name."""
    old, new = before.destination, after.destination
    if _is_same_inbox(before, after):
        return ""
    if not (before.has_inbox and after.has_inbox):
        return f". Do not replay to {new} what {old} has received"
    return (
        f". Consumer {after.consumer} has none of the receipts of {before.consumer}, so a replay to {new} repeats what "
        f'{old} has received, and a reconcile does not restore it. Keep consumer="{before.consumer}", or back the '
        f"consumer up once {old} has drained and never replay older events to {new}"
    )


def _shared_consumer(old: str, new: str, consumer: str) -> Rename:
    advice = (
        f"consumer {consumer} has one receipt per event, so in one database it can never acknowledge at {new} what it "
        f"has received at {old}. If this is a rename, replace {old} with {new} in a single apply"
    )
    return Rename("destination", old, new, advice)


def _consumer(destination: str, old: str, new: str) -> Rename:
    advice = (
        f"an inbox quarantines deliveries to {destination} that were routed to the other name, and {new} has none of "
        f'the receipts of {old}, so a replay repeats their effects. Keep consumer="{old}", or replace {destination} '
        f"with a new destination for {new}"
    )
    return Rename("consumer", old, new, advice)


async def require_same_revisions(
    connection: store.Connection, stored: Mapping[str, Declaration], application: Application, projected: set[str]
) -> None:
    """Refuse a new producer name that would restart revisions, or that a projection of stored events depends on."""
    for event, old, is_reported in _producer_changes(stored, application):
        kind, rename = event.aggregate_kind, _producer(event, old, application)
        if is_reported and await store.has_counters(connection, producer=rename.new, aggregate_kind=kind):
            continue  # the name is already in use, and going back would be another change
        if await store.has_counters(connection, producer=old, aggregate_kind=kind) or (
            kind in projected and await store.has_events(connection, aggregate_kind=kind)
        ):
            raise ContractError(f"Refused a {rename}. {_OVERRIDE}", rule="producer_changed")


async def require_safe_backlog(
    connection: store.Connection,
    renames: Iterable[Rename],
    before: set[DeliverySetMember],
    after: set[DeliverySetMember],
) -> None:
    """Refuse to strand or overtake a backlog. Call it after activation, when no append can add to the old routes."""
    joined, left, routed = _routes(after - before), _routes(before - after), _routes(after)
    for rename in renames:
        is_unsafe = False
        if rename.kind == "destination" and not _lacks(joined, rename.new):
            if not _lacks(left, rename.old) or _lacks(routed, rename.old):
                old, new = [await store.queue_state(connection, name) for name in (rename.old, rename.new)]
                is_unsafe = old.has_backlog and old.is_ordered and not new.is_paused
        elif rename.kind == "consumer":
            names = {one.destination for one in joined if one.consumer == rename.new}
            states = [await store.queue_state(connection, name) for name in names]
            is_unsafe = any(one.has_backlog for one in states)
        if is_unsafe:
            raise ContractError(f"Refused a {rename}. {_OVERRIDE}", rule=f"{rename.kind}_renamed")
