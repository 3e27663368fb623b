"""The routes for price books."""

from decimal import Decimal
from typing import Annotated, Final

from fastapi import Query, Response

from oceanway import wire
from oceanway.api import prices
from oceanway.api.requests import Manager, Meter, Reader
from oceanway.api.routes.base import Limit, Offset, new_router
from oceanway.wire.fields import Id, Instant, Name
from oceanway.wire.prices import Candidates

router: Final = new_router()
Markup = Annotated[Decimal | None, Query(gt=-100, lt=10**6, decimal_places=9, description="Of an import, in percent.")]


@router.post("/price-books", response_model=wire.PriceBook)
def publish_prices(
    caller: Manager, body: wire.NewPriceBook, *, imported: bool = False, markup: Markup = None
) -> Response:
    """Publish a version of a price book; `imported` if it comes from a price file. Scope: `manage`."""
    return caller.respond(lambda session: prices.publish_prices(session, body, is_imported=imported, markup=markup))


@router.get("/price-books", response_model=list[wire.PriceBook])
def list_price_books(
    caller: Reader, offset: Offset = 0, limit: Limit = 100, name: Name | None = None, *, own: bool = False
) -> Response:
    """List the versions of all books or of one, in order of publication; `own` omits imported ones. Scope: `read`."""
    return caller.respond(lambda session: prices.list_price_books(session, offset, limit, name, only_own=own))


@router.post("/price-books/choose", response_model=list[str])
def choose_price_book(caller: Meter, body: Candidates) -> Response:
    """List the names that have a price book. The first stays first when others are published. Scope: `meter`."""
    return caller.respond(lambda session: prices.choose(session, body.names, body.former_names))


@router.get("/price-books/find", response_model=wire.PriceBook)
def read_price_book(caller: Reader, name: Name, version: Id | None = None, at: Instant | None = None) -> Response:
    """Read a version of a price book, by default the one in effect at `at`, or now. Scope: `read`."""
    return caller.respond(lambda session: prices.read_price_book(session, name, version, at))
