"""The `revisions` of a delivery request, which a projection gets only after it has asked for them."""

from typing import Annotated

from pydantic import Field

from seapost.contracts.contract import Contract
from seapost.contracts.fields import AggregateKind, EventType, Identifier, Name, Revision
from seapost.model.delivery import UnroutedRevision
from seapost.transport.protocol import REVISIONS_MAX


class WireRevision(Contract):
    """An event that the producer has and does not route to the projection."""

    producer: Name
    aggregate_kind: AggregateKind
    aggregate_id: Identifier
    revision: Revision
    event_type: EventType


WireRevisions = Annotated[list[WireRevision], Field(min_length=1, max_length=REVISIONS_MAX)]


def read_revision(one: WireRevision) -> UnroutedRevision:
    """The plain value of a validated item."""
    return UnroutedRevision(one.producer, one.aggregate_kind, one.aggregate_id, one.revision, one.event_type)


def revision_document(one: UnroutedRevision) -> dict[str, object]:
    """An item as it is sent."""
    return dict(zip(("producer", "aggregateKind", "aggregateId", "revision", "eventType"), one, strict=True))
