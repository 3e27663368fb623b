"""The clients' methods for accounts, payments and statements."""

from __future__ import annotations

from datetime import date, datetime
from functools import partial
from typing import Final

from pydantic import TypeAdapter

from oceanway.client.base import AsyncClientBase, ClientBase
from oceanway.client.models import PAGE_MAX
from oceanway.client.models.accounts import Account, Case, Entry, Period, Statement
from oceanway.client.operations import Amount, Operation, json_body, path_segment, period_query

_ACCOUNTS: Final = TypeAdapter(list[Account])
_CASES: Final = TypeAdapter(list[Case])
_ENTRIES: Final = TypeAdapter(list[Entry])
_PERIODS: Final = TypeAdapter(list[Period])


def _create_account(account: str, currency: str) -> Operation[Account]:
    """POST /accounts."""
    return Operation("accounts", Account.model_validate_json, json_body(id=account, currency=currency))


def _account(name: str) -> Operation[Account]:
    """GET /accounts/{account}."""
    return Operation(f"accounts/{path_segment(name)}", Account.model_validate_json)


def _accounts(after: str, limit: int | None, found: list[Account]) -> Operation[list[Account]]:
    """GET /accounts, the page after those found."""
    size = PAGE_MAX if limit is None else min(limit - len(found), PAGE_MAX)
    return Operation(
        "accounts", _ACCOUNTS.validate_json, query={"after": found[-1].id if found else after, "limit": size}
    )


def _change(account: str, kind: str, **fields: object) -> Operation[Account]:
    """POST /accounts/{account}/top-ups, refunds, voids or credits."""
    content = json_body(**{name: value for name, value in fields.items() if value is not None})
    return Operation(f"accounts/{path_segment(account)}/{kind}", Account.model_validate_json, content)


def _entries(account: str, offset: int) -> Operation[list[Entry]]:
    """GET /accounts/{account}/entries, one page."""
    path = f"accounts/{path_segment(account)}/entries"
    return Operation(path, _ENTRIES.validate_json, query={"offset": offset, "limit": PAGE_MAX})


def _low_balance(account: str, threshold: Amount | None) -> Operation[Account]:
    """POST /accounts/{account}/low-balance."""
    path = f"accounts/{path_segment(account)}/low-balance"
    return Operation(path, Account.model_validate_json, json_body(threshold=threshold))


def _close_period(period: str, time_zone: str | None) -> Operation[Period]:
    """POST /periods."""
    return Operation("periods", Period.model_validate_json, json_body(period=period, time_zone=time_zone))


def _periods(offset: int) -> Operation[list[Period]]:
    """GET /periods, one page."""
    return Operation("periods", _PERIODS.validate_json, query={"offset": offset, "limit": PAGE_MAX})


def _statement_query(start: date | None, end: date | None, period: str | None) -> dict[str, str]:
    return period_query(start, end) | ({} if period is None else {"period": period})


def _statement(account: str, start: date | None, end: date | None, period: str | None) -> Operation[Statement]:
    """GET /accounts/{account}/statement."""
    path = f"accounts/{path_segment(account)}/statement"
    return Operation(path, Statement.model_validate_json, query=_statement_query(start, end, period))


def _statement_csv(account: str, start: date | None, end: date | None, period: str | None) -> Operation[str]:
    """GET /accounts/{account}/statement.csv."""
    path = f"accounts/{path_segment(account)}/statement.csv"
    return Operation(path, bytes.decode, query=_statement_query(start, end, period))


def _cases(offset: int) -> Operation[list[Case]]:
    """GET /cases, one page."""
    return Operation("cases", _CASES.validate_json, query={"offset": offset, "limit": PAGE_MAX})


