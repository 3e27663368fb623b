"""`seapost event`: shows a stored event and the state of its deliveries."""

from __future__ import annotations

import asyncio
import json
from typing import Annotated

import typer

from seapost.model.causes import cause_of
from seapost.runtime.cli.exit_codes import ExitCode
from seapost.runtime.cli.options import ConfigOption, DsnOption, EventArgument, JsonOption
from seapost.runtime.cli.output import Fields, Output, Table
from seapost.runtime.masking import shown_payload
from seapost.runtime.operator.client import Operator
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
        bool, typer.Option("--payload", help="Also show the payload, masking the fields in display.masked_fields.")
    ] = False,
    dsn: DsnOption = None,
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Show an event, its routing version (delivery set) and its deliveries."""
    settings = load_settings(file=config, flags={("database", "dsn"): dsn})
    found = asyncio.run(Operator(settings=settings).event(event_id))
    event, deliveries = found.event, found.deliveries
    archive: dict[str, object] = {} if found.archive is None else {"archive": found.archive}
    document = _document(event) | archive
    if payload:
        document["payload"] = shown_payload(event.event_envelope, settings.display.masked_fields)
    blocks = [
        Fields({**_fields(event), **archive}),
        "",
        Table(
            ("destination", "status", "attempts", "available", "delivered", "last error"),
            [
                (
                    one.destination,
                    one.status,
                    one.attempt_count,
                    one.available_at,
                    one.delivered_at,
                    cause_of(one.last_error_code, one.last_error_ref),
                )
                for one in deliveries
            ],
        ),
    ]
    if payload:
        blocks += ["", json.dumps(document["payload"], indent=2, ensure_ascii=True)]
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


def _fields(event: EventRecord) -> dict[str, object]:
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
        "published": event.published_at,
        "name": event.name,
        "cancelled": event.cancelled_at,
        "replaced by": event.replaced_by,
        "delivery set": f"{event.delivery_set_version} ({event.delivery_set_definition_digest})",
        "envelope": f"{len(event.event_envelope)} bytes, sha256 {event.event_envelope_sha256}",
    }
