"""The identity fields of a record's subject, which services always exchange in full (CASE-28)."""

from typing import Literal

from oceanway.contracts.base import Contract
from seapost import Tenant
from seapost.contracts import Identifier


class TenantFields(Contract):
    """The normalized tenant: case is preserved, and an absent project is omitted (REF-12)."""

    tenant_kind: Literal["organization", "user"]
    tenant_id: Identifier
    workspace_id: Identifier
    project_id: Identifier | None = None

    def tenant(self) -> Tenant:
        """The tenant as envelopes carry it."""
        return Tenant(self.tenant_kind, self.tenant_id, self.workspace_id, self.project_id)


class AccountFields(Contract):
    """The billing account and reservation."""

    billing_account_id: Identifier
    billing_reservation_id: Identifier


class RunFields(TenantFields, AccountFields):
    """One run with its tenant, account and reservation."""

    run_id: Identifier


class AttemptFields(RunFields):
    """One attempt of one step of a run."""

    run_step_id: Identifier
    execution_attempt_id: Identifier


class DimensionFields(AttemptFields):
    """One charge dimension of an attempt: the full economic identity (CASE-28)."""

    charge_dimension_key: Identifier


class AttemptIds(Contract):
    """Run, step and attempt without tenant and account."""

    run_id: Identifier
    run_step_id: Identifier
    execution_attempt_id: Identifier


class FenceFields(RunFields):
    """One run with its finalization fence."""

    billing_finalization_fence_id: Identifier
