"""The list of unfinished deliveries, and the actions on a selection of them (RTY-07)."""

from __future__ import annotations

import secrets
from collections import Counter
from dataclasses import replace
from datetime import datetime
from functools import partial
from typing import Final
from uuid import UUID

from starlette.responses import Response

from seapost.console.glances import previews, read
from seapost.console.visit import Visit
from seapost.model.causes import in_words
from seapost.model.deliveries import STATES, DeliveryFilter
from seapost.model.errors import InvalidSetting
from seapost.model.redelivery import JobKind, RedeliveryJob, RedeliveryOptions, Selection, left_out_lines
from seapost.model.task_names import task_name
from seapost.runtime import Operator
from seapost.runtime.call_search import SECONDS, find, unsearched_note
from seapost.runtime.operator.brief_jobs import run_briefly
from seapost.runtime.operator.deliveries import SELECTION_MAX, cursor_before
from seapost.runtime.operator.present import unmatched_types
from seapost.store.inspection import REQUIRES_APPROVAL

PAGE_SIZE: Final = 50
PAGE_SECONDS: Final = 0.08  # leaves time for the groups
SELECT_SECONDS: Final = 10.0
WORK_SECONDS: Final = 8.0
GROUPS_MAX: Final = 30
NO_CASE: Final = "console retry"
_ACTIONS: Final = {"retry": ("retrying", "quarantined"), "redeliver": ("quarantined",), "retire": STATES}
_FILTERS: Final = {
    "state": "the state",
    "type": "the task or event type",
    "q": "the search",
    "key": "the key",
    "error": "the error code",
    "cause": "the cause",
    "message": "the message",
}
_OPTIONS: Final = RedeliveryOptions(wait_seconds=5)


async def search(visit: Visit, operator: Operator) -> Response:
    """One page of the matches. The first page also has their groups and the latest jobs."""
    where, cursor = _filter(visit), visit.get("cursor")
    text, may_read = _search_text(visit), visit.user.payloads
    seconds = SECONDS if text or where.event_type else PAGE_SECONDS
    page = await find(operator, where, text, cursor, may_read=may_read, limit=PAGE_SIZE, seconds=seconds)
    groups = [] if cursor or text else await operator.delivery_groups(where, messages=True)
    destinations = {one.destination for one in (*groups, *page.items)} if groups or text else ()
    hint = ""
    if where.event_type and not (page.items or page.next or cursor):
        hint = await unmatched_types(operator.readers, [where.event_type], where.destination, where.states)
    return visit.render(
        "outbox/deliveries.html",
        page=page,
        previews=previews(visit, page.calls),
        hint=hint,
        unsearched=page.unsearched and unsearched_note(page.unsearched),
        groups=groups[:GROUPS_MAX],
        groups_left_out=len(groups[GROUPS_MAX:]),
        jobs=[] if cursor else await operator.redelivery.jobs(limit=5),
        states=STATES,
        wanted=where.states,
        target=where.destination or (next(iter(destinations)) if len(destinations) == 1 else None),
        filtered=bool(text) or where != DeliveryFilter(),
    )


async def quarantine(visit: Visit, _operator: Operator) -> Response:
    """The list of the quarantine, or of one of its groups."""
    group = {"destination": visit.get("destination"), "error": visit.get("reason")}
    return visit.redirect(visit.url("/deliveries", state="quarantined", **group))


async def preview(visit: Visit, operator: Operator) -> Response:
    """What an action would change. Its form names the deliveries, and has a key that makes a repeat harmless."""
    action, ticked = visit.text("action"), visit.uuids("event")
    destination = visit.get("destination") or visit.get("target") or visit.text("destination")
    if action not in _ACTIONS:
        raise InvalidSetting(f"action: must be one of {', '.join(_ACTIONS)}.")
    where = _filter(visit)
    where = replace(
        where, destination=destination, states=[state for state in where.states if state in _ACTIONS[action]]
    )
    context: dict[str, object] = {
        "action": action,
        "destination": destination,
        "ticked": ticked,
        "filters": _FILTERS,
        "back": _back(visit, destination, ticked),
        "key": f"console-{secrets.token_hex(8)}",
    }
    text = _search_text(visit)
    select = partial(find, operator, where, text, may_read=bool(text))
    if not ticked:
        page = await select(None, limit=SELECTION_MAX, seconds=SELECT_SECONDS)
        context["unsearched"] = page.unsearched and unsearched_note(page.unsearched)
        found, has_more = page.items, page.next is not None
    else:  # the ticked rows are from one page, so they follow the first of them unless they have changed since
        cursor = cursor_before(min(ticked), destination)
        page = await select(cursor, limit=1_000, seconds=SELECT_SECONDS if text or where.event_type else 1)
        found, has_more = [one for one in page.items if one.event_id in ticked], False
        context["left_out"] = len({*ticked}) - len(found)
    waiting = [one.event_id for one in found if action == "retry" and one.state == "retrying"]
    event_ids = [one.event_id for one in found if action != "retry" or one.state != "retrying"]
    counts = Counter(
        (task_name(one.event_type, one.key) or one.event_type, one.state, in_words(one.cause, one.error_code))
        for one in found
    )
    if event_ids and visit.user.actions:
        [(context["requires_approval"],)] = await read(operator, REQUIRES_APPROVAL)
        searched = context["searched"] = action != "retire" and len(ticked) != 1
        job = await operator.redelivery.preview(
            _kind(action), Selection(destination=destination, event_ids=event_ids, searched=searched)
        )
        context |= {"job": job, "left_out_by_rule": left_out_lines(job.skipped)}
    context |= {"event_ids": event_ids, "waiting": waiting, "has_more": has_more}
    return visit.render("outbox/delivery_action.html", counts=counts.most_common(), **context)


