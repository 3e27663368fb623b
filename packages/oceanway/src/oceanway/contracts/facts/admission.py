"""The manifest of a run that core admitted (REF-17)."""

from typing import Annotated

from pydantic import Field

from oceanway.contracts.base import Contract
from oceanway.contracts.fields import Currency
from oceanway.contracts.order import ascending
from oceanway.contracts.quads import RunAdmissionManifestQuad
from oceanway.contracts.subject import RunFields
from seapost.contracts import ContentAddressed, Identifier, Timestamp


class AdmittedStep(Contract):
    """One step of an admitted run, and what each of its attempts may be charged for."""

    run_step_id: Identifier
    charge_dimension_keys: Annotated[list[Identifier], Field(min_length=1), ascending()]


class RunAdmissionManifest(
    RunAdmissionManifestQuad, RunFields, ContentAddressed, prefix="runAdmissionManifest", outside=("createdAt",)
):
    """The steps of a run as they were admitted, and the currency of its reservation and charges, if stated."""

    __slots__ = ("_reserved_in",)

    steps: Annotated[list[AdmittedStep], Field(min_length=1), ascending("run_step_id")]
    currency: Currency | None = None
    created_at: Timestamp

    @property
    def run_currency(self) -> str | None:
        """The stated currency, or else the one in which this object was admitted."""
        return self.currency or getattr(self, "_reserved_in", None)

    def note_reservation(self, currency: str) -> None:
        """Remember the reservation's currency on this object, for the services that it is passed to next.

        It cannot be a field: the digest is fixed before the admission, and release 0.2.0 rejects unknown fields.
        """
        object.__setattr__(self, "_reserved_in", currency)
