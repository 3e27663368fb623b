"""Validates a delivery before any transaction is opened for it, and without I/O.

`Receiving` makes an `Examiner` for each request. A delivery is either `Refused` with its outcome, or becomes an
`Accepted`, which carries the event's state through the rest of the inbox.

A *delivery set* is a stored version of all the producer's routes, and each delivery names the one that it was made
under. A *member* is one route in it, such as "`invoice.paid` version 1 goes to the consumer `billing`"
(`directory.py`). A member also names the type of receipt that it expects. If the consumer is a *projection*, which
derives tables from events, the member names the version of it that must apply the event. An *upcaster* converts an
event of an older schema version for a newer handler.

The checks run in this order:

| Found | Outcome |
|---|---|
| digest algorithm unknown here | non_retryable, version_unsupported |
| the bytes do not have the stated digest | non_retryable, digest_conflict |
| no canonical envelope | non_retryable, envelope_invariant_broken |
| the envelope is another event than the delivery says | non_retryable, identity_conflict |
| delivery set version and digest not known here yet | retryable, dependency_unavailable |
| delivery set known with another schema version or algorithm | non_retryable, digest_conflict |
| the set does not route this event to this destination and consumer | non_retryable, identity_conflict |
| the member expects another receipt type | retryable, dependency_unavailable: this consumer is too old or too new |
| the member names another version of the projection | retryable, dependency_unavailable (SET-32) |
| no handler or upcaster for the type and version | non_retryable, schema_unknown: the dispatcher allows for a rollout |
| the payload breaks its class | non_retryable, schema_invalid |

The digest covers the exact bytes and is checked before anything is parsed (F36).
"""

import hmac
from dataclasses import dataclass, field, replace
from hashlib import sha256
from typing import Final
from uuid import UUID

from seapost.contracts.digest import ALGORITHM
from seapost.contracts.envelope import Envelope
from seapost.contracts.envelope_reader import open_envelope, read_envelope, to_envelope
from seapost.contracts.envelope_text import EnvelopeText
from seapost.contracts.events import Event
from seapost.inbox.effects.caller import Caller
from seapost.inbox.handlers.handler import Handler
from seapost.inbox.handlers.metadata import Received
from seapost.inbox.handlers.selecting import SelectingInbox
from seapost.inbox.inbox import Inbox
from seapost.inbox.receipts.writing import ReceiptSubject
from seapost.inbox.receiving.directory import MemberDirectory
from seapost.model.causes import UNHANDLED
from seapost.model.delivery_set import Member
from seapost.model.errors import ContractError
from seapost.model.outcome import ErrorCode, NonRetryable, Outcome, Retryable
from seapost.model.reference_labels import OTHER_VERSION
from seapost.telemetry.sentry import JobScope
from seapost.transport.protocol import IncomingDelivery


@dataclass(slots=True)
class Accepted:
    """A delivery that may be applied.

    Application code may change what it is given, so each call takes its own event. Only the first one is decoded ahead.

    Attributes:
        subject: the event's ID, type, version and digest, as its receipt states them.
        candidate: the canonical JSON of the receipt to write if the event is new; empty if its handler builds one.
        opened: the parsed envelope, which holds the event's payload and metadata.
        is_prepared, prepared, refusal: whether `prepare` has run, and its result or error. That is an optional function
            of the application, which does a handler's slow work before the transaction.
        is_prepared_used: application code has been given `prepared` without a copy, and may have changed it. After a
            rollback, `deciding/transaction.py` then calls `prepare` again, unless the value is immutable.
        run: the ID of the first event with its ordering key, if the request has several with that key.
        scope: the Sentry scope of the latest call for this event.
        caller: the deadline and state of its call outside a transaction (`effects/caller.py`).
        has_checkpoint: it is a job of a resumable task, and has stored some progress.
        is_cancelled: the application has cancelled the job.
    """

    delivery: IncomingDelivery
    _event: Event | None
    handler: Handler
    subject: ReceiptSubject
    candidate: bytes
    opened: EnvelopeText
    consumer: str = ""
    run: UUID | None = field(default=None, init=False)
    is_prepared: bool = field(default=False, init=False)
    is_prepared_used: bool = field(default=False, init=False)
    prepared: object = field(default=None, init=False)
    refusal: Exception | None = field(default=None, init=False)
    scope: JobScope | None = field(default=None, init=False)
    caller: Caller | None = field(default=None, init=False)
    has_checkpoint: bool = field(default=False, init=False)
    is_cancelled: bool = field(default=False, init=False)
    _envelope: Envelope | None = field(default=None, init=False)
    _received: Received | None = field(default=None, init=False)

    @property
    def event_id(self) -> UUID:
        """The event's id, which the envelope and the delivery agree on."""
        return self.delivery.event_id

    @property
    def received(self) -> Received:
        """The event's metadata, built on first use."""
        if self._received is None:
            self._envelope = to_envelope(self.opened)
            number, is_last = self.delivery.attempt_number, self.delivery.is_last_attempt
            received = Received.of(self._envelope, number, self.consumer, is_last_attempt=is_last)
            self._received = replace(received, _has_failed=True) if self.delivery.has_failed else received
        return self._received

    def take_event(self) -> Event:
        """An instance of the event that no other call has seen."""
        event, self._event = self._event, None
        return self.handler.decode(self.delivery.envelope) if event is None else event

    def take_envelope(self) -> Envelope:
        """The complete envelope, with a payload that no other call has seen."""
        envelope, self._envelope = self._envelope, None
        return read_envelope(self.delivery.envelope) if envelope is None else envelope

    def prepare(self, result: object) -> None:
        """Store the result of `prepare`."""
        self.is_prepared, self.is_prepared_used, self.prepared = True, False, result

    def refuse(self, refusal: Exception) -> None:
        """Store the error that becomes the outcome if the event has no receipt."""
        self.prepare(None)
        self.refusal = refusal


