"""The operator's pages: overview, accounts, stuck runs and cases."""

import re
from datetime import timedelta
from typing import Any, Final

from psycopg import Connection
from starlette.responses import Response

from oceanway.api.accounts import read_account
from oceanway.api.payments import unbooked
from oceanway.api.reviews import undecided
from oceanway.console import store
from oceanway.console.sessions import api_session, reading
from oceanway.console.spend import aligned, exact, read_spend
from oceanway.installation.layout import Database
from oceanway.installation.settings import Settings
from oceanway.upkeep.stuck import StuckRuns, find_stuck
from seapost.console import Problem, Visit
from seapost.errors import InvalidSetting

PAGE_SIZE: Final = 25
PREVIEW_SIZE: Final = 5
CASES_COUNTED_MAX: Final = 100


def overview(settings: Settings, visit: Visit) -> Response:
    """Spend, and what needs an operator. Billing's figures still appear if another database is down."""
    with reading(settings, Database.BILLING) as billing:
        spend = read_spend(billing, visit.get("period"))
        opened = store.cases(billing, "", CASES_COUNTED_MAX + 1)
        _, unbooked_count = unbooked(billing, None, 0, 1)
        calls, _ = undecided(billing, 0, 1)
        try:
            found, problem = _stuck(settings, billing, PREVIEW_SIZE), None
        except Problem as error:
            found, problem = None, error
    return visit.render(
        "oceanway/overview.html",
        spend=spend,
        stuck=found,
        unbooked_count=unbooked_count,
        review_count=calls[0]["served"] if calls else 0,
        problem=problem,
        cases=opened[:PREVIEW_SIZE],
        case_count=f"{CASES_COUNTED_MAX}+" if opened[CASES_COUNTED_MAX:] else len(opened),
        money=exact,
    )


def accounts(settings: Settings, visit: Visit) -> Response:
    """Balances by account ID, optionally of the IDs with a prefix."""
    prefix = (visit.get("prefix") or "").strip()
    with reading(settings, Database.BILLING) as billing:
        found = store.balances(billing, visit.get("cursor") or prefix, PAGE_SIZE + 1)
    found = [one for one in found if one.account.startswith(prefix)]
    following = found.pop().account if found[PAGE_SIZE:] else None
    names = ("available", "reserved", "charged", "debt", "deposited")
    columns = {name: aligned(getattr(one, name) for one in found) for name in names}
    return visit.render("oceanway/accounts.html", accounts=found, next=following, columns=columns)


def account(settings: Settings, visit: Visit) -> Response:
    """An account's balances, spend and charges."""
    name, cursor = visit.text("id"), visit.get("cursor") or "0"
    if not re.fullmatch(r"[0-9]{1,18}", cursor):
        raise InvalidSetting("cursor: must come from a link to the next page.")
    with reading(settings, Database.BILLING) as billing:
        found = store.balances(billing, name, 1)
        if not found or found[0].account != name:
            raise Problem(404, "Account not found", "Accounts of other tenants than `default` are `ow.api/TENANT|ID`.")
        spend = read_spend(billing, visit.get("period"), name)
        funds = read_account(*api_session(billing, name))
        charges = store.charges(billing, name, int(cursor), PAGE_SIZE + 1)
        waiting = store.in_review(billing, name)
    following = charges[PAGE_SIZE - 1].entry_id if charges[PAGE_SIZE:] else None
    return visit.render(
        "oceanway/account.html",
        one=found[0],
        funds=funds,
        waiting=waiting,
        spend=spend,
        charges=charges[:PAGE_SIZE],
        amounts=aligned(one.amount for one in charges),
        next=following,
        money=exact,
    )


def stuck(settings: Settings, visit: Visit) -> Response:
    """The runs that `oceanway status` lists. Paged by position, because unposted windows have no run to start after."""
    start = offset(visit)
    end = start + PAGE_SIZE
    with reading(settings, Database.BILLING) as billing:
        found = _stuck(settings, billing, end)
    return visit.render(
        "oceanway/stuck.html",
        runs=found.runs[start:end],
        seconds=settings.policy.stuck_after_seconds,
        next=end if found.total > end else None,
        money=exact,
    )


def cases(settings: Settings, visit: Visit) -> Response:
    """The open cases."""
    with reading(settings, Database.BILLING) as billing:
        found = store.cases(billing, visit.get("cursor") or "", PAGE_SIZE + 1)
    following = found[PAGE_SIZE - 1].case_id if found[PAGE_SIZE:] else None
    return visit.render("oceanway/cases.html", cases=found[:PAGE_SIZE], next=following, money=exact)


def unbooked_payments(settings: Settings, visit: Visit) -> Response:
    """The payments from Stripe that need an operator."""
    start = offset(visit)
    with reading(settings, Database.BILLING) as billing:
        found, total = unbooked(billing, None, start, PAGE_SIZE)
    following = start + PAGE_SIZE if total > start + PAGE_SIZE else None
    return visit.render("oceanway/unbooked.html", rows=found, next=following, money=exact)


def offset(visit: Visit) -> int:
    """The position at which a page of a list starts."""
    if not re.fullmatch(r"[0-9]{1,9}", cursor := visit.get("cursor") or "0"):
        raise InvalidSetting("cursor: must come from a link to the next page.")
    return int(cursor)


def _stuck(settings: Settings, billing: Connection[Any], limit: int) -> StuckRuns:
    age = timedelta(seconds=settings.policy.stuck_after_seconds)
    with reading(settings, Database.EXECUTION) as execution, reading(settings, Database.METERING) as metering:
        return find_stuck(billing, execution, metering, age, limit)
