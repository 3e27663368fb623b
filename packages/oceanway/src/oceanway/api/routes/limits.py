"""The routes for spending limits."""

from typing import Final

from fastapi import Response

from oceanway.api import limits
from oceanway.api.requests import Manager, Reader
from oceanway.api.routes.base import Limit, Offset, new_router
from oceanway.wire import Id
from oceanway.wire.limits import LimitName, NewLimit, SpendingLimit

router: Final = new_router()


@router.post("/accounts/{account}/limits", response_model=SpendingLimit)
def set_limit(caller: Manager, account: Id, body: NewLimit) -> Response:
    """Create or change a spending limit. It counts what its period has already spent. Scope: `manage`."""
    return caller.respond(lambda session: limits.set_limit(session, account, body))


@router.post("/accounts/{account}/limits/remove", response_model=SpendingLimit)
def remove_limit(caller: Manager, account: Id, body: LimitName) -> Response:
    """Remove a spending limit; 404 if there is none. Scope: `manage`."""
    return caller.respond(lambda session: limits.remove_limit(session, account, body))


@router.get("/accounts/{account}/limits", response_model=list[SpendingLimit])
def list_limits(caller: Reader, account: Id, offset: Offset = 0, limit: Limit = 100) -> Response:
    """List an account's spending limits with their use in the present period. Scope: `read`."""
    return caller.respond(lambda session: limits.list_limits(session, account, offset, limit))