@dataclass(frozen=True, slots=True)
class Refused:
    """A delivery that is not applied; `rule` and `pointer` locate the violation, and `error` describes it."""

    outcome: Outcome
    rule: str = ""
    pointer: str = ""
    error: ContractError | None = None


_CONFLICT: Final = Refused(NonRetryable(ErrorCode.DIGEST_CONFLICT), "event_digest")
_IDENTITY: Final = Refused(NonRetryable(ErrorCode.IDENTITY_CONFLICT), "event_identity")
_ALGORITHM: Final = Refused(NonRetryable(ErrorCode.VERSION_UNSUPPORTED), "digest_algorithm")
_NO_HANDLER: Final = Refused(UNHANDLED, "unknown_event")


class Examiner:
    """Validates the deliveries of one request, looking up each route and handler once."""

    def __init__(self, inbox: Inbox, directory: MemberDirectory) -> None:
        self._inbox = inbox
        self._directory = directory
        self._select = inbox.select if isinstance(inbox, SelectingInbox) else None
        self._routes: dict[tuple[int, str, str], Handler | Refused] = {}

    def examine(self, delivery: IncomingDelivery) -> Accepted | Refused:
        """Validate one delivery. Only the application's validators and upcasters can raise.

        The caller must keep the request's deliveries alive while it uses this examiner. Routes are cached by the `id`
        of a delivery's `definition`, which identifies its delivery set, and Python reuses the `id` of a freed object.
        """
        if delivery.digest_algorithm != ALGORITHM:
            return _ALGORITHM
        if not hmac.compare_digest(sha256(delivery.envelope).digest(), delivery.digest):
            return _CONFLICT
        try:
            opened = open_envelope(delivery.envelope)
        except ContractError as error:
            return Refused(NonRetryable(ErrorCode.ENVELOPE_INVARIANT_BROKEN), error.rule, error.pointer, error)
        stated = (delivery.event_id.int, delivery.event_type, delivery.schema_version)
        if stated != (int(opened.event_id.replace("-", ""), 16), opened.event_type, opened.event_schema_version):
            return _IDENTITY
        route = (id(delivery.definition), delivery.event_type, delivery.schema_version)
        handler = self._routes.get(route)
        if handler is None:
            handler = self._routes[route] = self._find(delivery)
        if isinstance(handler, Refused):
            return handler
        try:
            event = handler.source.decode_received(opened.payload, opened.payload_text)
        except ContractError as error:
            return Refused(NonRetryable(ErrorCode.SCHEMA_INVALID), error.rule, error.pointer, error)
        event = handler.upcast(event)
        subject = ReceiptSubject(opened.event_id, opened.event_type, opened.event_schema_version, delivery.digest.hex())
        inbox = self._inbox
        if self._select is not None:  # all jobs of a queue have one event type, and the payload names the task
            handler = self._select(event) or handler
        return Accepted(delivery, event, handler, subject, inbox.receipts.candidate(subject), opened, inbox.name)

    def _find(self, delivery: IncomingDelivery) -> Handler | Refused:
        """Check that the delivery is meant for this inbox, and find the handler of its type and version (SET-39)."""
        inbox = self._inbox
        member = self._directory.find(
            delivery.definition, delivery.event_type, delivery.schema_version, inbox.destination
        )
        if not isinstance(member, Member):
            return Refused(member, "member")
        if member.consumer_name != inbox.name:
            return _IDENTITY
        if (member.receipt_type, member.receipt_schema_version) != (
            inbox.receipts.receipt_type,
            inbox.receipts.schema_version,
        ):
            return Refused(Retryable(ErrorCode.DEPENDENCY_UNAVAILABLE), "receipt_type")
        if member.projection != inbox.projection:
            return Refused(Retryable(ErrorCode.DEPENDENCY_UNAVAILABLE, OTHER_VERSION), "projection")
        handler = inbox.handlers.get((delivery.event_type, delivery.schema_version))
        return _NO_HANDLER if handler is None else handler