async def act(visit: Visit, operator: Operator) -> Response:
    """Carry out a preview. A retry ends the backoff of `events`, and starts a job for `quarantined`."""
    action, destination, events = visit.text("action"), visit.text("destination"), visit.uuids("events")
    waiting, event_ids = (events, visit.uuids("quarantined")) if action == "retry" else ([], events)
    if not (waiting or event_ids):
        raise InvalidSetting("events: must be the deliveries of a preview.")
    back = _back(visit, destination, waiting or event_ids, prefix="list_")
    # The job comes first, so that nothing has changed if it is refused.
    notices = [await _run_job(visit, operator, _kind(action), event_ids)] if event_ids else []
    if waiting:
        count = await operator.retry_now(destination, waiting)
        notices.append(f"Waiting deliveries made due now: {count:,} of {len(waiting):,}.")
        notices += ["The others were no longer waiting."] * (count < len(waiting))
    return visit.redirect(back, " ".join(notices))


def _back(visit: Visit, destination: str, event_ids: list[UUID], prefix: str = "") -> str:
    """The page that an action was started from. The action's form has a `key` of its own, hence the prefix."""
    if visit.get("back") == "event" and event_ids:
        return visit.url(f"/events/{event_ids[0]}")
    return visit.url("/deliveries", destination=destination, **{name: visit.get(prefix + name) for name in _FILTERS})


async def _run_job(visit: Visit, operator: Operator, kind: JobKind, event_ids: list[UUID]) -> str:
    as_of, is_retry = _as_of(visit), kind == "redeliver"
    selection = Selection(destination=visit.text("destination"), event_ids=event_ids)
    if is_retry:
        selection = replace(selection, until=as_of, searched=bool(visit.get("searched")))
    job = await run_briefly(
        operator.redelivery,
        replace(await operator.redelivery.preview(kind, selection), as_of=as_of),
        key=visit.text("key"),
        case=NO_CASE if is_retry and not visit.get("case") else visit.text("case"),
        authorization=_authorization(visit),
        seconds=WORK_SECONDS,
    )
    notice, left = _notice(job, f" of {len(event_ids):,}"), 0
    if job.state == "cancelled":
        left = (await operator.redelivery.preview(kind, selection)).total
        notice += f" A request works for only a few seconds. Repeat the action for the {left:,} left."
    if not is_retry and (missed := len(event_ids) - job.processed - left) > 0:
        notice += f" Not retired, because they had meanwhile run or were running: {missed:,}."
    if unanswered := await operator.redelivery.unanswered(job):
        notice += f" With an attempt in doubt: {unanswered.count:,}. The consumer may have applied them, or still may."
    return notice


async def redeliver_group(visit: Visit, operator: Operator) -> Response:
    """Queue all deliveries that were quarantined for one reason before a time."""
    job = await operator.redelivery.run_group(
        visit.text("destination"),
        visit.text("reason"),
        as_of=_as_of(visit),
        key=visit.text("key"),
        case=visit.text("case"),
        authorization=_authorization(visit),
        options=_OPTIONS,
    )
    return visit.redirect(visit.url("/deliveries", state="quarantined"), _notice(job))


def _filter(visit: Visit) -> DeliveryFilter:
    states = visit.get("state")
    if states and not {*states.split(",")} <= {*STATES}:
        raise InvalidSetting(f"state: must be one or more of {', '.join(STATES)}, separated by commas.")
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
    )


def _search_text(visit: Visit) -> str:
    if text := (visit.get("q") or "").strip():
        visit.require("payloads")
    return text


def _kind(action: str) -> JobKind:
    if action not in _ACTIONS:
        raise InvalidSetting(f"action: must be one of {', '.join(_ACTIONS)}.")
    return "retire" if action == "retire" else "redeliver"


def _as_of(visit: Visit) -> datetime:
    if (as_of := visit.time("as_of")) is None:
        raise InvalidSetting("as_of: must be the time of a preview.")
    return as_of


def _authorization(visit: Visit) -> UUID | None:
    return visit.uuid("authorization") if visit.get("authorization") else None


def _notice(job: RedeliveryJob, selected: str = "") -> str:
    done = "retired" if job.kind == "retire" else "queued"
    counted = f"Deliveries {done}: {job.processed:,}{selected}."
    left_out = left_out_lines(job.preview.get("skipped", {}))
    return " ".join([counted, *left_out, f"Job {job.idempotency_key} is {job.state}."])
