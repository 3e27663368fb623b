"""The routes for accounts, payments and statements."""

from functools import partial
from typing import Annotated, Final

from fastapi import Query, Response

from oceanway.api import accounts, statements
from oceanway.api.requests import AccountReader, Manager, Reader
from oceanway.api.routes.base import Bound, Limit, Offset, new_router
from oceanway.wire import Id
from oceanway.wire import accounts as models

router: Final = new_router()

_After = Annotated[str, Query(pattern=r"^[^\x00]{0,200}$", description="The last ID of the previous page.")]
_Month = Annotated[models.Month | None, Query(description="A month, instead of `start` and `end`.")]


class CsvResponse(Response):
    """A CSV file."""

    media_type = "text/csv"


@router.post("/accounts", response_model=models.Account)
def create_account(caller: Manager, body: models.NewAccount) -> Response:
    """Create an account unless it exists. Scope: `manage`."""
    return caller.respond(lambda session: accounts.create_account(session, body))


@router.get("/accounts", response_model=list[models.Account])
def list_accounts(caller: AccountReader, after: _After = "", limit: Limit = 100) -> Response:
    """List accounts in the order of their IDs. Scope: `read`."""
    return caller.respond(lambda session: accounts.list_accounts(session, after, limit))


@router.get("/accounts/{account}", response_model=models.Account)
def read_account(caller: AccountReader, account: Id) -> Response:
    """Read an account's balances. Scope: `read`."""
    return caller.respond(lambda session: accounts.read_account(session, account))


@router.post("/accounts/{account}/top-ups", response_model=models.Account)
def top_up(caller: Manager, account: Id, body: models.TopUp) -> Response:
    """Credit a payment. Scope: `manage`."""
    return caller.respond(lambda session: accounts.top_up(session, account, body))


@router.post("/accounts/{account}/refunds", response_model=models.Account)
def refund(caller: Manager, account: Id, body: models.Refund) -> Response:
    """Record that cash is paid back. It must be refundable. Scope: `manage`."""
    return caller.respond(lambda session: accounts.refund(session, account, body))


@router.post("/accounts/{account}/voids", response_model=models.Account)
def void(caller: Manager, account: Id, body: models.Void) -> Response:
    """Take back a top-up, or end a credit now. Scope: `manage`."""
    return caller.respond(lambda session: accounts.void(session, account, body))


@router.post("/accounts/{account}/credits", response_model=models.Account)
def grant_credit(caller: Manager, account: Id, body: models.Credit) -> Response:
    """Grant promotional credit. Scope: `manage`."""
    return caller.respond(lambda session: accounts.grant_credit(session, account, body))


@router.post("/accounts/{account}/low-balance", response_model=models.Account)
def set_low_balance(caller: Manager, account: Id, body: models.LowBalance) -> Response:
    """Set the threshold of the low-balance webhook. Scope: `manage`."""
    return caller.respond(lambda session: accounts.set_low_balance(session, account, body))


@router.get("/accounts/{account}/entries", response_model=list[models.Entry])
def list_entries(caller: AccountReader, account: Id, offset: Offset = 0, limit: Limit = 100) -> Response:
    """List an account's top-ups, refunds, voids, credit and expiries. Scope: `read`."""
    return caller.respond(lambda session: accounts.list_entries(session, account, offset, limit))


@router.post("/periods", response_model=models.Period)
def close_period(caller: Manager, body: models.NewPeriod) -> Response:
    """Close a month and store every account's statement. A repeat finishes an interrupted close. Scope: `manage`."""
    response = caller.respond(lambda session: statements.close_period(session, body))
    after = ""
    while after is not None:
        after = caller.execute(partial(statements.store_statements, after=after))
    return response


@router.get("/periods", response_model=list[models.Period])
def list_periods(caller: Reader, offset: Offset = 0, limit: Limit = 100) -> Response:
    """List the closed months. Scope: `read`."""
    return caller.respond(lambda session: statements.list_periods(session, offset, limit))


@router.get("/accounts/{account}/statement", response_model=models.Statement)
def read_statement(
    caller: AccountReader, account: Id, start: Bound = None, end: Bound = None, period: _Month = None
) -> Response:
    """Read the statement of a month, or the present figures between two times. Scope: `read`."""
    return caller.respond(lambda session: statements.read_statement(session, account, start, end, period))


@router.get("/accounts/{account}/statement.csv", response_class=CsvResponse)
def read_statement_csv(
    caller: AccountReader, account: Id, start: Bound = None, end: Bound = None, period: _Month = None
) -> Response:
    """Read a statement as CSV. Scope: `read`."""
    statement = caller.execute(lambda session: statements.read_statement(session, account, start, end, period))
    headers = {"content-disposition": 'attachment; filename="statement.csv"'}
    return CsvResponse(statements.to_csv(statement), headers=headers)


@router.get("/cases", response_model=list[models.Case])
def list_cases(caller: Reader, offset: Offset = 0, limit: Limit = 100) -> Response:
    """List open cases. Scope: `read`."""
    return caller.respond(lambda session: accounts.list_cases(session, offset, limit))
