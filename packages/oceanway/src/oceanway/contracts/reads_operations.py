"""The reads of the operations service: case identities and projection receipts (REF-39, RCP-04 to RCP-09)."""

from typing import Annotated, Final, Literal

from pydantic import Field

from oceanway.contracts.base import Contract
from oceanway.contracts.facts.cases import CaseRequestFields, FinalizationReconciliationCaseIdentityReservation
from oceanway.contracts.quads_billing import (
    FinalizationCaseIdentityReservationQuad,
    OperationsProjectionAppliedReceiptQuad,
)
from oceanway.contracts.reads import Conflicting, EventBinding, NotFound, ReadOperation
from oceanway.contracts.receipts.operations import OperationsProjectionAppliedReceipt
from seapost.contracts import Algorithm, Digest, Name, Version
from seapost.internal import Label


class CaseIdentityReservationQuestion(Contract):
    """The case identity that billing requests to reserve. It refers to no work item or finalization (CASE-03)."""

    candidate: FinalizationReconciliationCaseIdentityReservation


class CaseIdentityReserved(Contract):
    """This request reserved the identity."""

    result: Literal["reserved"] = "reserved"
    reservation: FinalizationReconciliationCaseIdentityReservation


class CaseIdentityExisting(Contract):
    """The identity was already reserved; this is the original reservation."""

    result: Literal["existing"] = "existing"
    reservation: FinalizationReconciliationCaseIdentityReservation


class CaseIdentityReservationAnswer(Contract):
    """The result of a reservation request."""

    answer: Annotated[CaseIdentityReserved | CaseIdentityExisting | Conflicting, Field(discriminator="result")]


RESERVE_FINALIZATION_RECONCILIATION_CASE_IDENTITY: Final = ReadOperation(
    "reserveFinalizationReconciliationCaseIdentity",
    "operations",
    "finalization_case_identity",
    arguments=CaseIdentityReservationQuestion,
    answer=CaseIdentityReservationAnswer,
    callers=frozenset({"work.finalization"}),
)


class CaseIdentityQuestion(CaseRequestFields, FinalizationCaseIdentityReservationQuad):
    """Requests a reserved identity by all of its fields."""


class CaseIdentityFound(Contract):
    """The reservation."""

    result: Literal["found"] = "found"
    reservation: FinalizationReconciliationCaseIdentityReservation


class CaseIdentityAnswer(Contract):
    """The result of reading a reserved identity."""

    answer: Annotated[CaseIdentityFound | NotFound | Conflicting, Field(discriminator="result")]


READ_FINALIZATION_RECONCILIATION_CASE_IDENTITY: Final = ReadOperation(
    "readFinalizationReconciliationCaseIdentity",
    "operations",
    "finalization_case_identity",
    arguments=CaseIdentityQuestion,
    answer=CaseIdentityAnswer,
    callers=frozenset({"work.finalization", "serve.billing"}),
)


class ProjectionReceiptQuestion(OperationsProjectionAppliedReceiptQuad, EventBinding):
    """Requests a receipt, with the values that the event's delivery set member expects (RCP-05, RCP-06)."""

    delivery_set_version: Label
    delivery_set_definition_schema_version: Version
    delivery_set_definition_digest_algorithm_version: Algorithm
    delivery_set_definition_digest: Digest
    destination: Literal["core_operations"]
    consumer_name: Literal["operations_projector"]
    projection_name: Name
    projection_version: Version


class ProjectionReceiptFound(Contract):
    """The receipt."""

    result: Literal["found"] = "found"
    receipt: OperationsProjectionAppliedReceipt


class ProjectionReceiptAnswer(Contract):
    """The result of reading a receipt."""

    answer: Annotated[ProjectionReceiptFound | NotFound | Conflicting, Field(discriminator="result")]


READ_OPERATIONS_PROJECTION_APPLIED_RECEIPT: Final = ReadOperation(
    "readOperationsProjectionAppliedReceipt",
    "operations",
    "receipt_verification",
    arguments=ProjectionReceiptQuestion,
    answer=ProjectionReceiptAnswer,
    callers=frozenset({"dispatch.core", "dispatch.billing"}),
)
