"""The content of the admin's page of one delivery, and of its search among all jobs."""
# pyright: basic
# Django has no types of its own.

from __future__ import annotations

import json
from dataclasses import asdict
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any, Final
from urllib.parse import urlencode
from uuid import UUID

from asgiref.sync import async_to_sync, sync_to_async

from seapost.django.admin._access import Request, error_text, may
from seapost.model.causes import advice_for, cause_of, is_traceback
from seapost.model.commands import as_typed
from seapost.model.inspection import EventFilter
from seapost.model.task_names import split_class, task_name
from seapost.model.times import time_in
from seapost.runtime.jobs import search
from seapost.runtime.jobs.display import JobDisplay, job_text, shortened
from seapost.runtime.jobs.masking import MASK, shown_payload
from seapost.runtime.jobs.report import JobReport, describe_job, job_states
from seapost.store.status import AttemptRecord, EventRecord
from seapost.telemetry.log_events import LogEvent
from seapost.telemetry.logging import get_logger

if TYPE_CHECKING:
    from seapost.runtime import Operator
    from seapost.runtime.operator.results import DeliveryDetails

_log = get_logger("seapost.console")
_FILTERS: Final = ("type", "since", "succeeded_in", "succeeded_since")
_FINISHED: Final = frozenset({"succeeded", "finished", "relayed", "cancelled"})


def delivery_page(request: Request, operator: Operator, destination: str, event_id: UUID) -> dict[str, Any]:
    """The context of `show.html`."""
    may_read, payload = may(request, "view_payload"), None
    event, found, job = async_to_sync(_read)(operator, destination, event_id, may_read=may_read)
    fields = shown_payload(event.event_envelope, operator.settings.display.masked_fields)
    if may_read:
        payload = job_text(fields) if job else json.dumps(fields, indent=2, ensure_ascii=False)
        _log.info(LogEvent.PAYLOAD_VIEWED, actor=operator.actor, event_id=event_id)
    attempts = [_attempt(request, one, job) for one in reversed(found.attempts)]
    failure = next((one for one in attempts if one["word"] == "failed"), None) if job else next(iter(attempts), None)
    status = found.delivery.status
    is_retrying = job.is_retrying if job else status == "pending" and bool(failure and failure["error"])
    is_unfinished = status in {"pending", "leased", "quarantined"} and not (job and job.state in _FINISHED)
    return {
        "title": job.task if job else event.event_type,
        "delivery": found.delivery,
        "job": job,
        "is_retrying": is_retrying,
        "lease": "running"
        if (until := found.delivery.lease_expires_at) and until > datetime.now(UTC)
        else "interrupted",
        "possible": ["retry"] * (is_retrying or status == "quarantined") + ["retire"] if is_unfinished else [],
        "attempts": attempts,
        "failure": failure if not job or (job.last_run == "failed" and job.state != "succeeded") else None,
        "payload": payload,
        "limits": job and _retry_limits(fields),
        "retries": job and fields.get("retries"),
    }


async def _read(
    operator: Operator, destination: str, event_id: UUID, *, may_read: bool
) -> tuple[EventRecord, DeliveryDetails, JobReport | None]:
    async with operator.session() as session:
        found = await session.delivery(event_id, destination, messages=True)
        event = (await session.event(event_id)).event
        return event, found, await describe_job(session, event, [found], may_read=may_read)


def _attempt(request: Request, attempt: AttemptRecord, job: JobReport | None) -> dict[str, Any]:
    cause = cause_of(code := attempt.normalized_error_code, attempt.sanitized_error_ref)
    trace, _ = split_class(attempt.error_traceback)
    word = job and job.outcomes[attempt.attempt_number]
    is_stop = word in {"paused", "cancelled"} or (word == "snoozed" and not may(request, "view_payload"))
    return asdict(attempt) | {
        "word": word,
        "error": "" if is_stop else error_text(request, attempt.error_message, cause, code),
        "error_traceback": may(request, "view_payload") and trace,
        "advice": "" if is_traceback(trace) else as_typed(advice_for(code, cause)).replace("`", ""),
    }


def _retry_limits(job: dict[str, Any]) -> list[str]:
    """What Retry cannot do for one of Celery's tasks."""
    limits: list[str] = []
    if job.get("expires", MASK) != MASK and datetime.fromisoformat(job["expires"]).astimezone() < datetime.now(UTC):
        limits.append("This task has expired, so Retry does not run it.")
    if "chord" in job:
        limits.append("This task is a member of a chord. Retry after its failure does not run the chord's callback.")
    return limits


def jobs_page(request: Request, operator: Operator) -> dict[str, Any]:
    """The context of `calls.html`."""
    text, may_read = request.GET.get("q", "").strip(), may(request, "view_payload")
    given = {name: value for name in _FILTERS if (value := request.GET.get(name))}
    where = EventFilter(
        event_type=given.get("type"),
        since=time_in("since", given.get("since")),
        acknowledged_by=given.get("succeeded_in"),
        acknowledged_since=time_in("succeeded_since", given.get("succeeded_since")),
    )
    found, rows = async_to_sync(_find)(operator, where, text, request.GET.get("cursor"), may_read=may_read)
    if read := sorted(event_id for event_id, job in found.jobs.items() if job.arguments or job.progress):
        _log.info(LogEvent.PAYLOAD_VIEWED, actor=operator.actor, event_ids=read)
    filters = {"where": where, "given": given, "query": urlencode(given), "q": text}
    return {"title": "All jobs", "may_read": may_read, "found": found, "rows": rows, **filters}


async def _find(
    operator: Operator, where: EventFilter, text: str, cursor: str | None, *, may_read: bool
) -> tuple[search.Found[Any], list[dict[str, Any]]]:
    """Masking may import the project's tasks, which belongs in the request's own thread."""
    async with operator.session() as session:
        found = await search.find_events(
            session,
            where,
            text,
            cursor,
            may_read=may_read,
            only_jobs=True,
            in_thread=lambda read: sync_to_async(read)(),
        )
        states = await job_states(session, (one.event_id for one in found.items))
    return found, [
        {
            "event": one,
            "task": task_name(one.event_type, one.aggregate_kind),
            "arguments": shortened(found.jobs.get(one.event_id, JobDisplay()).arguments),
            "progress": found.jobs.get(one.event_id, JobDisplay()).progress,
            "call": states[one.event_id],
        }
        for one in found.items
        if one.event_id in states
    ]
