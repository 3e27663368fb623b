"""The routes for price books."""

from __future__ import annotations

from typing import Final

from fastapi import Response

from oceanway.api import prices
from oceanway.api.requests import Manager, Reader
from oceanway.api.routes.base import Limit, Offset, new_router
from oceanway.client import models

router: Final = new_router()


@router.post("/price-books", response_model=models.PriceBook)
def publish_prices(caller: Manager, body: models.NewPriceBook) -> Response:
    """Publish a version of a price book. Scope: `manage`."""
    return caller.respond(lambda session: prices.publish_prices(session, body))


@router.get("/price-books", response_model=list[models.PriceBook])
def list_price_books(caller: Reader, offset: Offset = 0, limit: Limit = 100) -> Response:
    """List price book versions, oldest first. Scope: `read`."""
    return caller.respond(lambda session: prices.list_price_books(session, offset, limit))
