"""Moves a database's routes to another version of a projection.

The new delivery set is derived from the active one under the lock of deployments, so it needs no `Application` and
cannot undo a route that was applied a moment earlier.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from psycopg import Connection

from seapost.contracts.delivery_set import (
    DeliverySetDefinition,
    DeliverySetMember,
    RequiredProjectionTarget,
    derive,
    next_version,
    projection_versions,
)
from seapost.model.errors import NotReady
from seapost.store import projection_routes as store

if TYPE_CHECKING:
    from seapost.projections.projection import Projection


@dataclass(frozen=True, slots=True)
class Rerouting:
    """One database's routes to a projection.

    Attributes:
        definition: the delivery set to activate; None if the active one stays.
        is_routed: whether the database routes anything to the projection.
        notes: the event types that gain a route, lose one or remain without one.
    """

    definition: DeliverySetDefinition | None
    is_routed: bool
    notes: tuple[str, ...] = ()

    def lines(self, location: str) -> list[str]:
        """What to tell the operator."""
        done = [] if self.definition is None else [f"activated delivery set {self.definition.delivery_set_version}"]
        return [f"{location} {words}" for words in (*done, *self.notes)]


def reroute(connection: Connection[Any], projection: Projection, *, actor: str, activate: bool = True) -> Rerouting:
    """Route this database's events of the handled types to this version, in the caller's transaction. Idempotent.

    A database without routes to the projection is left alone: its events may arrive another way, as through a stream.

    Raises:
        NotReady: the version handles a routed event type only in other versions.
    """
    store.lock(connection)
    candidate = store.active(connection)
    if candidate is None:
        return Rerouting(None, is_routed=False)
    active, name = DeliverySetDefinition.from_candidate(candidate), projection.target.name
    listed = {event.key() for event in active.applicable_events}
    handled = listed & set(projection.pairs)
    old = [one for one in active.members if name in projection_versions([one])]
    if not old:
        return Rerouting(None, is_routed=False, notes=_notes("has no route to the projection for", handled))
    routed = {one.event_key() for one in old}
    kinds = {event_type.partition("@")[0] for event_type, _ in projection.pairs}
    if outdated := {pair for pair in routed - handled if pair[0].partition("@")[0] in kinds}:
        raise NotReady(
            f"{_names(outdated)} is routed to {name}, but version {projection.target.version} handles only other "
            "versions of that event. Add a handler or an upcaster for it, which its stored events need. Only if none "
            "is stored, you can instead remove that route: run `seapost routes apply APP` with routes that lack it and "
            "still name the active version."
        )
    optional = routed - {one.event_key() for one in old if one.mandatory}
    new = [_member(projection, pair, mandatory=pair not in optional) for pair in sorted(handled)]
    if activate:
        store.set_concurrent(connection, projection.target, actor=actor)
    if new == old:
        return Rerouting(None, is_routed=True)
    members = [*(one for one in active.members if one not in old), *new]
    definition = derive(next_version(store.versions(connection)), members, events=listed, receipts=None)
    store.register(
        connection, candidate=definition.candidate_bytes(), source_release=source_of(projection), actor=actor
    )
    if activate:
        digest = bytes.fromhex(definition.delivery_set_definition_digest)
        store.activate(connection, version=definition.delivery_set_version, digest=digest, actor=actor)
    notes = (*_notes("now also routes", handled - routed), *_notes("no longer routes", routed - handled))
    return Rerouting(definition, is_routed=True, notes=notes)


def source_of(projection: Projection) -> str:
    """The source release that is recorded with a derived delivery set."""
    return f"{store.CUTOVER}{projection.target.name}@{projection.target.version}"


def _member(projection: Projection, pair: tuple[str, str], *, mandatory: bool) -> DeliverySetMember:
    target = projection.target
    return DeliverySetMember(
        event_type=pair[0],
        event_schema_version=pair[1],
        destination=projection.inbox.destination,
        consumer_name=projection.inbox.name,
        expected_receipt_type=projection.receipt.__name__,
        expected_receipt_schema_version=projection.receipt.schema_version,
        projection_target=RequiredProjectionTarget(projection_name=target.name, projection_version=target.version),
        mandatory=mandatory,
    )


def _notes(words: str, pairs: set[tuple[str, str]]) -> tuple[str, ...]:
    return (f"{words} {_names(pairs)}",) if pairs else ()


def _names(pairs: set[tuple[str, str]]) -> str:
    return ", ".join(sorted({event_type for event_type, _ in pairs}))
