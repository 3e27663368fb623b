"""The seller's pages: calls, statements, price books and imports. They use the API's own functions."""

from __future__ import annotations

from collections.abc import Generator, Sequence
from contextlib import contextmanager
from typing import Final, cast, get_args

from pydantic import TypeAdapter, ValidationError
from starlette.responses import Response

from oceanway.api import imports, listing, prices, statements
from oceanway.api.accounts import list_entries
from oceanway.api.limits import list_limits
from oceanway.api.store import DEFAULT_TENANT, Session
from oceanway.console import pages
from oceanway.console.calls import described
from oceanway.console.sessions import api_session, reading
from oceanway.console.spend import exact
from oceanway.contracts.errors import InvalidArgument, NotFound, OwnerConflict
from oceanway.installation.layout import Database
from oceanway.installation.settings import Settings
from oceanway.wire.accounts import Month
from oceanway.wire.runs import State
from seapost.console import Problem, Visit
from seapost.errors import InvalidSetting

PERIODS_MAX: Final = 1_000
TOTALS_MAX: Final = 100
_MONTH: Final = TypeAdapter[str | None](Month | None)


def calls(settings: Settings, visit: Visit) -> Response:
    """An account's calls, newest first, and their totals by one tag."""
    state, by = visit.get("state") or None, (visit.get("by") or "").strip()
    if state not in (None, *get_args(State)):
        raise InvalidSetting(f"state: must be one of {', '.join(get_args(State))}.")
    with _account(settings, visit) as (session, account):
        selection = listing.Selection(account, None, None, [tag] if (tag := visit.get("tag")) else [])
        page = listing.list_runs(session, selection, cast("State | None", state), visit.get("cursor"), pages.PAGE_SIZE)
        totals = listing.total_by_tag(session, selection, by, None).totals if by else []
        rows = described(session, page.runs)
    return visit.render(
        "oceanway/calls.html",
        rows=rows,
        next=page.next,
        totals=totals,
        totals_max=TOTALS_MAX,
        states=get_args(State),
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
    return visit.render("oceanway/statement.html", one=found, periods=periods[::-1][:12], money=exact)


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
    """A tenant's price book versions."""
    with _tenant(settings, visit) as session:
        found = prices.list_price_books(session, pages.offset(visit), pages.PAGE_SIZE + 1, visit.get("name") or None)
    return _page(visit, "prices", found)


def import_list(settings: Settings, visit: Visit) -> Response:
    """A tenant's imports."""
    with _tenant(settings, visit) as session:
        found = imports.list_imports(session, pages.offset(visit), pages.PAGE_SIZE + 1)
    return _page(visit, "imports", found)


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


def _page(visit: Visit, name: str, found: Sequence[object]) -> Response:
    following = pages.offset(visit) + pages.PAGE_SIZE if found[pages.PAGE_SIZE :] else None
    return visit.render(f"oceanway/{name}.html", rows=found[: pages.PAGE_SIZE], next=following, money=exact)
