"""The routes for accounts, payments and statements."""

from __future__ import annotations

from typing import Final

from fastapi import Response

from oceanway.api import accounts, statements
from oceanway.api.requests import Manager, Reader
from oceanway.api.routes.base import Bound, Limit, Offset, new_router
from oceanway.client import models
from oceanway.client.models import Id

router: Final = new_router()


class CsvResponse(Response):
    """A CSV file."""

    media_type = "text/csv"


@router.post("/accounts", response_model=models.Account)
def create_account(caller: Manager, body: models.NewAccount) -> Response:
    """Create an account unless it exists. Scope: `manage`."""
    return caller.respond(lambda session: accounts.create_account(session, body))


@router.get("/accounts/{account}", response_model=models.Account)
def read_account(caller: Reader, account: Id) -> Response:
    """Read an account's balances. Scope: `read`."""
    return caller.respond(lambda session: accounts.read_account(session, account))


@router.post("/accounts/{account}/top-ups", response_model=models.Account)
def top_up(caller: Manager, account: Id, body: models.TopUp) -> Response:
    """Credit a payment. Scope: `manage`."""
    return caller.respond(lambda session: accounts.top_up(session, account, body))


@router.get("/accounts/{account}/statement", response_model=models.Statement)
def read_statement(caller: Reader, account: Id, start: Bound = None, end: Bound = None) -> Response:
    """Read the charges for a period. Scope: `read`."""
    return caller.respond(lambda session: statements.read_statement(session, account, start, end))


@router.get("/accounts/{account}/statement.csv", response_class=CsvResponse)
def read_statement_csv(caller: Reader, account: Id, start: Bound = None, end: Bound = None) -> Response:
    """Read the charges for a period as CSV. Scope: `read`."""
    statement = caller.execute(lambda session: statements.read_statement(session, account, start, end))
    headers = {"content-disposition": 'attachment; filename="statement.csv"'}
    return CsvResponse(statements.to_csv(statement), headers=headers)


@router.get("/cases", response_model=list[models.Case])
def list_cases(caller: Reader, offset: Offset = 0, limit: Limit = 100) -> Response:
    """List open cases. Scope: `read`."""
    return caller.respond(lambda session: accounts.list_cases(session, offset, limit))
