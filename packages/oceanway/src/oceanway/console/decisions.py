"""Bills or waives the calls of a preview, at its amounts and under the user's name."""

from collections.abc import Mapping, Sequence
from decimal import Decimal
from typing import Final
from uuid import UUID

from psycopg import errors
from pydantic import TypeAdapter, ValidationError
from starlette.responses import Response

from oceanway.api import reviews
from oceanway.api.problems import REJECTIONS
from oceanway.api.store import OUTAGES, Session, call
from oceanway.console import store
from oceanway.console.sessions import api_session, reading, writing
from oceanway.console.spend import exact
from oceanway.contracts import money
from oceanway.installation.layout import Database
from oceanway.installation.settings import Settings
from oceanway.wire import RecordResult
from oceanway.wire.runs import Decision
from seapost.console import Problem, Visit
from seapost.errors import InvalidSetting

NAMED_MAX: Final = 3
_PREVIEWED: Final = TypeAdapter(dict[str, Decimal])
_TIMEOUTS: Final = (errors.LockNotAvailable, errors.QueryCanceled, errors.DeadlockDetected)
_CONSOLE: Final = "|console"
"""Owns the idempotency keys of forms. No tenant can have this name."""


def confirm(settings: Settings, visit: Visit) -> Response:
    """Decide each previewed call in a transaction of its own, unless its amount has changed.

    A timeout or outage ends the action, because each further call would wait as long. The answer says what was done.
    """
    decision, charged, refused = entered(visit), list[tuple[str, Decimal]](), dict[str, str]()
    try:
        previewed = _PREVIEWED.validate_json(dict(visit.fields).get("previewed", ""))
    except ValidationError:
        raise InvalidSetting("previewed: must come from a preview.") from None
    what, stopped, is_lost = f"{len(previewed)} calls", list[str](), False
    with writing(settings) as billing:
        for position, (stored, amount) in enumerate(previewed.items(), 1):
            session, name = api_session(billing, stored)
            try:
                with billing.transaction():
                    billing.execute("select set_config('oceanway.actor', %s, true)", (visit.user.name,))
                    charge = _as_previewed(decide(session, name, decision), amount)
                charged.append(charge)
            except InvalidSetting as error:
                refused[stored] = str(error).removesuffix(".")
            except OUTAGES as error:
                is_lost = not isinstance(error, _TIMEOUTS)
                stopped = _interruption(name, len(previewed) - position, is_lost=is_lost)
                break
            what = name if len(previewed) == 1 else what
    what = f"{len(charged)} of {what}" if refused or stopped else what
    done = f"Waived {what}." if decision.waive else f"Charged {money.sums(charged, exact)} for {what}."
    sentences = ([done] if charged else []) + stopped + (undone(settings, refused) if refused else [])
    if is_lost:  # the list may not load, and its error page would drop a notice when it refreshes
        raise Problem(503, "The database became unavailable", " ".join(sentences))
    return answer(visit, sentences)


def _interruption(name: str, untried: int, *, is_lost: bool) -> list[str]:
    """Sentences about the call at which the database failed, and about those after it."""
    if is_lost:  # the commit may have succeeded
        first = f"Call {name} was interrupted, and is decided only if Review no longer lists it."
    else:
        first = f"Call {name} was not decided: the database timed out, probably because its account is locked."
    rest = f"{untried} more {'call was' if untried == 1 else 'calls were'} not tried."
    return [first, *([rest] if untried else []), "Preview again to decide the rest."]


def _as_previewed(result: RecordResult, amount: Decimal) -> tuple[str, Decimal]:
    if result.amount != amount:
        raise InvalidSetting("the amount has changed since the preview")
    return result.currency or "", amount


def entered(visit: Visit) -> Decision:
    """The decision in a form. A waiver ignores the other fields."""
    if visit.get("waive"):
        return Decision(waive=True)
    pairs = [one.partition("=") for one in (visit.get("usage") or "").replace(", ", " ").split()]
    usage = {unit: count for unit, _, count in pairs}
    if len(usage) < len(pairs) or not all(unit and count for unit, count in usage.items()):
        raise InvalidSetting("usage: must name each unit once, as in `input_tokens=1200 output_tokens=80`.")
    try:
        return Decision(usage=usage or None, price_book=(visit.get("price_book") or "").strip() or None)
    except ValidationError as error:
        raise InvalidSetting("; ".join(f"{one['loc'][0]}: {one['msg']}" for one in error.errors())) from None


def decide(session: Session, run_id: str, decision: Decision) -> RecordResult:
    """Bill or waive one call in the caller's transaction."""
    try:
        result = reviews.decide(session, run_id, decision)
    except REJECTIONS as error:
        raise InvalidSetting(str(error)) from None
    if result.status == "duplicate":  # a concurrent decision with the same terms
        raise InvalidSetting(f"run: {run_id} is already decided.")
    return result


def undone(settings: Settings, refused: Mapping[str, str]) -> list[str]:
    """Sentences about the calls that were not decided: who has decided them already, or else the given reason."""
    groups: dict[str, list[str]] = {}
    try:
        with reading(settings, Database.BILLING) as billing:
            for (stored, reason), ending in zip(refused.items(), store.endings(billing, list(refused)), strict=True):
                by = f"by {ending.decided_by}" if ending.decided_by else "through the API"
                state = f"already {'waived' if ending.is_waived else 'billed'} {by}"
                name = api_session(billing, stored)[1]
                groups.setdefault(state if ending.new_run else f"not decided: {reason}", []).append(name)
    except (Problem, *OUTAGES):  # the answer must still say what was charged
        return [f"Skipped {len(refused)} that had changed since the preview."]
    return [f"{_subject(names)} {state}." for state, names in groups.items()]


def _subject(names: Sequence[str]) -> str:
    if len(names) == 1:
        return f"Call {names[0]} was"
    return f"{len(names)} calls were" if names[NAMED_MAX:] else f"Calls {', '.join(names)} were"


def answer(visit: Visit, sentences: Sequence[str]) -> Response:
    """Return to the list, with its filters."""
    return visit.redirect(visit.url("/reviews", **filters(visit)), " ".join(sentences))


def filters(visit: Visit) -> dict[str, str | None]:
    """The selection of the list."""
    return {name: visit.get(name) for name in ("cause", "account", "start", "end")}


def stored_answer(settings: Settings, form: UUID, text: str | None) -> str | None:
    """Keep a form's answer, as the shell's `Answers` do, under an idempotency key of the API."""
    with writing(settings) as billing, billing.transaction():
        earlier = call(billing, "request_begin_v1", _CONSOLE, str(form), b"")[0]["value"]
        if text is None and earlier is not None:
            return earlier
        call(billing, "request_finish_v1", _CONSOLE, str(form), "" if text is None else text or None)
    return None
