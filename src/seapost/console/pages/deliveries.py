"""The list of unfinished deliveries."""

from dataclasses import replace
from functools import partial
from typing import Final

from starlette.responses import Response

from seapost.console.glances import previews
from seapost.console.visit import Visit
from seapost.model.deliveries import ALL_STATES, STATES, DeliveryFilter
from seapost.model.errors import InvalidSetting
from seapost.model.outcome import ErrorCode
from seapost.runtime import Operator
from seapost.runtime.jobs.search import SECONDS, find, unsearched_note
from seapost.runtime.operator.present import other_name, unmatched_types

PAGE_SIZE: Final = 50
PAGE_SECONDS: Final = 0.08  # leaves time for the groups
GROUPS_MAX: Final = 30


async def search(visit: Visit, operator: Operator) -> Response:
    """One page of the matches. The first page also has their groups and the latest jobs."""
    where, cursor = filter_of(visit), visit.get("cursor")
    text, may_read = search_text(visit), visit.user.payloads
    seconds = SECONDS if text or where.event_type else PAGE_SECONDS
    page_of = partial(find, operator, text=text, cursor=cursor, may_read=may_read, limit=PAGE_SIZE, seconds=seconds)
    page = await page_of(where)
    other = where.event_type and not (page.items or cursor) and await other_name(operator.readers, where.event_type)
    if other and (page.next or (await page_of(replace(where, event_type=other))).items):
        return visit.redirect(visit.here(type=other))
    groups = [] if cursor or text else await operator.delivery_groups(where, messages=True)
    destinations = {one.destination for one in (*groups, *page.items)}
    hint = ""
    if where.event_type and not (page.items or page.next or cursor):
        hint = await unmatched_types(operator.readers, [where.event_type], where.destination, where.states)
    return visit.render(
        "outbox/deliveries.html",
        page=page,
        previews=previews(visit, page.jobs),
        hint=hint,
        unsearched=page.unsearched and unsearched_note(page.unsearched),
        groups=groups[:GROUPS_MAX],
        groups_left_out=len(groups[GROUPS_MAX:]),
        jobs=[] if cursor else await operator.redelivery.jobs(limit=5),
        states=ALL_STATES,
        wanted=where.states,
        target=where.destination or (next(iter(destinations)) if len(destinations) == 1 else None),
        filtered=bool(text) or where != DeliveryFilter(),
    )


async def quarantine(visit: Visit, _operator: Operator) -> Response:
    """The list of the quarantine, or of one of its groups."""
    group = {"destination": visit.get("destination"), "error": visit.get("reason")}
    return visit.redirect(visit.url("/deliveries", state="quarantined", **group))


def filter_of(visit: Visit) -> DeliveryFilter:
    """The list's filter."""
    states = visit.get("state")
    if states and not {*states.split(",")} <= {*ALL_STATES}:
        raise InvalidSetting(f"state: must be one or more of {', '.join(ALL_STATES)}, separated by commas.")
    if (code := visit.get("error")) and code not in ErrorCode:
        raise InvalidSetting(f"error: there is no error code {code}. The codes are {', '.join(sorted(ErrorCode))}.")
    if visit.get("message"):
        visit.require("payloads")  # a match would confirm a guessed text
    return DeliveryFilter(
        destination=visit.get("destination"),
        states=states.split(",") if states else STATES,
        event_type=visit.get("type"),
        error_code=visit.get("error"),
        cause=visit.get("cause"),
        key=visit.get("key"),
        message_id=visit.get("message"),
        since=visit.time("since"),
    )


def search_text(visit: Visit) -> str:
    """The text to search the arguments for."""
    if text := (visit.get("q") or "").strip():
        visit.require("payloads")
    return text
