"""The clients' methods for chargebacks and the payments from Stripe."""

from datetime import datetime
from typing import Final

from pydantic import TypeAdapter

from oceanway.client.base import AsyncClientBase, ClientBase, async_operation, operation, pages
from oceanway.client.operations import Amount, Operation, Steps, json_body, path_segment
from oceanway.wire import Account
from oceanway.wire.payments import Payment, UnbookedPayment

_PAYMENTS: Final = TypeAdapter(list[Payment])
_UNBOOKED: Final = TypeAdapter(list[UnbookedPayment])


def chargeback(
    account: str, amount: Amount, *, reference: str, top_up: str | None = None, occurred_at: datetime | None = None
) -> Operation[Account]:
    """Record that a bank has taken a payment back, once per `reference`. The balance can become negative."""
    fields = {"amount": amount, "reference": reference, "top_up": top_up, "occurred_at": occurred_at}
    return _post("accounts", account, "chargebacks", **fields)


def reverse_chargeback(account: str, reference: str, *, occurred_at: datetime | None = None) -> Operation[Account]:
    """Return a chargeback whose dispute was won."""
    return _post("accounts", account, "chargeback-reversals", reference=reference, occurred_at=occurred_at)


def payments(period: str) -> Steps[list[Payment]]:
    """List the payments from Stripe that were made in a month such as `2026-01`."""
    return pages("payments", _PAYMENTS, period=period)


def unbooked_payments() -> Steps[list[UnbookedPayment]]:
    """List the payments from Stripe that need an operator."""
    return pages("unbooked-payments", _UNBOOKED)


def book_payment(
    payment: str, account: str, *, amount: Amount | None = None, top_up: str | None = None, separate: bool = False
) -> Operation[Account]:
    """Book such a payment, with its refunds and disputes. The options are those of `oceanway payment book`."""
    fields = {"account": account, "amount": amount, "top_up": top_up, "separate": separate or None}
    return _post("unbooked-payments", payment, "book", **fields)


def dismiss_payment(payment: str) -> Operation[None]:
    """Stop listing a payment until Stripe reports more about it."""
    return Operation(f"unbooked-payments/{path_segment(payment)}/dismiss", lambda _: None, json_body())


def _post(collection: str, name: str, action: str, **fields: object) -> Operation[Account]:
    """A POST that answers with an account."""
    content = json_body(**{field: value for field, value in fields.items() if value is not None})
    return Operation(f"{collection}/{path_segment(name)}/{action}", Account.model_validate_json, content)


class PaymentMethods(ClientBase):
    """The methods of `Client` for chargebacks and the payments from Stripe."""

    chargeback = operation(chargeback)
    reverse_chargeback = operation(reverse_chargeback)
    payments = operation(payments)
    unbooked_payments = operation(unbooked_payments)
    book_payment = operation(book_payment)
    dismiss_payment = operation(dismiss_payment)


class AsyncPaymentMethods(AsyncClientBase):
    """The methods of `AsyncClient` for chargebacks and the payments from Stripe."""

    chargeback = async_operation(chargeback)
    reverse_chargeback = async_operation(reverse_chargeback)
    payments = async_operation(payments)
    unbooked_payments = async_operation(unbooked_payments)
    book_payment = async_operation(book_payment)
    dismiss_payment = async_operation(dismiss_payment)
