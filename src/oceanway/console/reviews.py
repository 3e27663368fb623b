"""Lists every tenant's calls in review, and bills or waives them under the user's name."""

from __future__ import annotations

from decimal import Decimal
from hashlib import sha256
from typing import Any, Final, get_args

from psycopg import Connection
from pydantic import ValidationError
from starlette.responses import Response

from oceanway.api import reviews
from oceanway.api.problems import REJECTIONS
from oceanway.api.store import Row, Session
from oceanway.console import pages
from oceanway.console.sessions import WRITING, reading
from oceanway.contracts import money
from oceanway.installation.layout import Database, Kind
from oceanway.installation.settings import Settings
from oceanway.wire.runs import Decision, ListedCause
from seapost.console import Visit
from seapost.errors import InvalidSetting

BULK_MAX: Final = 500
_CAUSES: Final = get_args(ListedCause)


def listed(settings: Settings, visit: Visit) -> Response:
    """The calls that match the filters."""
    with reading(settings, Database.BILLING) as billing:
        rows, total = _select(billing, visit, pages.offset(visit), pages.PAGE_SIZE)
    following = end if (end := pages.offset(visit) + pages.PAGE_SIZE) < total else None
    return visit.render(
        "oceanway/reviews.html", rows=rows, total=total, next=following, causes=_CAUSES, only=_only(visit)
    )


def decide(settings: Settings, visit: Visit) -> Response:
    """Bill or waive one call."""
    run = visit.text("id")
    usage = {one.partition("=")[0]: one.partition("=")[2] for one in (visit.get("usage") or "").split()} or None
    with reading(settings, Database.BILLING, Kind.DRIVE, WRITING) as billing:
        done = _decide(Session(billing, visit.text("tenant")), visit, run, usage=usage)
    return visit.redirect(
        visit.url("/reviews", **_only(visit)), f"Charged {done['amount']} {done['currency']} for {run}."
    )


def decide_all(settings: Settings, visit: Visit) -> Response:
    """Preview a decision on the calls that match. With the preview's digest, decide exactly those that it showed."""
    seen = visit.get("digest")
    if visit.get("price_book") and not (visit.get("cause") or visit.get("waive")):
        raise InvalidSetting("price_book: select a cause first, because these prices apply to every selected call.")
    with reading(settings, Database.BILLING, Kind.DRIVE, WRITING) as billing:
        rows, total = _select(billing, visit, 0, BULK_MAX)
        if rows and not (visit.get("waive") or visit.get("cause")):  # unanswered calls come last, and have no count
            total = rows[0]["served"]
            rows = rows[:total]
        digests = [""]  # of each prefix, because later calls keep arriving during an outage
        for one in rows:
            digests.append(sha256(f"{digests[-1]} {one['tenant']} {one['id']}".encode()).hexdigest())
        if seen and seen not in digests:
            raise InvalidSetting("The calls have changed since the preview, so none was decided. Preview them again.")
        rows = rows[: digests.index(seen)] if seen else rows
        for one in rows:
            one.update(amount="0", problem=None)
            try:
                if one["cause"] == "other_model" and not (visit.get("waive") or visit.get("price_book")):
                    one["problem"] = "needs a price book, as another model answered"
                elif seen or not visit.get("waive"):
                    one.update(_decide(Session(billing, one["tenant"]), visit, one["id"], dry_run=not seen))
            except InvalidSetting as error:
                one["problem"] = str(error)
    done = [(one["currency"], Decimal(one["amount"])) for one in rows if not one["problem"]]
    summary, only = f"{money.sums(done)} for {len(done)} of {total} calls", _only(visit)
    if seen:
        return visit.redirect(visit.url("/reviews", **only), f"Charged {summary}.")
    return visit.render(
        "oceanway/reviews_bulk.html", rows=rows, total=total, summary=summary, digest=digests[-1], only=only
    )


def _only(visit: Visit) -> dict[str, str | None]:
    return {name: visit.get(name) for name in ("cause", "account", "start", "end")}


def _select(billing: Connection[Any], visit: Visit, offset: int, limit: int) -> tuple[list[Row], int]:
    if (cause := visit.get("cause")) not in (None, *_CAUSES):
        raise InvalidSetting(f"cause: must be one of {', '.join(_CAUSES)}.")
    account = (visit.get("account") or "").strip() or None
    only = reviews.Filter(None, cause, account, visit.time("start"), visit.time("end"))
    try:
        return reviews.undecided(billing, offset, limit, only)
    except REJECTIONS as error:
        raise InvalidSetting(str(error)) from None


def _decide(session: Session, visit: Visit, run: str, *, usage: Row | None = None, dry_run: bool = False) -> Row:
    terms: Row = {"waive": True} if visit.get("waive") else {"usage": usage, "price_book": visit.get("price_book")}
    with session.connection.transaction():
        session.connection.execute("select set_config('oceanway.actor', %s, true)", (visit.user.name,))
        try:
            done = reviews.decide(session, run, Decision(dry_run=dry_run, **terms))
        except (ValidationError, *REJECTIONS) as error:
            raise InvalidSetting(str(error)) from None
    return done.model_dump(mode="json", include={"amount", "currency"})
