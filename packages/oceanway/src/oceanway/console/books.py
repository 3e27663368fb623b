"""The seller's pages: calls, statements, price books and imports. They use the API's own functions."""

from collections.abc import Generator, Sequence
from contextlib import contextmanager
from datetime import UTC, datetime
from functools import cache, partial
from typing import Final

from pydantic import TypeAdapter, ValidationError
from starlette.responses import Response

from oceanway.api import imports, listing, prices, statements
from oceanway.api.accounts import list_entries
from oceanway.api.limits import list_limits
from oceanway.api.store import DEFAULT_TENANT, Session
from oceanway.console import pages, store
from oceanway.console.calls import described
from oceanway.console.sessions import api_session, reading
from oceanway.console.spend import exact
from oceanway.contracts.errors import InvalidArgument, NotFound, OwnerConflict
from oceanway.installation.layout import Database
from oceanway.installation.settings import Settings
from oceanway.wire import PriceBook
from oceanway.wire.accounts import Month
from oceanway.wire.prices import in_effect
from seapost.console import Problem, Visit
from seapost.errors import InvalidSetting

PERIODS_MAX: Final = 1_000
TOTALS_MAX: Final = 100
_MONTH: Final = TypeAdapter[str | None](Month | None)
_STATES: Final[dict[str, listing.Selectable]] = {
    "open": "open",
    "pending": "pending",
    "in review": "review",
    "unanswered": "unanswered",
    "settled": "final",
}


def calls(settings: Settings, visit: Visit) -> Response:
    """An account's calls, newest first, and their totals by one tag."""
    state, by = visit.get("state") or None, (visit.get("by") or "").strip()
    if state not in (None, *_STATES):
        raise InvalidSetting(f"state: must be one of {', '.join(_STATES)}.")
    with _account(settings, visit) as (session, account):
        selection = listing.Selection(account, None, None, [tag] if (tag := visit.get("tag")) else [])
        page = listing.list_runs(session, selection, _STATES.get(state or ""), visit.get("cursor"), pages.PAGE_SIZE)
        totals = listing.total_by_tag(session, selection, by, None).totals if by else []
        rows = described(session, page.runs)
    return visit.render(
        "oceanway/calls.html",
        rows=rows,
        next=page.next,
        totals=totals,
        totals_max=TOTALS_MAX,
        states=tuple(_STATES),
        money=exact,
    )


def statement(settings: Settings, visit: Visit) -> Response:
    """An account's statement for a month, or for all time."""
    try:
        month = _MONTH.validate_python(visit.get("month") or None)
    except ValidationError:
        raise InvalidSetting("month: must have the form 2026-01.") from None
    with _account(settings, visit) as (session, account):
        found = statements.read_statement(session, account, None, None, month)
        periods = statements.list_periods(session, 0, PERIODS_MAX)
        waiting = store.in_review(session.connection, session.stored(account), found.start, found.end)
    return visit.render("oceanway/statement.html", one=found, waiting=waiting, periods=periods[::-1][:12], money=exact)


def payments(settings: Settings, visit: Visit) -> Response:
    """An account's top-ups, refunds, voids and credit."""
    with _account(settings, visit) as (session, account):
        found = list_entries(session, account, pages.offset(visit), pages.PAGE_SIZE + 1)
    return _page(visit, "payments", found)


def limits(settings: Settings, visit: Visit) -> Response:
    """An account's spending limits."""
    with _account(settings, visit) as (session, account):
        found = list_limits(session, account, pages.offset(visit), pages.PAGE_SIZE + 1)
    return _page(visit, "limits", found)


def price_books(settings: Settings, visit: Visit) -> Response:
    """A tenant's price book versions, each with its state."""
    name, now = (visit.get("name") or "").strip() or None, datetime.now(UTC)
    with _tenant(settings, visit) as session:
        found = prices.list_price_books(session, pages.offset(visit), pages.PAGE_SIZE + 1, name)
        versions = cache(partial(prices.list_price_books, session, 0, None))
        rows = [(book, _state_of(book, versions(book.name), now)) for book in found]
        return _page(visit, "prices", rows, unknown_tenant=_unknown_tenant(session))


def _state_of(book: PriceBook, versions: Sequence[PriceBook], now: datetime) -> str:
    """Whether the version prices a new call now, will from its date on, or never will."""
    start = max(now, book.effective_at or now)
    if in_effect(versions, start) != book:
        return "superseded"
    return "current" if start == now else "scheduled"


def import_list(settings: Settings, visit: Visit) -> Response:
    """A tenant's imports."""
    with _tenant(settings, visit) as session:
        found = imports.list_imports(session, pages.offset(visit), pages.PAGE_SIZE + 1)
        return _page(visit, "imports", found, unknown_tenant=_unknown_tenant(session))


@contextmanager
def _account(settings: Settings, visit: Visit) -> Generator[tuple[Session, str]]:
    with reading(settings, Database.BILLING) as billing:
        try:
            yield api_session(billing, visit.text("id"))
        except NotFound as error:
            raise Problem(404, "Account not found", str(error)) from None
        except (InvalidArgument, OwnerConflict) as error:
            raise InvalidSetting(str(error)) from None


@contextmanager
def _tenant(settings: Settings, visit: Visit) -> Generator[Session]:
    with reading(settings, Database.BILLING) as billing:
        yield Session(billing, (visit.get("tenant") or "").strip() or DEFAULT_TENANT)


def _unknown_tenant(session: Session) -> str | None:
    """The tenant's name, if it is probably mistyped."""
    is_known = session.tenant == DEFAULT_TENANT or store.has_tenant(
        session.connection, session.tenant, session.stored("")
    )
    return None if is_known else session.tenant


def _page(visit: Visit, name: str, found: Sequence[object], **more: object) -> Response:
    following = pages.offset(visit) + pages.PAGE_SIZE if found[pages.PAGE_SIZE :] else None
    return visit.render(f"oceanway/{name}.html", rows=found[: pages.PAGE_SIZE], next=following, money=exact, **more)
