"""Admits runs in the caller's transaction, and never commits (TX-09)."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any
from uuid import UUID

from oceanway.contracts.envelopes import envelope_of
from oceanway.contracts.errors import InvalidValue
from oceanway.contracts.events.core import RunCreated, WalletReserved
from oceanway.contracts.facts.admission import AdmittedStep, RunAdmissionManifest
from oceanway.contracts.identity import det, quad_fields
from oceanway.contracts.money import parse_amount, parse_currency, text
from oceanway.contracts.subject import RunFields
from oceanway.pipeline.core import store
from seapost import PreparedEvent

if TYPE_CHECKING:
    from psycopg import Connection


@dataclass(frozen=True, slots=True)
class RunAdmission:
    """A run to admit.

    Attributes:
        manifest: the run's steps and their charge dimensions. Billing admits the same manifest first.
        reserved_amount: decimal text, which need not be canonical.
        currency: ISO 4217.
    """

    manifest: RunAdmissionManifest
    reserved_amount: str
    currency: str


@dataclass(frozen=True, slots=True)
class Admitted:
    """The stored admission of a run, recorded by this call or an earlier one.

    Attributes:
        is_new: this call admitted it.
    """

    manifest: RunAdmissionManifest
    run_created_event_id: UUID
    wallet_reserved_event_id: UUID
    is_new: bool


def admission_manifest(
    subject: RunFields, *, steps: Mapping[str, Sequence[str]], created_at: str, currency: str | None = None
) -> RunAdmissionManifest:
    """The manifest of a run (REF-17).

    Args:
        steps: the charge dimension keys of each step, in any order.
        created_at: RFC 3339 in UTC with microseconds; not part of the manifest's identity.
        currency: of the reservation. State it if the manifest is copied or sent to another process; otherwise
            billing's admission notes it on the object.

    Raises:
        ContractError: there is no step, or one without a charge dimension.
    """
    return RunAdmissionManifest.assemble(
        run_admission_manifest_ref=det("run_admission_manifest", subject.run_id),
        **_subject(subject),
        steps=[AdmittedStep(run_step_id=step, charge_dimension_keys=sorted(steps[step])) for step in sorted(steps)],
        currency=None if currency is None else parse_currency(currency),
        created_at=created_at,
    )


def admit(connection: Connection[Any], admission: RunAdmission) -> Admitted:
    """Admit one run; see `admit_many`."""
    (admitted,) = admit_many(connection, [admission])
    return admitted


def admit_many(connection: Connection[Any], admissions: Sequence[RunAdmission]) -> list[Admitted]:
    """Admit runs atomically, with two events each. Admitting a run again changes nothing (TX-09, REF-15).

    Raises:
        OwnerConflict: the run or its reservation has another admission.
        InvalidArgument: an amount or a currency is invalid, or the run has another currency.
    """
    run_events = [_run_created(admission.manifest) for admission in admissions]
    wallet_events = [
        _wallet_reserved(admission, run_event) for admission, run_event in zip(admissions, run_events, strict=True)
    ]
    rows = store.admit(
        connection,
        manifests=[admission.manifest.canonical() for admission in admissions],
        run_events=[event.envelope for event in run_events],
        wallet_events=[event.envelope for event in wallet_events],
    )
    admitted: list[Admitted] = []
    for admission, (document, run_event, wallet_event, is_new) in zip(admissions, rows, strict=True):
        # A copy: only billing checks the currency against the account, so only billing marks the caller's object.
        manifest = admission.manifest.model_copy() if is_new else RunAdmissionManifest.decode(document)
        manifest.note_reservation(admission.currency)
        admitted.append(Admitted(manifest, run_event, wallet_event, is_new))
    return admitted


def _run_created(manifest: RunAdmissionManifest) -> PreparedEvent:
    event = RunCreated(
        **_subject(manifest),
        **quad_fields("run_admission_manifest", manifest.quad()),
        run_step_ids=[step.run_step_id for step in manifest.steps],
        admitted_at=manifest.created_at,
    )
    return envelope_of(event, correlation_id=manifest.run_id)


def _wallet_reserved(admission: RunAdmission, run_event: PreparedEvent) -> PreparedEvent:
    currency, expected = parse_currency(admission.currency), admission.manifest.run_currency
    if expected not in {None, currency}:
        raise InvalidValue("currency", f"must be {expected}, the currency of the run")
    event = WalletReserved(
        **_subject(admission.manifest),
        reserved_amount=text(parse_amount(admission.reserved_amount, "reserved_amount")),
        currency=currency,
        reservation_state_version=1,
    )
    return envelope_of(event, correlation_id=admission.manifest.run_id, causation_id=str(run_event.event_id))


def _subject(carrier: RunFields) -> dict[str, Any]:
    """The tenant, account, reservation and run fields that every document of a run contains."""
    return {name: getattr(carrier, name) for name in RunFields.model_fields}
