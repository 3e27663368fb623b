"""The gateway's reads: the records that its events refer to, and whether a record is current (REF-25, REF-30)."""

from typing import Annotated, Final, Literal

from pydantic import Field

from oceanway.contracts.base import Contract
from oceanway.contracts.facts.gateway import (
    CostDimension,
    EvidenceChain,
    GatewayEvidence,
    GatewayEvidenceAvailabilitySnapshot,
)
from oceanway.contracts.facts.metering import CurrentValidationReceipt, SubjectAvailability, SubjectRoute
from oceanway.contracts.quads import (
    AttemptExecutionManifestQuad,
    AttemptRouteBindingQuad,
    GatewayBindingConflictFactQuad,
    GatewayEvidenceConflictFactQuad,
    GatewayRouteSnapshotQuad,
)
from oceanway.contracts.quints import CurrentAvailabilityQuint
from oceanway.contracts.reads import AggregateBinding, EventBinding, NotFound, ReadOperation
from seapost.contracts import Identifier

_WORKER: Final = frozenset({"work.metering"})


class SourceEventQuestion(
    EventBinding,
    AggregateBinding,
    EvidenceChain,
    AttemptExecutionManifestQuad,
    AttemptRouteBindingQuad,
    GatewayRouteSnapshotQuad,
    CurrentAvailabilityQuint,
):
    """The complete identity of an accepted event, without fields that only its records contain (MTR-27)."""


class SourceEventFound(Contract):
    """The records that the event refers to. It contains no receipt (MTR-29)."""

    result: Literal["found"] = "found"
    availability_snapshot: GatewayEvidenceAvailabilitySnapshot
    evidence: GatewayEvidence | None = None
    route_cost_binding: CostDimension | None = None


class EvidenceConflict(GatewayEvidenceConflictFactQuad):
    """A conflict about the evidence."""

    kind: Literal["gateway_evidence"] = "gateway_evidence"


class BindingConflict(GatewayBindingConflictFactQuad):
    """A conflict about the route."""

    kind: Literal["gateway_binding"] = "gateway_binding"


class GatewayConflicting(Contract):
    """The evidence or the route has an open conflict."""

    result: Literal["conflicting"] = "conflicting"
    conflict: Annotated[EvidenceConflict | BindingConflict, Field(discriminator="kind")]


class SourceEventAnswer(Contract):
    """The result of reading an event's records."""

    answer: Annotated[SourceEventFound | NotFound | GatewayConflicting, Field(discriminator="result")]


READ_GATEWAY_SOURCE_EVENT: Final = ReadOperation(
    "readGatewaySourceEvent",
    "gateway",
    "metering_source_event_bootstrap",
    arguments=SourceEventQuestion,
    answer=SourceEventAnswer,
    callers=_WORKER,
)


class AvailabilityValidation(CurrentAvailabilityQuint):
    """Asks, for one operation, whether this is the chain's current availability snapshot."""

    validation_operation_id: Identifier
    subject: SubjectAvailability


class RouteValidation(AttemptRouteBindingQuad, GatewayRouteSnapshotQuad):
    """Asks, for one operation, whether this is the attempt's route."""

    validation_operation_id: Identifier
    subject: SubjectRoute


class ValidationCurrent(Contract):
    """The record is current. The receipt is valid only for the requesting operation."""

    result: Literal["current"] = "current"
    receipt: CurrentValidationReceipt


class AvailabilitySuperseded(CurrentAvailabilityQuint):
    """A newer snapshot exists, and its event will be delivered."""

    result: Literal["superseded"] = "superseded"


class RouteSuperseded(AttemptRouteBindingQuad):
    """The attempt has another route."""

    result: Literal["superseded"] = "superseded"


class AvailabilityValidationAnswer(Contract):
    """Whether an availability is current."""

    answer: Annotated[
        ValidationCurrent | AvailabilitySuperseded | NotFound | GatewayConflicting, Field(discriminator="result")
    ]


class RouteValidationAnswer(Contract):
    """Whether a route is current."""

    answer: Annotated[
        ValidationCurrent | RouteSuperseded | NotFound | GatewayConflicting, Field(discriminator="result")
    ]


VALIDATE_GATEWAY_AVAILABILITY_CURRENT: Final = ReadOperation(
    "validateGatewayAvailabilityCurrent",
    "gateway",
    "metering_availability_validation",
    arguments=AvailabilityValidation,
    answer=AvailabilityValidationAnswer,
    callers=_WORKER,
)
VALIDATE_GATEWAY_ROUTE_CURRENT: Final = ReadOperation(
    "validateGatewayRouteCurrent",
    "gateway",
    "metering_route_validation",
    arguments=RouteValidation,
    answer=RouteValidationAnswer,
    callers=_WORKER,
)
