"""Accounts, their funds and their cases."""

import re
from datetime import UTC
from typing import Final

from oceanway.api.store import Row, Session
from oceanway.contracts.errors import NotFound
from oceanway.pipeline.billing import admission as billing
from oceanway.wire.accounts import (
    Account,
    Case,
    CashMovement,
    CashPage,
    Credit,
    Entry,
    LowBalance,
    NewAccount,
    Refund,
    TopUp,
    Void,
)

CASH_ACCOUNTS_MAX: Final = 200


def create_account(session: Session, new: NewAccount) -> Account:
    """Create an account unless it exists, and book the payments that were kept for it."""
    billing.open_account(session.connection, session.stored(new.id), new.currency)
    session.call("payment_book_kept_v1", session.stored(new.id))
    return read_account(session, new.id)


def read_account(session: Session, account: str) -> Account:
    """An account's balances."""
    for row in session.call("account_read_v2", session.stored(account)):
        return Account(id=account, **row)
    raise NotFound(f"account: {account} does not exist")


def list_accounts(session: Session, after: str, limit: int) -> list[Account]:
    """A page of accounts, in the order of their IDs."""
    if session.only_account is not None:
        return [read_account(session, session.only_account)] if session.only_account > after else []
    rows = session.call("account_list_v1", session.stored(""), after, limit)
    return [Account(**session.shown(row, "id")) for row in rows]


def top_up(session: Session, account: str, payment: TopUp) -> Account:
    """Credit a payment once."""
    names = session.stored(account), session.stored(payment.reference)
    session.call("account_fund_v1", *names, "top_up", payment.amount, payment.occurred_at, None)
    return read_account(session, account)


def grant_credit(session: Session, account: str, credit: Credit) -> Account:
    """Grant promotional credit once."""
    names = session.stored(account), session.stored(credit.reference)
    session.call("account_fund_v1", *names, "credit", credit.amount, credit.occurred_at, credit.expires_at)
    return read_account(session, account)


def refund(session: Session, account: str, payment: Refund) -> Account:
    """Take cash out of the account once."""
    names = session.stored(account), session.stored(payment.reference)
    origin = payment.top_up and session.stored(payment.top_up)
    session.call("account_refund_v1", *names, "refund", payment.amount, origin, payment.occurred_at)
    return read_account(session, account)


def void(session: Session, account: str, entry: Void) -> Account:
    """Take back a top-up, or end a credit."""
    session.call("account_void_v1", session.stored(account), session.stored(entry.reference))
    return read_account(session, account)


def set_low_balance(session: Session, account: str, alert: LowBalance) -> Account:
    """Set or remove the threshold of the low-balance webhook."""
    session.call("alert_set_v1", session.tenant, session.stored(account), alert.threshold)
    return read_account(session, account)


def list_entries(session: Session, account: str, offset: int, limit: int) -> list[Entry]:
    """A page of an account's funding entries, in the order of posting."""
    read_account(session, account)
    rows = session.call("account_entries_v1", session.stored(account), offset, limit)
    return [Entry(**_entry(session, row)) for row in rows]


def list_cash(session: Session, period: str, after: str) -> CashPage:
    """The cash entries on a month's statements, for the next accounts."""
    accounts, movements = list_accounts(session, after, CASH_ACCOUNTS_MAX), list[CashMovement]()
    for one in accounts:
        for row in session.call("period_cash_v1", session.tenant, session.stored(one.id), period):
            row["occurred_at"] = row["occurred_at"].astimezone(UTC)
            movements.append(CashMovement(account=one.id, currency=one.currency, **_entry(session, row)))
    return CashPage(movements=movements, next=accounts[-1].id if len(accounts) == CASH_ACCOUNTS_MAX else None)


def _entry(session: Session, row: Row) -> Row:
    # The references that api.account_take_back, api.payment_post and api.payment_post_credit write.
    if found := re.fullmatch(r"\|((?:chargeback|refund)(?:_reversed)?|discount)\|(.+)", row["reference"] or ""):
        row["reason"], row["reference"] = found.groups()
    return session.shown(row, *(name for name in ("reference", "origin") if row[name]))


def list_cases(session: Session, offset: int, limit: int) -> list[Case]:
    """A page of open cases, oldest run first."""
    rows = session.call("account_cases_v1", session.stored(""), offset, limit)
    return [Case(**session.shown(row, "account", "run")) for row in rows]
