"""Lists every tenant's calls in review, and previews a decision on one of them or on all that match."""

import json
from collections.abc import Sequence
from decimal import Decimal
from typing import Any, Final, get_args

from psycopg import Connection
from starlette.responses import Response

from oceanway.api import reviews
from oceanway.api.accounts import read_account
from oceanway.api.prices import read_price_book
from oceanway.api.problems import REJECTIONS
from oceanway.api.runs import read_run
from oceanway.api.store import Names, Row, Session
from oceanway.console import decisions, pages, store
from oceanway.console.sessions import api_session, reading, writing
from oceanway.console.spend import exact
from oceanway.contracts import money
from oceanway.installation.layout import Database
from oceanway.installation.settings import Settings
from oceanway.usage.omissions import omitted
from oceanway.wire.runs import Decision, ListedCause
from seapost.console import Visit
from seapost.errors import InvalidSetting

BULK_MAX: Final = 500
_CAUSES: Final = get_args(ListedCause)


def listed(settings: Settings, visit: Visit) -> Response:
    """The calls that match the filters."""
    with reading(settings, Database.BILLING) as billing:
        rows, total = _select(billing, visit, pages.offset(visit), pages.PAGE_SIZE)
        account = _account(visit)
        unknown = account if account and not store.has_account(billing, account) else None
    following = end if (end := pages.offset(visit) + pages.PAGE_SIZE) < total else None
    only = decisions.filters(visit)
    return visit.render(
        "oceanway/reviews.html",
        rows=rows,
        total=total,
        unknown_account=unknown,
        next=following,
        causes=_CAUSES,
        only=only,
        money=exact,
    )


def preview_one(settings: Settings, visit: Visit) -> Response:
    """What a decision on one call would charge, and which units the entry omits."""
    visit.require("actions")
    stored, decision = visit.text("call"), decisions.entered(visit)
    with writing(settings) as billing:
        session, _ = api_session(billing, stored)
        for row in session.call("review_list_v1", stored, 0, 1):
            one = _named(session.shown(row, "id", "account", "price_book"))
            with billing.transaction(force_rollback=True):
                result = decisions.decide(session, _checked(one, decision), decision)
                bill, funds = read_run(session, result.run or ""), read_account(session, one["account"])
            entered = [*(decision.usage or ()), *(line.unit for line in bill.lines)]
            prices = read_price_book(session, bill.price_book, bill.price_book_version).prices
            zeros = omitted(entered, prices, one["usage"], one["detail"]) if decision.usage else {}
            one |= {"amount": result.amount}
            return _preview(visit, "review_preview", [one], one=one, bill=bill, funds=funds, zeros=zeros)
    return decisions.answer(visit, decisions.undone(settings, {stored: "it is not in review"}))


def preview_all(settings: Settings, visit: Visit) -> Response:
    """What a decision on the calls that match would charge."""
    visit.require("actions")
    decision = decisions.entered(visit)
    if decision.usage:
        raise InvalidSetting("usage: can only be given for one call.")
    if decision.price_book and not visit.get("cause"):
        raise InvalidSetting("price_book: select a cause first, because these prices apply to every selected call.")
    with writing(settings) as billing:
        rows, total = _select(billing, visit, 0, BULK_MAX)
        if rows and not (decision.waive or visit.get("cause")):  # unanswered calls come last, and have no count
            total = rows[0]["served"]
            rows = rows[:total]
        for one in rows:
            one.update(amount=Decimal(0), problem=None)
            try:
                if not decision.waive:
                    with billing.transaction(force_rollback=True):
                        session = Session(billing, one["tenant"])
                        one["amount"] = decisions.decide(session, _checked(one, decision), decision).amount
            except InvalidSetting as error:
                one["problem"] = str(error)
    ready = [one for one in rows if not one["problem"]]
    charge = money.sums([(one["currency"], one["amount"]) for one in ready], exact)
    return _preview(visit, "reviews_preview", ready, rows=rows, count=len(ready), total=total, charge=charge)


def _preview(visit: Visit, template: str, ready: Sequence[Row], **context: object) -> Response:
    """The confirmation carries each call with its amount."""
    only = decisions.filters(visit)
    terms = {name: visit.get(name) for name in ("waive", "usage", "price_book")}
    previewed = json.dumps({one["call"]: money.text(one["amount"]) for one in ready})
    confirmed = only | terms | {"previewed": previewed}
    return visit.render(f"oceanway/{template}.html", only=only, confirmed=confirmed, money=exact, **context)


def _checked(one: Row, decision: Decision) -> str:
    """The call's ID, unless the decision would bill it at the wrong prices."""
    if one["cause"] == "other_model" and not (decision.waive or decision.price_book):
        raise InvalidSetting("price_book: must be given, because another model answered.")
    return one["id"]


def _select(billing: Connection[Any], visit: Visit, offset: int, limit: int) -> tuple[list[Row], int]:
    if (cause := visit.get("cause")) not in (None, *_CAUSES):
        raise InvalidSetting(f"cause: must be one of {', '.join(_CAUSES)}.")
    only = reviews.Filter(None, cause, _account(visit), visit.time("start"), visit.time("end"))
    try:
        rows, total = reviews.undecided(billing, offset, limit, only)
    except REJECTIONS as error:
        raise InvalidSetting(str(error)) from None
    return [_named(one) for one in rows], total


def _account(visit: Visit) -> str | None:
    return (visit.get("account") or "").strip() or None


def _named(one: Row) -> Row:
    names = Names(one["tenant"])
    return one | {"call": names.stored(one["id"]), "stored_account": names.stored(one["account"])}