class AccountMethods(ClientBase):
    """The methods of `Client` for accounts, payments and statements."""

    def create_account(self, account: str, currency: str = "USD") -> Account:
        """Create an account unless it exists."""
        return self._api.send(_create_account(account, currency))

    def account(self, account: str) -> Account:
        """Read an account's balances."""
        return self._api.send(_account(account))

    def accounts(self, *, after: str = "", limit: int | None = None) -> list[Account]:
        """List the accounts whose IDs sort after `after`: all of them, or the first `limit`."""
        found: list[Account] = []
        while True:
            page = self._api.send(_accounts(after, limit, found))
            found += page
            if len(page) < PAGE_MAX or len(found) == limit:
                return found

    def top_up(self, account: str, amount: Amount, *, reference: str, occurred_at: datetime | None = None) -> Account:
        """Credit a payment, once per `reference`. `occurred_at` is its date on statements."""
        return self._api.send(_change(account, "top-ups", amount=amount, reference=reference, occurred_at=occurred_at))

    def refund(
        self,
        account: str,
        amount: Amount,
        *,
        reference: str,
        top_up: str | None = None,
        occurred_at: datetime | None = None,
    ) -> Account:
        """Record that cash is paid back, once per `reference`. Raises `InsufficientFunds` if less is refundable."""
        return self._api.send(
            _change(account, "refunds", amount=amount, reference=reference, top_up=top_up, occurred_at=occurred_at)
        )

    def void(self, account: str, reference: str) -> Account:
        """Take back a top-up, or end a credit now. Raises `InsufficientFunds` if the top-up is spent."""
        return self._api.send(_change(account, "voids", reference=reference))

    def grant_credit(
        self,
        account: str,
        amount: Amount,
        *,
        reference: str,
        expires_at: datetime | None = None,
        occurred_at: datetime | None = None,
    ) -> Account:
        """Grant promotional credit, once per `reference`. It is spent before cash, and is never refundable."""
        return self._api.send(
            _change(
                account, "credits", amount=amount, reference=reference, expires_at=expires_at, occurred_at=occurred_at
            )
        )

    def entries(self, account: str) -> list[Entry]:
        """List an account's top-ups, refunds, voids, credit and expiries."""
        return self._pages(partial(_entries, account))

    def set_low_balance(self, account: str, threshold: Amount | None) -> Account:
        """Send the low-balance webhook when the balance falls below `threshold`. None turns it off."""
        return self._api.send(_low_balance(account, threshold))

    def close_period(self, period: str, *, time_zone: str | None = None) -> Period:
        """Close a month such as `2026-01` for all accounts, by default in the previous period's time zone or UTC."""
        return self._api.send(_close_period(period, time_zone))

    def periods(self) -> list[Period]:
        """List the closed months."""
        return self._pages(_periods)

    def statement(
        self, account: str, start: date | None = None, end: date | None = None, *, period: str | None = None
    ) -> Statement:
        """Read the statement of a month, or the present figures from `start` up to `end`. Dates mean midnight UTC."""
        return self._api.send(_statement(account, start, end, period))

    def statement_csv(
        self, account: str, start: date | None = None, end: date | None = None, *, period: str | None = None
    ) -> str:
        """Read a statement as CSV."""
        return self._api.send(_statement_csv(account, start, end, period))

    def cases(self) -> list[Case]:
        """List the open cases."""
        return self._pages(_cases)


class AsyncAccountMethods(AsyncClientBase):
    """The methods of `AsyncClient` for accounts, payments and statements."""

    async def create_account(self, account: str, currency: str = "USD") -> Account:
        """Create an account unless it exists."""
        return await self._api.send(_create_account(account, currency))

    async def account(self, account: str) -> Account:
        """Read an account's balances."""
        return await self._api.send(_account(account))

    async def accounts(self, *, after: str = "", limit: int | None = None) -> list[Account]:
        """List the accounts whose IDs sort after `after`: all of them, or the first `limit`."""
        found: list[Account] = []
        while True:
            page = await self._api.send(_accounts(after, limit, found))
            found += page
            if len(page) < PAGE_MAX or len(found) == limit:
                return found

    async def top_up(
        self, account: str, amount: Amount, *, reference: str, occurred_at: datetime | None = None
    ) -> Account:
        """Credit a payment, once per `reference`. `occurred_at` is its date on statements."""
        return await self._api.send(
            _change(account, "top-ups", amount=amount, reference=reference, occurred_at=occurred_at)
        )

    async def refund(
        self,
        account: str,
        amount: Amount,
        *,
        reference: str,
        top_up: str | None = None,
        occurred_at: datetime | None = None,
    ) -> Account:
        """Record that cash is paid back, once per `reference`. Raises `InsufficientFunds` if less is refundable."""
        return await self._api.send(
            _change(account, "refunds", amount=amount, reference=reference, top_up=top_up, occurred_at=occurred_at)
        )

    async def void(self, account: str, reference: str) -> Account:
        """Take back a top-up, or end a credit now. Raises `InsufficientFunds` if the top-up is spent."""
        return await self._api.send(_change(account, "voids", reference=reference))

    async def grant_credit(
        self,
        account: str,
        amount: Amount,
        *,
        reference: str,
        expires_at: datetime | None = None,
        occurred_at: datetime | None = None,
    ) -> Account:
        """Grant promotional credit, once per `reference`. It is spent before cash, and is never refundable."""
        return await self._api.send(
            _change(
                account, "credits", amount=amount, reference=reference, expires_at=expires_at, occurred_at=occurred_at
            )
        )

    async def entries(self, account: str) -> list[Entry]:
        """List an account's top-ups, refunds, voids, credit and expiries."""
        return await self._pages(partial(_entries, account))

    async def set_low_balance(self, account: str, threshold: Amount | None) -> Account:
        """Send the low-balance webhook when the balance falls below `threshold`. None turns it off."""
        return await self._api.send(_low_balance(account, threshold))

    async def close_period(self, period: str, *, time_zone: str | None = None) -> Period:
        """Close a month such as `2026-01` for all accounts, by default in the previous period's time zone or UTC."""
        return await self._api.send(_close_period(period, time_zone))

    async def periods(self) -> list[Period]:
        """List the closed months."""
        return await self._pages(_periods)

    async def statement(
        self, account: str, start: date | None = None, end: date | None = None, *, period: str | None = None
    ) -> Statement:
        """Read the statement of a month, or the present figures from `start` up to `end`. Dates mean midnight UTC."""
        return await self._api.send(_statement(account, start, end, period))

    async def statement_csv(
        self, account: str, start: date | None = None, end: date | None = None, *, period: str | None = None
    ) -> str:
        """Read a statement as CSV."""
        return await self._api.send(_statement_csv(account, start, end, period))

    async def cases(self) -> list[Case]:
        """List the open cases."""
        return await self._pages(_cases)
