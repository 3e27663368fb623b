"""Chargebacks, and the payments that Stripe reports."""

from typing import Any

from psycopg import Connection

from oceanway.api.accounts import read_account
from oceanway.api.store import Names, Row, Session, call
from oceanway.api.stripe_events import Report
from oceanway.wire.accounts import Account
from oceanway.wire.payments import Booking, Chargeback, ChargebackReversal, Payment, UnbookedPayment
from seapost import prepare


def chargeback(session: Session, account: str, taken: Chargeback) -> Account:
    """Post a chargeback once."""
    names = session.stored(account), session.stored(taken.reference)
    origin = taken.top_up and session.stored(taken.top_up)
    session.call("account_chargeback_v1", *names, taken.amount, origin, taken.occurred_at)
    return read_account(session, account)


def reverse_chargeback(session: Session, account: str, reversal: ChargebackReversal) -> Account:
    """Return a chargeback once."""
    names = session.stored(account), session.stored(reversal.reference)
    session.call("account_reverse_chargeback_v1", *names, reversal.occurred_at)
    return read_account(session, account)


def report(connection: Connection[Any], reported: Report) -> str:
    """Take an event once, and book its payment. Returns `booked`, `failed`, `ignored`, or why it is not booked."""
    event, tenant, account = reported
    stored = tenant and account and Names(tenant).stored(account)
    return call(connection, "payment_report_v1", prepare(event).envelope, tenant, stored)[0]["value"]


def unbooked(
    connection: Connection[Any], tenant: str | None, offset: int, limit: int
) -> tuple[list[UnbookedPayment], int]:
    """A page of the payments that need an operator, and their number. Without a tenant, those of all."""
    rows = call(connection, "payment_unbooked_v1", tenant, offset, limit)
    return [UnbookedPayment(**_shown(row)) for row in rows], rows[0]["total"] if rows else 0


def list_payments(session: Session, period: str, offset: int, limit: int) -> list[Payment]:
    """A page of a month's payments."""
    return [Payment(**_shown(row)) for row in session.call("payment_list_v1", session.tenant, period, offset, limit)]


def _shown(row: Row) -> Row:
    return Names(row["tenant"]).shown(row, "account") if row["account"] else row


def book(session: Session, payment: str, booking: Booking) -> Account:
    """Book a kept payment to an account, or attach it to a top-up."""
    account, top_up = session.stored(booking.account), booking.top_up and session.stored(booking.top_up)
    session.call("payment_assign_v2", session.tenant, payment, account, booking.amount, top_up, booking.separate)
    return read_account(session, booking.account)


def dismiss(session: Session, payment: str) -> dict[str, str]:
    """Stop listing a payment."""
    session.call("payment_dismiss_v1", session.tenant, payment)
    return {"id": payment}
