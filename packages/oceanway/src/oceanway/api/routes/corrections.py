"""The routes for corrections."""

from typing import Final

from fastapi import Response

from oceanway import wire
from oceanway.api import corrections
from oceanway.api.requests import Meter
from oceanway.api.routes.base import new_router
from oceanway.wire import Id

router: Final = new_router()


@router.post("/runs/{run}/corrections", response_model=wire.Run)
def correct_usage(caller: Meter, run: Id, body: wire.Report) -> Response:
    """Replace a run's usage, before or after it is billed. Scope: `meter`."""
    return caller.respond(lambda session: corrections.correct(session, run, body.usage))
