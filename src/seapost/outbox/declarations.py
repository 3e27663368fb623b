"""The routes and payload schemas that each application last applied."""

import json
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final, TypeAlias

from seapost.contracts.delivery_set import DeliverySetDefinition, DeliverySetMember
from seapost.contracts.evolution import Schema, incompatibilities, payload_schema
from seapost.outbox.application import Application

SCHEMAS_MAX: Final = 32
PRODUCER_POINTER: Final = "/producer"

_KEPT: Final = "~"
"""Marks a kept destination among the stored ones, because earlier releases refuse an unknown field."""
_DEFAULT_SOURCE_RELEASE: Final = re.compile(r"([a-z][a-z0-9_.-]{0,99}), seapost \S+")


@dataclass(frozen=True, slots=True)
class DeclaredEvent:
    """One event version of an application, as stored.

    Attributes:
        destinations: None once the application no longer declares the event. Its schemas stay, as its events do.
        schemas: the payload schemas that were applied, the latest last.
        kept: the destinations of an old type, or `TYPE_ITSELF` if it has none.
    """

    destinations: Sequence[str] | None = None
    producer: str | None = None
    schemas: Sequence[Schema] = ()
    kept: Sequence[str] = ()

    @property
    def is_old(self) -> bool:
        """Whether the type has left the code. Release 0.6.0 also kept routes of types that had not."""
        return bool(self.kept) and not self.destinations


@dataclass(frozen=True, slots=True, order=True)
class BreakingChange:
    """An incompatible change within one event version; `pointer` is the field's JSON pointer in the envelope."""

    event_type: str
    schema_version: str
    pointer: str
    problem: str

    def __str__(self) -> str:
        """The change in one line."""
        return f"{self.event_type}, schema version {self.schema_version}, {self.pointer}: {self.problem}"


Pair: TypeAlias = tuple[str, str]
Declaration: TypeAlias = dict[Pair, DeclaredEvent]


def dumps(declaration: Declaration) -> str:
    """Serialize a declaration for storage."""

    def fields(event: DeclaredEvent) -> dict[str, object]:
        names = None if event.destinations is None else [*event.destinations, *(_KEPT + one for one in event.kept)]
        return {"destinations": names, "producer": event.producer, "schemas": event.schemas}

    return json.dumps([[*pair, fields(declaration[pair])] for pair in sorted(declaration)], sort_keys=True)


def loads(text: str) -> Declaration:
    """The inverse of `dumps`."""
    found: Declaration = {}
    for kind, version, fields in json.loads(text):
        names: list[str] | None = fields.get("destinations")
        own = names and [one for one in names if not one.startswith(_KEPT)]
        kept = tuple(one.removeprefix(_KEPT) for one in names or () if one.startswith(_KEPT))
        found[kind, version] = DeclaredEvent(own, fields.get("producer"), fields.get("schemas", ()), kept)
    return found


def inferred(active: DeliverySetDefinition, source_release: str) -> dict[str, Declaration]:
    """Infer the owner of a delivery set from release 0.1.0, which recorded it only in the default source release."""
    found = _DEFAULT_SOURCE_RELEASE.fullmatch(source_release)
    if found is None:
        return {}
    routed = _destinations(active.members)
    return {found[1]: {one.key(): DeclaredEvent(routed.get(one.key(), [])) for one in active.applicable_events}}


def withdrawn(declaration: Declaration) -> Declaration:
    """The same schemas without any routes."""
    return {pair: replace(event, destinations=None, kept=()) for pair, event in declaration.items()}


def yielded(declaration: Declaration, application: Application) -> Declaration:
    """Without the routes of the old types that `application` declares."""
    taken = {pair: event for pair, event in declaration.items() if event.is_old and pair in application.events}
    return declaration | withdrawn(taken)


def revised(
    stored: Declaration, application: Application, *, accept_breaking: bool
) -> tuple[Declaration, list[BreakingChange]]:
    """The declaration to store, and its breaking changes. These become the new baseline only if accepted."""
    declaration, routed = withdrawn(stored), _destinations(list(application))
    breaking: list[BreakingChange] = []
    for event in application.events:
        pair = (event.event_type, event.event_schema_version)
        known, schema = stored.get(pair, DeclaredEvent()), payload_schema(event)
        producer = application.producer_of(event)
        latest = [] if schema is None else [schema]
        earlier = [one for one in known.schemas if one != schema]
        problems = {
            (f"/payload{pointer}", problem)
            for one in earlier
            if schema is not None
            for pointer, problem in incompatibilities(one, schema, renames=one is known.schemas[-1])
        }
        if known.producer not in {None, producer}:
            advice = f'set producer="{known.producer}" on {event.__name__} to keep its aggregates'
            problems.add((PRODUCER_POINTER, f"changed from {known.producer} to {producer}; {advice}"))
        breaking += [BreakingChange(*pair, *problem) for problem in sorted(problems)]
        if not problems:
            known = DeclaredEvent(producer=producer, schemas=[*earlier, *latest][-SCHEMAS_MAX:])
        elif accept_breaking:
            known = DeclaredEvent(producer=producer, schemas=latest)
        declaration[pair] = replace(known, destinations=routed.get(pair, []), kept=())
    return declaration, breaking


def comparable(stored: Declaration, application: Application) -> set[Pair]:
    """The application's events that have both a recorded and a current schema."""
    recorded = (pair for pair, event in stored.items() if event.schemas and pair in application.events)
    return {pair for pair in recorded if payload_schema(application.events.get(*pair)) is not None}


def of_others(
    active: DeliverySetDefinition, stored: Mapping[str, Declaration], application: Application
) -> tuple[set[Pair], list[DeliverySetMember]]:
    """The events and routes of the active delivery set that applying `application` must keep."""
    own = {(event.event_type, event.event_schema_version) for event in application.events}
    others: dict[Pair, set[str]] = {}
    events = {event.key() for event in active.applicable_events}
    unowned = set(events)
    for name, declaration in stored.items():
        for pair, event in declaration.items():
            if event.destinations is None:
                continue
            unowned.discard(pair)
            if name == application.name:
                own.add(pair)
            elif not (event.is_old and pair in application.events):
                others.setdefault(pair, set()).update(event.destinations or event.kept)
    # Routes without a recorded owner were activated as one definition, so one event in common identifies them all.
    if _names(unowned) & _names(own):
        own |= unowned
    declared = {member.key()[:3] for member in application}
    members = [
        member
        for member in active.members
        if member.key()[:3] not in declared
        and (member.event_key() not in own or member.destination in others.get(member.event_key(), ()))
    ]
    return {pair for pair in events if pair not in own or pair in others}, members


def inherited(stored: Mapping[str, Declaration], application: Application) -> Declaration:
    """The application's declaration, with the schemas that its events had in other applications of their producer."""
    producers = {(one.event_type, one.event_schema_version): application.producer_of(one) for one in application.events}
    others = {
        pair: event
        for name in sorted(stored)
        for pair, event in stored[name].items()
        if event.producer is not None and event.producer == producers.get(pair)
    }
    return others | stored.get(application.name, {})


def type_name(event_type: str) -> str:
    """An event type without its version."""
    return event_type.partition("@")[0]


def _names(pairs: set[Pair]) -> set[str]:
    return {type_name(kind) for kind, _ in pairs}


def _destinations(members: Sequence[DeliverySetMember]) -> dict[Pair, list[str]]:
    found: dict[Pair, list[str]] = {}
    for member in members:
        found.setdefault(member.event_key(), []).append(member.destination)
    return found
