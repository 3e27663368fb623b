"""The routes under /v1. Their docstrings appear in the OpenAPI document."""

from __future__ import annotations

import re
from typing import Annotated, Final

from fastapi import APIRouter, Query, Response, Security
from fastapi.security import HTTPBearer
from pydantic import BeforeValidator

from oceanway.api import accounts, records, runs, statements
from oceanway.api.requests import AuthenticatedRoute, Manager, Meter, Reader
from oceanway.client import models
from oceanway.client.models import Id

_PROBLEM: Final = {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}

router: Final = APIRouter(
    prefix="/v1",
    route_class=AuthenticatedRoute,
    dependencies=[Security(HTTPBearer(auto_error=False))],
    generate_unique_id_function=lambda route: route.name,
    responses={
        "4XX": {"description": "The request was rejected and changed nothing.", "content": _PROBLEM},
        "5XX": {"description": "The request may have been applied, and can be repeated.", "content": _PROBLEM},
    },
)


def _bound(value: str) -> str:
    if not re.match(r"\d{4}-\d\d-\d\d", value):
        raise ValueError("must be a date such as 2026-01-31, or an RFC 3339 time")
    return f"{value}T00:00:00Z" if len(value) == len("2026-01-31") else value


Bound = Annotated[
    Annotated[models.Instant, BeforeValidator(_bound)] | None, Query(description="A time, or a date for midnight UTC.")
]
Offset = Annotated[int, Query(ge=0, lt=2**31)]
Limit = Annotated[int, Query(ge=1, le=models.PAGE_MAX)]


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


@router.post("/price-books", response_model=models.PriceBook)
def publish_prices(caller: Manager, body: models.NewPriceBook) -> Response:
    """Publish a version of a price book. Scope: `manage`."""
    return caller.respond(lambda session: accounts.publish_prices(session, body))


@router.get("/price-books", response_model=list[models.PriceBook])
def list_price_books(caller: Reader, offset: Offset = 0, limit: Limit = 100) -> Response:
    """List price book versions, oldest first. Scope: `read`."""
    return caller.respond(lambda session: accounts.list_price_books(session, offset, limit))


@router.post("/runs", response_model=models.Run)
def admit(caller: Meter, body: models.Admission) -> Response:
    """Reserve funds for a run; 402 if they are insufficient. Scope: `meter`."""
    return caller.respond(lambda session: runs.admit(session, body))


@router.post("/runs/lookup", response_model=list[models.Run])
def read_runs(caller: Reader, body: models.Lookup) -> Response:
    """Read several runs. Unknown IDs are left out. Scope: `read`."""
    return caller.respond(lambda session: runs.read_runs(session, body.ids))


@router.get("/runs/{run}", response_model=models.Run)
def read_run(caller: Reader, run: Id) -> Response:
    """Read a run and its bill. Scope: `read`."""
    return caller.respond(lambda session: runs.read_run(session, run))


@router.post("/runs/{run}/usage", response_model=models.Run)
def report_usage(caller: Meter, run: Id, body: models.Report) -> Response:
    """Report a run's usage. Scope: `meter`."""
    return caller.respond(lambda session: runs.report(session, run, body.usage))


@router.post("/runs/{run}/corrections", response_model=models.Run)
def correct_usage(caller: Meter, run: Id, body: models.Report) -> Response:
    """Replace a run's usage, before or after it is billed. Scope: `meter`."""
    return caller.respond(lambda session: runs.report(session, run, body.usage, is_correction=True))


@router.post("/runs/{run}/close", response_model=models.Run)
def close_run(caller: Meter, run: Id, body: models.Closure) -> Response:
    """End a run, so that it is billed. Scope: `meter`."""
    return caller.respond(lambda session: runs.close(session, run, body))


@router.post("/usage", response_model=list[models.RecordResult])
def record_usage(caller: Meter, body: models.UsageBatch) -> Response:
    """Bill past usage. The results are in the order of the records. Scope: `meter`."""
    return caller.respond(lambda session: records.record(session, body))


@router.get("/cases", response_model=list[models.Case])
def list_cases(caller: Reader, offset: Offset = 0, limit: Limit = 100) -> Response:
    """List open cases. Scope: `read`."""
    return caller.respond(lambda session: accounts.list_cases(session, offset, limit))
