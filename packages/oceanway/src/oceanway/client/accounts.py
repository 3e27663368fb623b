"""The clients' methods for accounts, payments and statements."""

from datetime import date, datetime
from typing import Final

from pydantic import TypeAdapter

from oceanway.client.base import AsyncClientBase, ClientBase, async_operation, operation, pages
from oceanway.client.operations import Amount, Operation, Steps, json_body, path_segment, period_query
from oceanway.wire import PAGE_MAX
from oceanway.wire.accounts import Account, Case, Entry, Period, Statement

_ACCOUNTS: Final = TypeAdapter(list[Account])
_CASES: Final = TypeAdapter(list[Case])
_ENTRIES: Final = TypeAdapter(list[Entry])
_PERIODS: Final = TypeAdapter(list[Period])


def create_account(account: str, currency: str = "USD") -> Operation[Account]:
    """Create an account unless it exists."""
    return Operation("accounts", Account.model_validate_json, json_body(id=account, currency=currency))


def account(account: str) -> Operation[Account]:
    """Read an account's balances."""
    return Operation(f"accounts/{path_segment(account)}", Account.model_validate_json)


def accounts(*, after: str = "", limit: int | None = None) -> Steps[list[Account]]:
    """List the accounts whose IDs sort after `after`: all of them, or the first `limit`."""
    found: list[Account] = []
    while True:
        size = PAGE_MAX if limit is None else min(limit - len(found), PAGE_MAX)
        page: list[Account] = yield Operation(
            "accounts", _ACCOUNTS.validate_json, query={"after": found[-1].id if found else after, "limit": size}
        )
        found += page
        if len(page) < PAGE_MAX or len(found) == limit:
            return found


def top_up(account: str, amount: Amount, *, reference: str, occurred_at: datetime | None = None) -> Operation[Account]:
    """Credit a payment, once per `reference`. `occurred_at` is its date on statements."""
    return _change(account, "top-ups", amount=amount, reference=reference, occurred_at=occurred_at)


def refund(
    account: str, amount: Amount, *, reference: str, top_up: str | None = None, occurred_at: datetime | None = None
) -> Operation[Account]:
    """Record that cash is paid back, once per `reference`. Raises `InsufficientFunds` if less is refundable."""
    return _change(account, "refunds", amount=amount, reference=reference, top_up=top_up, occurred_at=occurred_at)


def void(account: str, reference: str) -> Operation[Account]:
    """Take back a top-up, or end a credit now. Raises `InsufficientFunds` if the top-up is spent."""
    return _change(account, "voids", reference=reference)


def grant_credit(
    account: str,
    amount: Amount,
    *,
    reference: str,
    expires_at: datetime | None = None,
    occurred_at: datetime | None = None,
) -> Operation[Account]:
    """Grant promotional credit, once per `reference`. It is spent before cash, and is never refundable."""
    return _change(
        account, "credits", amount=amount, reference=reference, expires_at=expires_at, occurred_at=occurred_at
    )


def entries(account: str) -> Steps[list[Entry]]:
    """List an account's top-ups, refunds, voids, credit and expiries."""
    return pages(f"accounts/{path_segment(account)}/entries", _ENTRIES)


def set_low_balance(account: str, threshold: Amount | None) -> Operation[Account]:
    """Send the low-balance webhook when the balance falls below `threshold`. None turns it off."""
    path = f"accounts/{path_segment(account)}/low-balance"
    return Operation(path, Account.model_validate_json, json_body(threshold=threshold))


def close_period(period: str, *, time_zone: str | None = None) -> Operation[Period]:
    """Close a month such as `2026-01` for all accounts, by default in the previous period's time zone or UTC."""
    return Operation("periods", Period.model_validate_json, json_body(period=period, time_zone=time_zone))


def periods() -> Steps[list[Period]]:
    """List the closed months."""
    return pages("periods", _PERIODS)


def statement(
    account: str, start: date | None = None, end: date | None = None, *, period: str | None = None
) -> Operation[Statement]:
    """Read the statement of a month, or the present figures from `start` up to `end`. Dates mean midnight UTC."""
    path = f"accounts/{path_segment(account)}/statement"
    return Operation(path, Statement.model_validate_json, query=_statement_query(start, end, period))


def statement_csv(
    account: str, start: date | None = None, end: date | None = None, *, period: str | None = None
) -> Operation[str]:
    """Read a statement as CSV."""
    path = f"accounts/{path_segment(account)}/statement.csv"
    return Operation(path, bytes.decode, query=_statement_query(start, end, period))


def cases() -> Steps[list[Case]]:
    """List the open cases."""
    return pages("cases", _CASES)


def _change(account: str, kind: str, **fields: object) -> Operation[Account]:
    """POST /accounts/{account}/top-ups, refunds, voids or credits."""
    content = json_body(**{name: value for name, value in fields.items() if value is not None})
    return Operation(f"accounts/{path_segment(account)}/{kind}", Account.model_validate_json, content)


def _statement_query(start: date | None, end: date | None, period: str | None) -> dict[str, str]:
    return period_query(start, end) | ({} if period is None else {"period": period})


class AccountMethods(ClientBase):
    """The methods of `Client` for accounts, payments and statements."""

    create_account = operation(create_account)
    account = operation(account)
    accounts = operation(accounts)
    top_up = operation(top_up)
    refund = operation(refund)
    void = operation(void)
    grant_credit = operation(grant_credit)
    entries = operation(entries)
    set_low_balance = operation(set_low_balance)
    close_period = operation(close_period)
    periods = operation(periods)
    statement = operation(statement)
    statement_csv = operation(statement_csv)
    cases = operation(cases)


class AsyncAccountMethods(AsyncClientBase):
    """The methods of `AsyncClient` for accounts, payments and statements."""

    create_account = async_operation(create_account)
    account = async_operation(account)
    accounts = async_operation(accounts)
    top_up = async_operation(top_up)
    refund = async_operation(refund)
    void = async_operation(void)
    grant_credit = async_operation(grant_credit)
    entries = async_operation(entries)
    set_low_balance = async_operation(set_low_balance)
    close_period = async_operation(close_period)
    periods = async_operation(periods)
    statement = async_operation(statement)
    statement_csv = async_operation(statement_csv)
    cases = async_operation(cases)
