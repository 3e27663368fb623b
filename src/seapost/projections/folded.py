"""An event to apply to a projection, decoded lazily and at most once."""

from __future__ import annotations

from collections.abc import Mapping
from functools import cached_property, partial
from typing import TYPE_CHECKING
from uuid import UUID

from seapost.contracts.envelope import Envelope
from seapost.contracts.envelope_reader import open_envelope, to_envelope
from seapost.contracts.envelope_text import EnvelopeText
from seapost.contracts.events import Event
from seapost.inbox.deciding.inbox import Arrived, Deciding, LazyArrived
from seapost.inbox.handlers.handler import Handler
from seapost.inbox.handlers.metadata import Received
from seapost.inbox.receipts.writing import ReceiptSubject
from seapost.model.delivery import UnroutedRevision
from seapost.model.errors import ContractError
from seapost.store.projections import AggregateKey

if TYPE_CHECKING:
    from seapost.store.projection_feed import SourceEvent

FEEDING_ATTEMPT = 1
"""The attempt number that a handler sees for an event that comes from a feed instead of a delivery."""


class Folded:
    """One item of the batch passed to a `Projection.on_many` handler.

    Attributes:
        event: the payload.
        event_id, key, revision: the event ID, aggregate ID and aggregate revision.
        envelope: the canonical JSON of the whole event.
        handler: the handler for its event type and schema version.
    """

    def __init__(
        self,
        event_id: UUID,
        event: Event,
        envelope: bytes,
        envelope_sha256: str,
        handler: Handler,
        *,
        key: AggregateKey,
        revision: int,
    ) -> None:
        self.event_id = event_id
        self.event = event
        self.envelope = envelope
        self.envelope_sha256 = envelope_sha256
        self.handler = handler
        self.key = key
        self.revision = revision

    @classmethod
    def open(cls, source: SourceEvent, handlers: Mapping[tuple[str, str], Handler]) -> Folded | None:
        """Decode a stored event, or return None if it has no handler.

        Raises:
            ContractError: the envelope or payload is invalid, or an upcaster failed.
        """
        opened = open_envelope(source.envelope)
        handler = handlers.get((opened.event_type, opened.event_schema_version))
        if handler is None:
            return None
        event = handler.source.decode_received(opened.payload, opened.payload_text)
        try:
            event = handler.upcast(event)
        except Exception as error:  # the application's code; a rebuild reports the event instead of crashing
            raise ContractError(f"An upcaster raised {type(error).__name__}", rule="upcaster") from error
        key, revision = _key_and_revision(opened)
        return cls(source.event_id, event, source.envelope, source.digest.hex(), handler, key=key, revision=revision)

    @classmethod
    def of(cls, event: Event, context: Deciding, handler: Handler) -> Folded:
        """Build an item from a decoded delivery."""
        received = context.received
        folded = cls(
            received.event_id,
            event,
            context.envelope,
            context.envelope_sha256,
            handler,
            key=AggregateKey(received.producer, received.aggregate.kind, received.aggregate.id),
            revision=received.aggregate.revision,
        )
        folded.received = received
        return folded

    @property
    def subject(self) -> ReceiptSubject:
        """The event identity recorded in the receipt."""
        event = self.handler.source
        return ReceiptSubject(str(self.event_id), event.event_type, event.event_schema_version, self.envelope_sha256)

    @cached_property
    def whole(self) -> Envelope:
        """The complete envelope."""
        return to_envelope(open_envelope(self.envelope))

    @cached_property
    def received(self) -> Received:
        """The `Received` metadata for a handler."""
        return Received.of(self.whole, FEEDING_ATTEMPT)

    @property
    def arrived(self) -> Arrived:
        """The event as passed to `prepare`."""
        return LazyArrived.of(
            partial(self.handler.decode, self.envelope),
            received=self.received,
            envelope=self.envelope,
            envelope_sha256=self.envelope_sha256,
            prepared=None,
        )


def unhandled_revision(source: SourceEvent, handlers: Mapping[tuple[str, str], Handler]) -> UnroutedRevision | None:
    """The position and type of a valid stored event that has no handler; otherwise None."""
    try:
        opened = open_envelope(source.envelope)
        if (opened.event_type, opened.event_schema_version) in handlers:
            return None
        key, revision = _key_and_revision(opened)
    except ContractError:
        return None
    return UnroutedRevision(*key, revision, opened.event_type)


def _key_and_revision(opened: EnvelopeText) -> tuple[AggregateKey, int]:
    """The aggregate and revision of a parsed envelope."""
    if opened.head is None or opened.tail is None:
        exact = to_envelope(opened)
        return AggregateKey(exact.producer, exact.aggregate.kind, exact.aggregate.id), exact.aggregate.revision
    identity, kind, revision = opened.head.group("key", "kind", "revision")
    return AggregateKey(opened.tail[1].decode(), kind.decode(), identity.decode()), int(revision)
