"""Accounts, top-ups and cases."""

from __future__ import annotations

from oceanway.api.store import Session
from oceanway.billing import admission as billing
from oceanway.client.models import Account, Case, NewAccount, TopUp
from oceanway.contracts.errors import NotFound


def create_account(session: Session, new: NewAccount) -> Account:
    """Create an account unless it exists."""
    billing.open_account(session.connection, session.stored(new.id), new.currency)
    return read_account(session, new.id)


def read_account(session: Session, account: str) -> Account:
    """An account's balances."""
    for row in session.call("account_read_v1", session.stored(account)):
        return Account(id=account, **row)
    raise NotFound(f"account: {account} does not exist")


def top_up(session: Session, account: str, payment: TopUp) -> Account:
    """Credit a payment once."""
    billing.deposit(session.connection, session.stored(payment.reference), session.stored(account), payment.amount)
    return read_account(session, account)


def list_cases(session: Session, offset: int, limit: int) -> list[Case]:
    """A page of open cases, oldest run first."""
    rows = session.call("account_cases_v1", session.stored(""), offset, limit)
    return [Case(**session.shown(row, "account", "run")) for row in rows]
