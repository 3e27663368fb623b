"""Admission reserves a run's funds before it starts, and schedules its finalization (REF-16, AMB-05).

One billing transaction creates the reservation, the finalization fence at revision 1, and the first work item, whose
trigger has no watermarks. It does not depend on core, and repeating it changes nothing.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from decimal import Decimal
from typing import TYPE_CHECKING, Any

from psycopg import Connection

from oceanway.contracts.errors import InvalidValue
from oceanway.contracts.money import parse_amount, parse_currency, parse_identifier, parse_price
from oceanway.pipeline.billing import store_finalization as store
from oceanway.pipeline.billing.finalization.schedule import first_generation
from oceanway.pipeline.billing.store_finalization import Account, PriceKey

if TYPE_CHECKING:
    from oceanway.contracts.facts.admission import RunAdmissionManifest
    from oceanway.contracts.facts.execution import ChargeDimension

__all__ = [
    "Account",
    "PriceKey",
    "ReservationAdmission",
    "admit",
    "admit_many",
    "deposit",
    "enter_price",
    "open_account",
    "read_account",
]


@dataclass(frozen=True, slots=True)
class ReservationAdmission:
    """A request to reserve funds for one run.

    Attributes:
        manifest: the run's tenant, account and reservation, and its steps with their charge dimensions (REF-17).
        amount: money to reserve, at least zero.
        currency: the account's ISO 4217 code.
        charges: what the attempts will be charged for, if known; each must have a price in this currency.
    """

    manifest: RunAdmissionManifest
    amount: Decimal
    currency: str
    charges: Sequence[ChargeDimension] = ()


def admit(connection: Connection[Any], admission: ReservationAdmission) -> bool:
    """Reserve funds for one run in the caller's transaction, and return whether the reservation is new.

    Raises:
        NotCovered: the balance, less open debt, does not cover the amount.
        NotFound: there is no such account.
        OwnerConflict: the reservation or the run was admitted with other content.
        InvalidArgument: a value is invalid, a charge has no price, or the account has another currency.
    """
    return admit_many(connection, [admission]) == 1


def admit_many(connection: Connection[Any], admissions: Sequence[ReservationAdmission]) -> int:
    """Reserve funds for several runs atomically, and return how many are new. Raises as `admit` does."""
    written = [_written(one) for one in admissions]
    _require_prices(connection, admissions)
    new = store.admit(connection, written) if written else 0
    for one in admissions:
        one.manifest.note_reservation(one.currency)
    return new


def _require_prices(connection: Connection[Any], admissions: Sequence[ReservationAdmission]) -> None:
    fields: dict[PriceKey, str] = {}
    for admission in admissions:
        for one in admission.charges:
            field = f"charges.{one.charge_dimension_key}"
            if one.currency != admission.currency:
                raise InvalidValue(f"{field}.currency", f"must be {admission.currency}, the currency of the run")
            fields[PriceKey(one.price_book_ref, one.price_book_version, one.quantity_unit, one.currency)] = field
    prices = store.read_prices(connection, list(fields)) if fields else []
    for (key, field), price in zip(fields.items(), prices, strict=True):
        if price is None:
            book = f"price book {key.price_book_ref} version {key.price_book_version}"
            raise InvalidValue(f"{field}.quantity_unit", f"must have a {key.currency} price in {book}")


def _written(admission: ReservationAdmission) -> store.Admission:
    manifest = admission.manifest
    scheduled = first_generation(manifest, created_at=manifest.created_at)
    return store.Admission(
        manifest=manifest.canonical(),
        amount=parse_amount(admission.amount),
        currency=parse_currency(admission.currency),
        trigger=scheduled.trigger.canonical(),
        work=scheduled.work.canonical(),
    )


def open_account(connection: Connection[Any], account: str, currency: str) -> bool:
    """Open an account, and return whether it is new. Raises `OwnerConflict` if it exists in another currency."""
    return store.open_account(connection, parse_identifier(account, "account"), parse_currency(currency))


def deposit(connection: Connection[Any], reference: str, account: str, amount: Decimal) -> bool:
    """Post a deposit once per reference, and return whether this call posted it."""
    return store.deposit(connection, reference, account, parse_amount(amount, positive=True))


def read_account(connection: Connection[Any], account: str) -> Account | None:
    """Return an account's balance, or None if it does not exist."""
    return store.read_account(connection, account)


def enter_price(connection: Connection[Any], key: PriceKey, unit_price: Decimal) -> bool:
    """Store one unit price of a price book version, and return whether it is new.

    Raises:
        OwnerConflict: the version already has a different price for this unit.
    """
    for field in ("price_book_ref", "price_book_version", "quantity_unit"):
        parse_identifier(getattr(key, field), field)
    parse_currency(key.currency)
    return store.enter_price(connection, key, parse_price(unit_price))
