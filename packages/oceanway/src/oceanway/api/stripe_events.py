"""Reads Stripe's events: what each one says about a payment, whatever came before it."""

import re
from datetime import UTC, datetime
from decimal import Decimal
from typing import Annotated, Any, Final, Literal, NamedTuple

from pydantic import AliasChoices, BaseModel, Field, TypeAdapter, ValidationError

from oceanway.api.store import DEFAULT_TENANT
from oceanway.contracts.payments import PaymentReported
from oceanway.pipeline.billing.ledger import MINOR_UNITS
from oceanway.wire import Id

_PLACES: Final = {**MINOR_UNITS, "ISK": 2, "UGX": 2, "MGA": 0}
"""Stripe's amounts differ from ISO 4217 in three currencies."""
_CHECKOUTS: Final = frozenset(
    f"checkout.session.{name}" for name in ("completed", "async_payment_succeeded", "async_payment_failed")
)
_REFUNDS: Final = frozenset({"refund.created", "refund.updated", "refund.failed", "charge.refund.updated"})
_FROM_REFERENCE: Final = "/client_reference_id"
"""A payment link has the same metadata for all buyers. No account's ID contains a slash."""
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
    """An event to book. Only a payment that is meant for OceanWay has a tenant, and an account if it is valid."""

    event: PaymentReported
    tenant: str | None = None
    account: str | None = None


class _Object(BaseModel):
    id: _StripeId
    currency: Annotated[str, Field(pattern=r"^[A-Za-z]{3}$")]

    def major(self, units: int) -> str:
        return f"{Decimal(units).scaleb(-_PLACES.get(self.currency.upper(), 2)):f}"


class _Named(BaseModel):
    metadata: dict[str, Any] | None = None
    parent: _Named | None = None
    subscription_details: _Named | None = None


class _Details(BaseModel):
    amount_discount: _Units = 0
    amount_tax: _Units = 0


class _Checkout(_Object):
    payment_status: Literal["paid", "unpaid", "no_payment_required"]
    amount_subtotal: _Units
    amount_total: _Units
    total_details: _Details | None = None


class _Paid(_Object):
    amount: _Units = Field(validation_alias=AliasChoices("amount_received", "amount_paid"))
    total_excluding_tax: _Units | None = None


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


def read(event: StripeEvent, *, by_reference: bool | None) -> Report | None:
    """None if the event moves no money. One that does, but has an unknown form, is `unreadable`.

    Args:
        by_reference: whether a checkout is a top-up if only its reference names an account. None: an operator decides.
    """
    found = event.data.object
    ids = [str(one) for name in ("payment_intent", "charge", "id") if _is_id(one := found.get(name))] or [event.id]
    named_by = tenant = account = None
    may_refer = bool(found.get("client_reference_id")) if by_reference is None else by_reference
    fields: dict[str, Any] | None = None
    try:
        # Another product's payment is reported too, to tell its refunds from those of an unknown payment.
        if event.type in {*_CHECKOUTS, "payment_intent.succeeded", "invoice.paid"}:
            named_by, tenant, account = _names(event, by_reference=may_refer)
        if event.type in _CHECKOUTS:
            is_unmarked = by_reference is None and named_by != _names(event, by_reference=False)[0]
            fields = _checkout(event, is_named=account is not None, obstacle="unmarked" if is_unmarked else None)
        elif event.type == "payment_intent.succeeded" or (event.type == "invoice.paid" and tenant):
            fields = _payment(event)
        elif event.type in _REFUNDS:
            fields = _refund(event)
        elif event.type == "charge.refunded":
            charge = _Charge.model_validate(found)
            fields = _fields(charge, "refund_total", charge.amount_refunded)
        elif event.type.startswith("charge.dispute."):
            fields = _dispute(event)
    except ValidationError:
        fields = {"kind": "unreadable", "subject": ids[-1]}
    if fields is None:
        return None
    fields |= {"stripe_event": event.id, "payment_id": ids[0], "created_at": _time(event.created), "named_by": named_by}
    if named_by and event.account:  # a connected account's money is not the seller's
        fields["obstacle"] = "connected_account"
    return Report(PaymentReported(**fields), tenant, account)


def _is_id(value: object) -> bool:
    return isinstance(value, str) and re.fullmatch(_ID_PATTERN, value) is not None


def _time(seconds: int) -> str:
    return datetime.fromtimestamp(seconds, UTC).isoformat()


def _fields(subject: _Object, kind: str, units: int, **more: object) -> dict[str, Any]:
    currency = subject.currency.upper()
    return {"kind": kind, "subject": subject.id, "currency": currency, "amount": subject.major(units), **more}


def _names(event: StripeEvent, *, by_reference: bool) -> tuple[str, str | None, str | None]:
    """How a checkout, payment intent or invoice names its account, and the tenant and account if they are valid."""
    found, named = event.data.object, _Named.model_validate(event.data.object)
    subscription = (named.parent or named).subscription_details
    metadata = ((subscription and subscription.metadata) or {}) | (named.metadata or {})
    named_by, account = "metadata", metadata.get("oceanway_account")
    if account == _FROM_REFERENCE or (account is None and by_reference and event.type in _CHECKOUTS):
        named_by, account = "reference", found.get("client_reference_id")
    elif not any(name.startswith("oceanway_") for name in metadata):  # a misspelt name is listed
        return "nothing", None, None
    tenant = metadata.get("oceanway_tenant", DEFAULT_TENANT)
    if not (isinstance(tenant, str) and re.fullmatch(r"[a-z0-9][a-z0-9_-]{0,62}", tenant)):
        return named_by, DEFAULT_TENANT, None
    try:
        return named_by, tenant, _ACCOUNT.validate_python(account)
    except ValidationError:
        return named_by, tenant, None


def _checkout(event: StripeEvent, *, is_named: bool, obstacle: str | None) -> dict[str, Any] | None:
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
    fields = _fields(checkout, kind, checkout.amount_total, price=checkout.major(checkout.amount_subtotal))
    if details := checkout.total_details:
        discount = min(details.amount_discount, checkout.amount_subtotal)
        fields |= {"discount": checkout.major(discount), "tax": checkout.major(details.amount_tax)}
    return fields | {"obstacle": obstacle if mode == "payment" else "subscription"}  # it renews without a checkout


def _payment(event: StripeEvent) -> dict[str, Any] | None:
    """Only an operator books an invoice: its refunds do not name it, and a checkout can report the same money."""
    paid = _Paid.model_validate(event.data.object)
    fields = _fields(paid, "paid", paid.amount, obstacle="invoice" if event.type == "invoice.paid" else None)
    if paid.total_excluding_tax is not None:
        net = min(paid.total_excluding_tax, paid.amount)
        fields |= {"price": paid.major(net), "tax": paid.major(paid.amount - net)}
    return fields if paid.amount else None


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
