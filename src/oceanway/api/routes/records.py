"""The routes for past usage."""

from __future__ import annotations

from typing import Final

from fastapi import Response

from oceanway.api import records
from oceanway.api.requests import Meter
from oceanway.api.routes.base import new_router
from oceanway.client import models

router: Final = new_router()


@router.post("/usage", response_model=list[models.RecordResult])
def record_usage(caller: Meter, body: models.UsageBatch) -> Response:
    """Bill past usage. The results are in the order of the records. Scope: `meter`."""
    return caller.respond(lambda session: records.record(session, body))
