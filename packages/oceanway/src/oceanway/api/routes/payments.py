"""The routes for chargebacks and the payments from Stripe."""

from typing import Final

from fastapi import Response

from oceanway.api import accounts, payments
from oceanway.api.requests import Manager, Reader
from oceanway.api.routes.base import Limit, Offset, new_router
from oceanway.wire import Account, Id
from oceanway.wire import payments as models
from oceanway.wire.accounts import CashPage, Month
from oceanway.wire.fields import TagValue

router: Final = new_router()


@router.post("/accounts/{account}/chargebacks", response_model=Account)
def chargeback(caller: Manager, account: Id, body: models.Chargeback) -> Response:
    """Record that a bank has taken a payment back. The account owes what it had spent of it. Scope: `manage`."""
    return caller.respond(lambda session: payments.chargeback(session, account, body))


@router.post("/accounts/{account}/chargeback-reversals", response_model=Account)
def reverse_chargeback(caller: Manager, account: Id, body: models.ChargebackReversal) -> Response:
    """Return a chargeback whose dispute was won. Scope: `manage`."""
    return caller.respond(lambda session: payments.reverse_chargeback(session, account, body))


@router.get("/payments", response_model=list[models.Payment])
def list_payments(caller: Reader, period: Month, offset: Offset = 0, limit: Limit = 100) -> Response:
    """List the payments from Stripe that were made in a month. Scope: `read`."""
    return caller.respond(lambda session: payments.list_payments(session, period, offset, limit))


@router.get("/cash-movements", response_model=CashPage)
def list_cash_movements(caller: Reader, period: Month, after: TagValue | None = None) -> Response:
    """List the top-ups, refunds and voids on a month's statements, by account. Scope: `read`."""
    return caller.respond(lambda session: accounts.list_cash(session, period, after or ""))


@router.get("/unbooked-payments", response_model=list[models.UnbookedPayment])
def list_unbooked_payments(caller: Reader, offset: Offset = 0, limit: Limit = 100) -> Response:
    """List the payments from Stripe that need an operator. Scope: `read`."""
    return caller.respond(lambda session: payments.unbooked(session.connection, session.tenant, offset, limit)[0])


@router.post("/unbooked-payments/{payment}/book", response_model=Account)
def book_payment(caller: Manager, payment: Id, body: models.Booking) -> Response:
    """Book a payment to an account, with its refunds and disputes. Scope: `manage`."""
    return caller.respond(lambda session: payments.book(session, payment, body))


@router.post("/unbooked-payments/{payment}/dismiss", response_model=dict[str, str])
def dismiss_payment(caller: Manager, payment: Id) -> Response:
    """Stop listing a payment until Stripe reports more about it. Scope: `manage`."""
    return caller.respond(lambda session: payments.dismiss(session, payment))
