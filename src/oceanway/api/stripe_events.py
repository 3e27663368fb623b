"""Reads Stripe's events: what each one says about a payment, whatever came before it."""

from __future__ import annotations

import re
from datetime import UTC, datetime
from decimal import Decimal
from typing import Annotated, Any, Final, Literal, NamedTuple

from pydantic import BaseModel, Field, TypeAdapter, ValidationError

from oceanway.api.store import DEFAULT_TENANT
from oceanway.billing.ledger import MINOR_UNITS
from oceanway.client.models import Id
from oceanway.contracts.payments import PaymentReported

_PLACES: Final = {**MINOR_UNITS, "ISK": 2, "UGX": 2, "MGA": 0}
"""Stripe's amounts differ from ISO 4217 in three currencies."""
_CHECKOUTS: Final = frozenset(
    f"checkout.session.{name}" for name in ("completed", "async_payment_succeeded", "async_payment_failed")
)
_REFUNDS: Final = frozenset({"refund.created", "refund.updated", "refund.failed", "charge.refund.updated"})
_ID_PATTERN: Final = r"^[A-Za-z0-9_-]{1,120}$"
_ACCOUNT: Final = TypeAdapter[str](Id)

_StripeId = Annotated[str, Field(pattern=_ID_PATTERN)]
_Units = Annotated[int, Field(strict=True, ge=0, lt=10**15)]
_Time = Annotated[int, Field(strict=True, ge=0, lt=2**34)]


class _Data(BaseModel):
    object: dict[str, Any]


class StripeEvent(BaseModel):
    """A snapshot event."""

    id: _StripeId
    type: str
    created: _Time
    livemode: Annotated[bool, Field(strict=True)]
    account: str | None = None
    data: _Data


class Report(NamedTuple):
    """An event to book. Only a checkout has a tenant, and an account if it names a valid one."""

    event: PaymentReported
    tenant: str | None = None
    account: str | None = None


class _Object(BaseModel):
    id: _StripeId
    currency: Annotated[str, Field(pattern=r"^[A-Za-z]{3}$")]

    def major(self, units: int) -> str:
        return f"{Decimal(units).scaleb(-_PLACES.get(self.currency.upper(), 2)):f}"


class _Checkout(_Object):
    payment_status: Literal["paid", "unpaid", "no_payment_required"]
    amount_subtotal: _Units
    amount_total: _Units


class _Charge(_Object):
    amount_refunded: _Units


class _Refund(_Object):
    amount: _Units
    created: _Time
    status: Literal["pending", "requires_action", "succeeded", "failed", "canceled"]


class _Transaction(BaseModel):
    amount: int


class _Dispute(_Object):
    amount: _Units
    balance_transactions: list[_Transaction] = Field(default_factory=list[_Transaction])
    status: Literal[
        "warning_needs_response",
        "warning_under_review",
        "warning_closed",
        "prevented",
        "needs_response",
        "under_review",
        "appeal_needs_response",
        "appeal_under_review",
        "lost",
        "won",
    ]


def read(event: StripeEvent) -> Report | None:
    """None if the event moves no money of a checkout. One that does, but has an unknown form, is `unreadable`."""
    found = event.data.object
    ids = [str(one) for name in ("payment_intent", "charge", "id") if _is_id(one := found.get(name))] or [event.id]
    names: tuple[str, str | None] | tuple[()] = ()
    fields: dict[str, Any] | None
    try:
        if event.type in _CHECKOUTS:
            names = _names(found)
            fields = _checkout(event, is_named=names[1] is not None)
        elif event.type in _REFUNDS:
            fields = _refund(event)
        elif event.type == "charge.refunded":
            charge = _Charge.model_validate(found)
            fields = _fields(charge, "refund_total", charge.amount_refunded)
        elif event.type.startswith("charge.dispute."):
            fields = _dispute(event)
        else:
            fields = None
    except ValidationError:
        fields = {"kind": "unreadable", "subject": ids[-1]}
    if fields is None:
        return None
    return Report(
        PaymentReported(stripe_event=event.id, payment_id=ids[0], created_at=_time(event.created), **fields), *names
    )


def _is_id(value: object) -> bool:
    return isinstance(value, str) and re.fullmatch(_ID_PATTERN, value) is not None


def _time(seconds: int) -> str:
    return datetime.fromtimestamp(seconds, UTC).isoformat()


def _fields(subject: _Object, kind: str, units: int, **more: object) -> dict[str, Any]:
    currency = subject.currency.upper()
    return {"kind": kind, "subject": subject.id, "currency": currency, "amount": subject.major(units), **more}


def _names(checkout: dict[str, Any]) -> tuple[str, str | None]:
    metadata = TypeAdapter(dict[str, Any]).validate_python(checkout.get("metadata") or {})
    tenant = metadata.get("oceanway_tenant", DEFAULT_TENANT)
    if not (isinstance(tenant, str) and re.fullmatch(r"[a-z0-9][a-z0-9_-]{0,62}", tenant)):
        return DEFAULT_TENANT, None
    try:
        return tenant, _ACCOUNT.validate_python(metadata.get("oceanway_account", checkout.get("client_reference_id")))
    except ValidationError:
        return tenant, None


def _checkout(event: StripeEvent, *, is_named: bool) -> dict[str, Any] | None:
    mode = event.data.object.get("mode")
    if mode == "setup" or (mode == "subscription" and not is_named):
        return None
    checkout = _Checkout.model_validate(event.data.object)
    if not (checkout.amount_subtotal or checkout.amount_total):
        return None
    if event.type.endswith("failed"):
        kind = "failed"
    else:  # a discount can make a checkout free
        is_free = checkout.payment_status == "no_payment_required" and not checkout.amount_total
        kind = "paid" if checkout.payment_status == "paid" or is_free else "unpaid"
    if not checkout.amount_subtotal:
        return {"kind": "unreadable", "subject": checkout.id}
    # A connected account's money is not the seller's, and a subscription renews without a checkout.
    obstacle = "connected_account" if event.account else None if mode == "payment" else "subscription"
    return _fields(
        checkout, kind, checkout.amount_total, price=checkout.major(checkout.amount_subtotal), obstacle=obstacle
    )


def _refund(event: StripeEvent) -> dict[str, Any]:
    refund = _Refund.model_validate(event.data.object)
    has_failed = refund.status in {"failed", "canceled"}
    return _fields(refund, "refund", refund.amount, stage=int(has_failed), subject_created_at=_time(refund.created))


def _dispute(event: StripeEvent) -> dict[str, Any]:
    """An inquiry takes nothing. Transactions are in the settlement currency, so only their ratio counts."""
    dispute = _Dispute.model_validate(event.data.object)
    withdrawn = -sum(one.amount for one in dispute.balance_transactions if one.amount < 0)
    reinstated = sum(one.amount for one in dispute.balance_transactions if one.amount > 0)
    is_inquiry = dispute.status.startswith("warning_") or dispute.status == "prevented"
    if dispute.status == "won":
        units, stage = 0, 3
    elif withdrawn and reinstated:
        units, stage = dispute.amount * max(withdrawn - reinstated, 0) // withdrawn, 2
    elif event.type.endswith(".funds_reinstated"):
        units, stage = 0, 2
    elif withdrawn or event.type.endswith(".funds_withdrawn") or not is_inquiry:
        units, stage = dispute.amount, 1
    else:
        units, stage = 0, 0
    return _fields(dispute, "dispute", units, stage=stage)
