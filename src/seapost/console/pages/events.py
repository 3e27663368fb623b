"""Event search, and one event's history."""

from dataclasses import replace
from functools import partial

from starlette.responses import Response

from seapost.console.glances import previews
from seapost.console.visit import Visit
from seapost.model.deliveries import ALL_STATES
from seapost.model.errors import InvalidSetting
from seapost.runtime import EventFilter, Operator
from seapost.runtime.jobs.masking import shown_payload
from seapost.runtime.jobs.report import describe_job, job_states
from seapost.runtime.jobs.search import find_events, unsearched_note
from seapost.runtime.operator.present import other_name, unknown_destinations, unmatched_types
from seapost.telemetry.log_events import LogEvent
from seapost.telemetry.logging import get_logger

_log = get_logger("seapost.console")


async def search(visit: Visit, operator: Operator) -> Response:
    """The newest matching events. An ID opens its event, which may be in an archive."""
    if visit.get("id"):
        return visit.redirect(visit.url(f"/events/{visit.uuid('id')}"))
    wanted = EventFilter(
        key=visit.get("key"),
        event_type=visit.get("type"),
        correlation_id=visit.get("correlation"),
        since=visit.time("since"),
        until=visit.time("until"),
        acknowledged_by=visit.get("succeeded_in"),
        acknowledged_since=visit.time("succeeded_since"),
    )
    if wanted.acknowledged_by and (unknown := await unknown_destinations(operator.readers, [wanted.acknowledged_by])):
        raise InvalidSetting(unknown[0])
    if text := (visit.get("q") or "").strip():
        visit.require("payloads")  # a match would confirm a guessed value
    cursor, hint = visit.get("cursor"), None
    page_of = partial(find_events, operator, text=text, cursor=cursor, may_read=visit.user.payloads)
    page = await page_of(wanted)
    other = wanted.event_type and not (page.items or cursor) and await other_name(operator.readers, wanted.event_type)
    if other and (page.next or (await page_of(replace(wanted, event_type=other))).items):
        return visit.redirect(visit.here(type=other))
    if wanted.event_type and not (page.items or page.next or text or cursor):
        hint = await unmatched_types(operator.readers, [wanted.event_type], None, ALL_STATES)
    return visit.render(
        "outbox/events.html",
        page=page,
        previews=previews(visit, page.jobs),
        states=await job_states(operator, (one.event_id for one in page.items)),
        hint=hint,
        unsearched=page.unsearched and unsearched_note(page.unsearched),
        filtered=bool(text) or wanted != EventFilter(),
    )


async def show(visit: Visit, operator: Operator) -> Response:
    """Failures, deliveries and receipts. Payload and value are shown on request. Reading them or progress is logged."""
    history = await operator.event_history(visit.uuid("id"), messages=True)
    payload = None
    if visit.get("payload"):
        visit.require("payloads")
        payload = shown_payload(history.event.event_envelope, operator.settings.display.masked_fields)
    job = await describe_job(operator, history.event, history.deliveries, may_read=visit.user.payloads)
    if payload is not None or (job and job.progress):
        _log.info(LogEvent.PAYLOAD_VIEWED, actor=visit.user.name, event_id=history.event.event_id)
    return visit.render("outbox/event.html", history=history, event=history.event, payload=payload, job=job)
