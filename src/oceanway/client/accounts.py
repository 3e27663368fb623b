"""The clients' methods for accounts, payments and statements."""

from __future__ import annotations

from datetime import date
from typing import Final

from pydantic import TypeAdapter

from oceanway.client.base import AsyncClientBase, ClientBase
from oceanway.client.models import (
    PAGE_MAX,
    Account,
    Case,
    Statement,
)
from oceanway.client.operations import Amount, Operation, json_body, path_segment, period_query

_CASES: Final = TypeAdapter(list[Case])


def _create_account(account: str, currency: str) -> Operation[Account]:
    """POST /accounts."""
    return Operation("accounts", Account.model_validate_json, json_body(id=account, currency=currency))


def _account(name: str) -> Operation[Account]:
    """GET /accounts/{account}."""
    return Operation(f"accounts/{path_segment(name)}", Account.model_validate_json)


def _top_up(account: str, amount: Amount, reference: str) -> Operation[Account]:
    """POST /accounts/{account}/top-ups."""
    content = json_body(amount=amount, reference=reference)
    return Operation(f"accounts/{path_segment(account)}/top-ups", Account.model_validate_json, content)


def _statement(account: str, start: date | None, end: date | None) -> Operation[Statement]:
    """GET /accounts/{account}/statement."""
    path = f"accounts/{path_segment(account)}/statement"
    return Operation(path, Statement.model_validate_json, query=period_query(start, end))


def _statement_csv(account: str, start: date | None, end: date | None) -> Operation[str]:
    """GET /accounts/{account}/statement.csv."""
    return Operation(f"accounts/{path_segment(account)}/statement.csv", bytes.decode, query=period_query(start, end))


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

    def top_up(self, account: str, amount: Amount, *, reference: str) -> Account:
        """Credit a payment, once per `reference`."""
        return self._api.send(_top_up(account, amount, reference))

    def statement(self, account: str, start: date | None = None, end: date | None = None) -> Statement:
        """Read the charges for usage from `start` up to, but excluding, `end`. Dates mean midnight UTC."""
        return self._api.send(_statement(account, start, end))

    def statement_csv(self, account: str, start: date | None = None, end: date | None = None) -> str:
        """Read a statement as CSV."""
        return self._api.send(_statement_csv(account, start, end))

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

    async def top_up(self, account: str, amount: Amount, *, reference: str) -> Account:
        """Credit a payment, once per `reference`."""
        return await self._api.send(_top_up(account, amount, reference))

    async def statement(self, account: str, start: date | None = None, end: date | None = None) -> Statement:
        """Read the charges for usage from `start` up to, but excluding, `end`. Dates mean midnight UTC."""
        return await self._api.send(_statement(account, start, end))

    async def statement_csv(self, account: str, start: date | None = None, end: date | None = None) -> str:
        """Read a statement as CSV."""
        return await self._api.send(_statement_csv(account, start, end))

    async def cases(self) -> list[Case]:
        """List the open cases."""
        return await self._pages(_cases)
