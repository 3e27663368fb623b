"""Chargebacks, and the payments that Stripe reports."""

from __future__ import annotations

from typing import Any

from psycopg import Connection

from oceanway.api.accounts import read_account
from oceanway.api.store import Names, Session, call
from oceanway.api.stripe_events import Report
from oceanway.client.models.accounts import Account
from oceanway.client.models.payments import Booking, Chargeback, ChargebackReversal, UnbookedPayment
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
    """Take an event once, and book its payment. Returns `booked`, `failed`, or why it is not booked."""
    event, tenant, account = reported
    stored = tenant and account and Names(tenant).stored(account)
    return call(connection, "payment_report_v1", prepare(event).envelope, tenant, stored)[0]["value"]


def unbooked(
    connection: Connection[Any], tenant: str | None, offset: int, limit: int
) -> tuple[list[UnbookedPayment], int]:
    """A page of the payments that need an operator, and their number. Without a tenant, those of all."""
    rows = call(connection, "payment_unbooked_v1", tenant, offset, limit)
    found = [UnbookedPayment(**(Names(row["tenant"]).shown(row, "account") if row["account"] else row)) for row in rows]
    return found, rows[0]["total"] if rows else 0


def book(session: Session, payment: str, booking: Booking) -> Account:
    """Book a kept payment to an account."""
    session.call("payment_assign_v1", session.tenant, payment, session.stored(booking.account), booking.amount)
    return read_account(session, booking.account)


def dismiss(session: Session, payment: str) -> dict[str, str]:
    """Stop listing a payment."""
    session.call("payment_dismiss_v1", session.tenant, payment)
    return {"id": payment}
