"""Declares a read that a service offers: its name, callers, arguments and result (REF-11)."""

from dataclasses import dataclass
from typing import Literal

from oceanway.contracts.base import Contract
from seapost.contracts import Algorithm, Digest, EventId, EventType, Identifier, Revision, Version
from seapost.internal import AggregateKind


@dataclass(frozen=True, slots=True)
class ReadOperation[A: Contract, R: Contract]:
    """One query that a service answers about its own records, for one purpose.

    Attributes:
        name: the operation's wire name, in camelCase.
        audience: the service that answers.
        purpose: must match exactly; an operation with two purposes is declared twice.
        arguments: the identity fields that the caller must supply; the caller's token covers every value.
        answer: a closed union of outcomes.
        callers: the workloads that may call it.
    """

    name: str
    audience: str
    purpose: str
    arguments: type[A]
    answer: type[R]
    callers: frozenset[str]


class NotFound(Contract):
    """The service has no record with this identity."""

    result: Literal["not_found"] = "not_found"


class Conflicting(Contract):
    """The service has a different record under this identity."""

    result: Literal["conflicting"] = "conflicting"


class EventBinding(Contract):
    """The accepted event that a request is made for."""

    event_id: EventId
    event_type: EventType
    event_schema_version: Version
    event_envelope_digest_algorithm_version: Algorithm
    event_envelope_sha256: Digest


class AggregateBinding(Contract):
    """The aggregate of that event."""

    aggregate_kind: AggregateKind
    aggregate_id: Identifier
    aggregate_revision: Revision
