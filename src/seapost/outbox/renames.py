"""Finds renamed applications, destinations and consumers, and refuses those that would damage stored work.

Revision counters are stored by producer name, receipts by consumer name and the backlog by destination. A rename looks
like a new application or destination, so it is always reported, but refused only if the database has such data.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Final, Literal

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


def of_routes(
    before: Iterable[DeliverySetMember], after: Iterable[DeliverySetMember], retired: Iterable[DeliverySetMember]
) -> set[Rename]:
    """Renamed destinations and consumers. `retired` has the routes of earlier versions, and is read only if needed."""
    old, new = _routes(before), _routes(after)
    added, removed = new.keys() - old.keys(), old.keys() - new.keys()
    if not added:
        return set()
    earlier = _routes(retired) | old
    found = set[Rename]()
    for route in added:
        kind, destination, consumer = route
        for other, has_receipts in earlier.items():
            other_kind, other_destination, other_consumer = other
            if other_kind != kind or other == route:
                continue
            has_inbox = has_receipts and new[route]
            if other_destination == destination:
                if has_inbox and other in removed:
                    found.add(_consumer(destination, other_consumer, consumer))
            elif other in removed and (_lacks(old, destination) or _lacks(new, other_destination)):
                found.add(_replacement(other_destination, destination))
            elif has_inbox and other_consumer == consumer:
                found.add(_shared_consumer(other_destination, destination, consumer))
    return found


def _routes(members: Iterable[DeliverySetMember]) -> dict[tuple[str, str, str], bool]:
    """Type name, destination and consumer of the routes that create deliveries, and whether an inbox answers them."""
    return {
        (type_name(one.event_type), one.destination, one.consumer_name): (
            one.expected_receipt_type not in DISPATCHER_RECEIPTS
        )
        for one in members
        if one.mandatory
    }


def _lacks(routes: Iterable[tuple[str, str, str]], destination: str) -> bool:
    return all(name != destination for _, name, _ in routes)


def _replacement(old: str, new: str) -> Rename:
    advice = (
        f"the backlog and settings of {old} do not move, so new events could overtake it. If this is a rename, apply "
        f"with --register-only, run `seapost destination pause {new}`, apply, and resume {new} when {old} has no "
        f"unfinished deliveries. Do not replay to {new} what {old} has received"
    )
    return Rename("destination", old, new, advice)


def _shared_consumer(old: str, new: str, consumer: str) -> Rename:
    advice = (
        f"consumer {consumer} has one receipt per event, so in one database it can never acknowledge at {new} what it "
        f"has received at {old}. If this is a rename, replace {old} with {new} in a single apply"
    )
    return Rename("destination", old, new, advice)


def _consumer(destination: str, old: str, new: str) -> Rename:
    advice = (
        f"an inbox quarantines deliveries to {destination} that were routed to the other name, and {new} has none of "
        f'the receipts of {old}. Keep consumer="{old}", or replace {destination} with a new destination for {new}'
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
    connection: store.Connection, renames: Iterable[Rename], removed: Iterable[DeliverySetMember]
) -> None:
    """Refuse to strand or overtake a backlog. Call it after activation, when no append can add to the old routes."""
    routes = {(one.destination, one.consumer_name) for one in removed}
    for rename in renames:
        is_unsafe = False
        if rename.kind == "destination" and any(name == rename.old for name, _ in routes):
            old, new = [await store.queue_state(connection, name) for name in (rename.old, rename.new)]
            is_unsafe = old.has_backlog and old.is_ordered and not new.is_paused
        elif rename.kind == "consumer":
            states = [await store.queue_state(connection, name) for name, consumer in routes if consumer == rename.old]
            is_unsafe = any(one.has_backlog for one in states)
        if is_unsafe:
            raise ContractError(f"Refused a {rename}. {_OVERRIDE}", rule=f"{rename.kind}_renamed")
