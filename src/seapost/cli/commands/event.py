"""`seapost event`: shows a stored event and the state of its deliveries."""

import asyncio
import json
from dataclasses import replace
from typing import Annotated
from uuid import UUID

import typer

from seapost.model.causes import cause_of
from seapost.model.task_names import task_name
from seapost.runtime.cli.exit_codes import ExitCode
from seapost.runtime.cli.options import ConfigOption, DsnOption, EventArgument, JsonOption
from seapost.runtime.cli.output import Block, Fields, Output, Table, Verbatim, inert
from seapost.runtime.jobs.masking import shown_payload
from seapost.runtime.jobs.report import JobReport, Relative, describe_job
from seapost.runtime.operator.client import Operator
from seapost.runtime.operator.results import EventDetails
from seapost.runtime.settings import load_settings
from seapost.store.status import EventRecord

app = typer.Typer(help="Inspect a stored event.", no_args_is_help=True)


@app.callback()
def _group() -> None:
    pass


@app.command()
def show(
    event_id: EventArgument,
    payload: Annotated[
        bool,
        typer.Option(
            "--payload", help="Also show the payload and a task's value and progress, masking display.masked_fields."
        ),
    ] = False,
    dsn: DsnOption = None,
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Show an event, its routing version (delivery set) and its deliveries, and what has become of a task."""
    settings = load_settings(file=config, flags={("database", "dsn"): dsn})
    found, job = asyncio.run(_read(Operator(settings=settings), event_id))
    event, deliveries = found.event, found.deliveries
    archive: dict[str, object] = {} if found.archive is None else {"archive": found.archive}
    document = _document(event) | archive
    if payload:
        document["payload"] = shown_payload(event.event_envelope, settings.display.masked_fields)
    blocks: list[Block] = []
    if job:
        job = job if payload else replace(job, value=None, progress=None)
        document["call"], blocks = _job_document(job), [Fields(_job_fields(job)), *map(inert, job.notes), ""]
    is_stopped = job and job.last_run in {"paused", "snoozed", "cancelled"}
    blocks += [
        Fields({**_fields(event, is_job=job is not None), **archive}),
        "",
        Table(
            ("destination", "status", "attempts", "available", "delivered", "last error"),
            [
                (
                    one.destination,
                    job.state if job and job.state != "failed" else one.status,
                    one.attempt_count,
                    one.available_at,
                    one.delivered_at,
                    None if is_stopped else cause_of(one.last_error_code, one.last_error_ref),
                )
                for one in deliveries
            ],
        ),
    ]
    if payload:
        blocks += ["", Verbatim(json.dumps(document["payload"], indent=2, ensure_ascii=True))]
    if job and job.value:
        blocks += ["", "value:", Verbatim(json.dumps(json.loads(job.value), indent=2, ensure_ascii=True))]
    document["deliveries"] = [
        {
            "destination": one.destination,
            "status": one.status,
            "attemptCount": one.attempt_count,
            "availableAt": one.available_at,
            "deliveredAt": one.delivered_at,
            "lastErrorCode": one.last_error_code,
            "lastErrorRef": one.last_error_ref,
        }
        for one in deliveries
    ]
    Output(as_json=as_json).emit(document, *blocks)
    return ExitCode.DONE


async def _read(operator: Operator, event_id: UUID) -> tuple[EventDetails, JobReport | None]:
    async with operator.session() as session:
        found = await session.event(event_id)
        if task_name(found.event.event_type, found.event.aggregate_kind) is None:
            return found, None
        deliveries = [await session.delivery(event_id, one.destination) for one in found.deliveries]
        return found, await describe_job(session, found.event, deliveries, may_read=True)


def _job_document(job: JobReport) -> dict[str, object]:
    retired, value = job.retirement, {"value": json.loads(job.value)} if job.value else {}
    wait = job.limit_wait
    return {
        "task": job.task,
        "state": job.state,
        "notes": job.notes,
        "attempts": [{"attemptNumber": number, "outcome": word} for number, word in job.outcomes.items()],
        "retired": retired and {"by": retired.actor, "case": retired.case, "at": retired.at},
        "hooks": [one.event_id for one in job.failure_jobs],
        "hookOf": job.failure_of and job.failure_of.event_id,
        "group": job.group and job.group.id,
        "waitsForGroup": job.waits_for_group,
        "limitWait": wait and {"limit": wait.number, "running": [one.event_id for one in wait.running]},
        "snoozes": job.snoozes,
        "progress": job.progress and json.loads(job.progress),
        "hasValue": job.has_value,
        **value,
    }


def _job_fields(job: JobReport) -> dict[str, object]:
    fields = {
        "task": job.task,
        "state": job.state,
        "progress": job.progress,
        "retired": job.retirement and job.retirement.at,
        "failure task": "; ".join(map(_relative, job.failure_jobs)),
        "failure task of": job.failure_of and _relative(job.failure_of),
        "group": job.group and job.group.id,
        "waits for": job.limit_wait and "; ".join(map(_relative, job.limit_wait.running)),
        "snoozes": job.snoozes,
        "value": job.has_value and not job.value and "kept; --payload shows it",
    }
    return {name: value for name, value in fields.items() if value}


def _relative(job: Relative) -> str:
    return f"{job.event_id} ({job.task}, {job.state})"


def _document(event: EventRecord) -> dict[str, object]:
    return {
        "eventId": event.event_id,
        "eventType": event.event_type,
        "eventSchemaVersion": event.schema_version,
        "producer": event.producer,
        "aggregate": {"kind": event.aggregate_kind, "id": event.aggregate_id, "revision": event.aggregate_revision},
        "tenant": {
            "tenantKind": event.tenant_kind,
            "tenantId": event.tenant_id,
            "workspaceId": event.workspace_id,
            "projectId": event.project_id,
        },
        "correlation": {
            "correlationId": event.correlation_id,
            "causationId": event.causation_id,
            "operationId": event.operation_id,
            "traceparent": event.traceparent,
        },
        "occurredAt": event.occurred_at,
        "createdAt": event.created_at,
        "publishedAt": event.published_at,
        "name": event.name,
        "cancelledAt": event.cancelled_at,
        "replacedBy": event.replaced_by,
        "deliverySetVersion": event.delivery_set_version,
        "deliverySetDefinitionDigest": event.delivery_set_definition_digest,
        "mandatoryDeliveries": event.mandatory_count,
        "eventEnvelopeDigestAlgorithmVersion": event.event_envelope_digest_algorithm_version,
        "eventEnvelopeSha256": event.event_envelope_sha256,
        "eventEnvelopeBytes": len(event.event_envelope),
    }


def _fields(event: EventRecord, *, is_job: bool) -> dict[str, object]:
    return {
        "event": event.event_id,
        "type": event.event_type,
        "schema version": event.schema_version,
        "producer": event.producer,
        "aggregate": f"{event.aggregate_kind} {event.aggregate_id}, revision {event.aggregate_revision}",
        "tenant": f"{event.tenant_kind} {event.tenant_id}, workspace {event.workspace_id}"
        + (f", project {event.project_id}" if event.project_id else ""),
        "correlation": event.correlation_id,
        "causation": event.causation_id,
        "operation": event.operation_id,
        "trace": event.traceparent,
        "occurred": event.occurred_at,
        "stored": event.created_at,
        **({} if is_job else {"published": event.published_at}),
        "name": event.name,
        "cancelled": event.cancelled_at,
        "replaced by": event.replaced_by,
        "delivery set": f"{event.delivery_set_version} ({event.delivery_set_definition_digest})",
        "envelope": f"{len(event.event_envelope)} bytes, sha256 {event.event_envelope_sha256}",
    }
