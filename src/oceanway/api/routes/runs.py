"""The routes for runs."""

from __future__ import annotations

from typing import Final

from fastapi import Response

from oceanway.api import runs
from oceanway.api.requests import Meter, Reader
from oceanway.api.routes.base import new_router
from oceanway.client import models
from oceanway.client.models import Id

router: Final = new_router()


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


@router.post("/runs/{run}/close", response_model=models.Run)
def close_run(caller: Meter, run: Id, body: models.Closure) -> Response:
    """End a run, so that it is billed. Scope: `meter`."""
    return caller.respond(lambda session: runs.close(session, run, body))
