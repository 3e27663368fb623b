"""Execution's reads: manifests, eligibility facts and closures (REF-18, REF-19, REF-38; RCP-15, RCP-18)."""

from typing import Annotated, Final, Literal

from pydantic import Field

from oceanway.contracts.base import Contract
from oceanway.contracts.facts.execution import (
    AttemptExecutionManifest,
    ExecutionEligibilityFact,
    RunAttemptSetManifest,
    RunExecutionFinalizationFact,
)
from oceanway.contracts.facts.gateway import EvidenceChain
from oceanway.contracts.quads import (
    AttemptExecutionManifestQuad,
    ExecutionEligibilityConflictFactQuad,
    ExecutionEligibilityFactQuad,
    RunExecutionFinalizationConflictFactQuad,
    RunExecutionFinalizationQuad,
)
from oceanway.contracts.quints import CurrentAvailabilityQuint
from oceanway.contracts.reads import Conflicting, EventBinding, NotFound, ReadOperation
from oceanway.contracts.subject import AttemptFields, RunFields
from seapost.contracts import Identifier

_METERING: Final = frozenset({"serve.metering", "work.metering"})


class ManifestForEligibility(EventBinding, AttemptFields, AttemptExecutionManifestQuad, ExecutionEligibilityFactQuad):
    """Requests the attempt manifest or the eligibility fact of an eligibility event."""


class ManifestForAvailability(EventBinding, EvidenceChain, AttemptExecutionManifestQuad, CurrentAvailabilityQuint):
    """Requests the attempt manifest of an availability event."""


class ManifestFound(Contract):
    """The manifest."""

    result: Literal["found"] = "found"
    manifest: AttemptExecutionManifest


class ManifestAnswer(Contract):
    """The result of reading a manifest."""

    answer: Annotated[ManifestFound | NotFound | Conflicting, Field(discriminator="result")]


READ_MANIFEST_FOR_ELIGIBILITY: Final = ReadOperation(
    "readAttemptExecutionManifest",
    "execution",
    "metering_execution_eligibility",
    arguments=ManifestForEligibility,
    answer=ManifestAnswer,
    callers=_METERING,
)
READ_MANIFEST_FOR_AVAILABILITY: Final = ReadOperation(
    "readAttemptExecutionManifest",
    "execution",
    "metering_gateway_availability",
    arguments=ManifestForAvailability,
    answer=ManifestAnswer,
    callers=_METERING,
)


class EligibilityFactQuestion(AttemptExecutionManifestQuad, ExecutionEligibilityFactQuad):
    """Requests the attempt's eligibility fact that a work item's trigger refers to."""

    execution_attempt_id: Identifier


class EligibilityFactFound(Contract):
    """The fact."""

    result: Literal["found"] = "found"
    fact: ExecutionEligibilityFact


class EligibilityFactConflicting(ExecutionEligibilityConflictFactQuad):
    """The attempt has an open conflict, identified by this quad."""

    result: Literal["conflicting"] = "conflicting"


class EligibilityFactAnswer(Contract):
    """The result of reading an eligibility fact."""

    answer: Annotated[EligibilityFactFound | NotFound | EligibilityFactConflicting, Field(discriminator="result")]


READ_EXECUTION_ELIGIBILITY_FACT: Final = ReadOperation(
    "readExecutionEligibilityFact",
    "execution",
    "metering_execution_eligibility",
    arguments=EligibilityFactQuestion,
    answer=EligibilityFactAnswer,
    callers=_METERING,
)


class RunFinalizationQuestion(RunFields, RunExecutionFinalizationQuad):
    """Requests a closure. `operation_id` is that of the finalization or, for the consumer, of the closure."""

    operation_id: Identifier


class RunFinalizationFound(Contract):
    """The closure with its complete attempt set."""

    result: Literal["found"] = "found"
    fact: RunExecutionFinalizationFact
    attempt_set_manifest: RunAttemptSetManifest


class RunFinalizationConflicting(RunExecutionFinalizationConflictFactQuad):
    """The closure has an open conflict, identified by this quad. It never refers to a case (FIN-06, FIN-07)."""

    result: Literal["conflicting"] = "conflicting"


class RunFinalizationAnswer(Contract):
    """The result of reading a closure."""

    answer: Annotated[RunFinalizationFound | NotFound | RunFinalizationConflicting, Field(discriminator="result")]


READ_RUN_EXECUTION_FINALIZATION_FOR_BILLING: Final = ReadOperation(
    "readRunExecutionFinalizationForBilling",
    "execution",
    "billing_finalization",
    arguments=RunFinalizationQuestion,
    answer=RunFinalizationAnswer,
    callers=frozenset({"serve.billing", "work.finalization"}),
)
