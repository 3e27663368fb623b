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
from seapost.runtime.jobs.report import CallReport, Relative, describe_call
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
    found, call = asyncio.run(_read(Operator(settings=settings), event_id))
    event, deliveries = found.event, found.deliveries
    archive: dict[str, object] = {} if found.archive is None else {"archive": found.archive}
    document = _document(event) | archive
    if payload:
        document["payload"] = shown_payload(event.event_envelope, settings.display.masked_fields)
    blocks: list[Block] = []
    if call:
        call = call if payload else replace(call, value=None, progress=None)
        document["call"], blocks = _call_document(call), [Fields(_call_fields(call)), *map(inert, call.notes), ""]
    is_stopped = call and call.last_run in {"paused", "snoozed", "cancelled"}
    blocks += [
        Fields({**_fields(event, is_call=call is not None), **archive}),
        "",
        Table(
            ("destination", "status", "attempts", "available", "delivered", "last error"),
            [
                (
                    one.destination,
                    call.state if call and call.state != "failed" else one.status,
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
    if call and call.value:
        blocks += ["", "value:", Verbatim(json.dumps(json.loads(call.value), indent=2, ensure_ascii=True))]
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


async def _read(operator: Operator, event_id: UUID) -> tuple[EventDetails, CallReport | None]:
    async with operator.session() as session:
        found = await session.event(event_id)
        if task_name(found.event.event_type, found.event.aggregate_kind) is None:
            return found, None
        deliveries = [await session.delivery(event_id, one.destination) for one in found.deliveries]
        return found, await describe_call(session, found.event, deliveries, may_read=True)


def _call_document(call: CallReport) -> dict[str, object]:
    retired, value = call.retirement, {"value": json.loads(call.value)} if call.value else {}
    wait = call.limit_wait
    return {
        "task": call.task,
        "state": call.state,
        "notes": call.notes,
        "attempts": [{"attemptNumber": number, "outcome": word} for number, word in call.outcomes.items()],
        "retired": retired and {"by": retired.actor, "case": retired.case, "at": retired.at},
        "hooks": [one.event_id for one in call.hooks],
        "hookOf": call.hook_of and call.hook_of.event_id,
        "group": call.group and call.group.id,
        "waitsForGroup": call.waits_for_group,
        "limitWait": wait and {"limit": wait.number, "running": [one.event_id for one in wait.running]},
        "snoozes": call.snoozes,
        "progress": call.progress and json.loads(call.progress),
        "hasValue": call.has_value,
        **value,
    }


def _call_fields(call: CallReport) -> dict[str, object]:
    fields = {
        "task": call.task,
        "state": call.state,
        "progress": call.progress,
        "retired": call.retirement and call.retirement.at,
        "hook": "; ".join(map(_relative, call.hooks)),
        "hook of": call.hook_of and _relative(call.hook_of),
        "group": call.group and call.group.id,
        "waits for": call.limit_wait and "; ".join(map(_relative, call.limit_wait.running)),
        "snoozes": call.snoozes,
        "value": call.has_value and not call.value and "kept; --payload shows it",
    }
    return {name: value for name, value in fields.items() if value}


def _relative(call: Relative) -> str:
    return f"{call.event_id} ({call.task}, {call.state})"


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


def _fields(event: EventRecord, *, is_call: bool) -> dict[str, object]:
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
        **({} if is_call else {"published": event.published_at}),
        "name": event.name,
        "cancelled": event.cancelled_at,
        "replaced by": event.replaced_by,
        "delivery set": f"{event.delivery_set_version} ({event.delivery_set_definition_digest})",
        "envelope": f"{len(event.event_envelope)} bytes, sha256 {event.event_envelope_sha256}",
    }
