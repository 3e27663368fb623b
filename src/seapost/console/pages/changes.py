"""The preview and the confirmation of Retry, Retire and Cancel (RTY-06, RTY-07, TSK-41)."""

from dataclasses import replace
from typing import Final
from uuid import UUID

from starlette.responses import Response

from seapost.console.glances import read
from seapost.console.pages.deliveries import filter_of, search_text
from seapost.console.visit import Visit
from seapost.model.errors import InvalidSetting
from seapost.runtime import Operator
from seapost.runtime.operator import cancelling
from seapost.runtime.operator.changes import REASON_LENGTH_MAX, Change
from seapost.store.inspection import REQUIRES_APPROVAL

NO_CASE: Final = "console retry"
_FILTERS: Final = {
    "state": "the state",
    "type": "the task or event type",
    "q": "the search",
    "key": "the key",
    "error": "the error code",
    "cause": "the cause",
    "message": "the message",
    "since": "a time since",
}


async def preview(visit: Visit, operator: Operator) -> Response:
    """What an action would change. Its form names the deliveries."""
    ticked = visit.uuids("event")
    change = Change(operator, visit.text("action"), len(ticked) == 1, visit.user.payloads)
    destination = visit.get("destination") or visit.get("target") or visit.text("destination")
    where, text = replace(filter_of(visit), destination=destination), search_text(visit)
    visit.require("actions")
    found = await (change.of_ticked({destination: ticked}) if ticked else change.of_matches(where, text))
    [(requires_approval,)] = await read(operator, REQUIRES_APPROVAL)
    return visit.render(
        "outbox/delivery_action.html",
        found=found,
        change=change,
        destination=destination,
        ticked=ticked,
        filters=_FILTERS,
        back=_back(visit, destination, ticked),
        requires_approval=requires_approval,
        reason_max=REASON_LENGTH_MAX,
    )


async def act(visit: Visit, operator: Operator) -> Response:
    """Carry out a preview."""
    change = Change(operator, visit.text("action"), bool(visit.get("single")))
    destination, event_ids, as_of = visit.text("destination"), visit.uuids("events"), visit.time("as_of")
    if not (event_ids and as_of):
        raise InvalidSetting("events, as_of: must be those of a preview.")
    back = _back(visit, destination, event_ids, prefix="list_")
    notice, _ = await change.apply(
        destination,
        event_ids,
        as_of=as_of,
        case=(visit.get("case") or "").strip() or (NO_CASE if change.action == "retry" else ""),
        origin="console",
        authorization=visit.uuid("authorization") if visit.get("authorization") else None,
    )
    return visit.redirect(back, notice)


async def preview_cancel(visit: Visit, operator: Operator) -> Response:
    """What cancelling one job would do."""
    visit.require("actions")
    job, effect = await cancelling.preview(operator, event_id := visit.uuid("id"))
    return visit.render("outbox/cancel.html", job=job, effect=effect, event_id=event_id)


async def cancel(visit: Visit, operator: Operator) -> Response:
    """Cancel one job, and return to its page."""
    notice, _ = await cancelling.cancel(operator, event_id := visit.uuid("id"))
    return visit.redirect(visit.url(f"/events/{event_id}"), notice)


def _back(visit: Visit, destination: str, event_ids: list[UUID], prefix: str = "") -> str:
    """The page that an action was started from."""
    if visit.get("back") == "event" and event_ids:
        return visit.url(f"/events/{event_ids[0]}")
    return visit.url("/deliveries", destination=destination, **{name: visit.get(prefix + name) for name in _FILTERS})
