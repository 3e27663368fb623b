"""Finds a purged event by its ID, and describes it with the same records as a live one."""

import asyncio
from dataclasses import dataclass
from datetime import datetime
from hashlib import sha256
from typing import Any
from uuid import UUID

import orjson

from seapost.model.errors import ArchiveUnreadable, UnknownEvent
from seapost.store import deletion
from seapost.store import redelivery as store
from seapost.store.status import AttemptRecord, DeliveryRecord, EventRecord
from seapost.upkeep.archive.reading import sealed_events

_Document = dict[str, Any]


@dataclass(frozen=True, slots=True)
class ArchivedEvent:
    """An event as it was when it was exported, with its deliveries and their attempts by destination."""

    location: str
    event: EventRecord
    deliveries: dict[str, DeliveryRecord]
    attempts: dict[str, list[AttemptRecord]]


async def find_archived(connection: store.Connection, event_id: UUID) -> ArchivedEvent | None:
    """Search the archive files whose range includes the ID.

    Raises:
        ArchiveUnreadable: the event was not found, and one of them is missing or damaged.
        UnknownEvent: it was deleted without an archive.
    """
    unreadable: ArchiveUnreadable | None = None
    for file in await store.archive_files(connection, event_id):
        try:
            found = await asyncio.to_thread(_search, file, event_id)
        except ArchiveUnreadable as error:
            found, unreadable = None, error
        if found is None:
            continue
        envelope, facts = found
        digest = facts["deliverySetDefinitionDigest"]
        event = _event(envelope, facts, await store.delivery_set_version(connection, digest))
        result = ArchivedEvent(file[0], event, {}, {})
        for delivery in facts["deliveries"]:
            name, key = delivery["destination"], (digest, event.event_type, event.schema_version)
            routes = await store.routes(connection, name)
            [route] = [one for one in routes if (one.definition_digest, one.event_type, one.schema_version) == key]
            result.attempts[name] = sorted(map(_attempt, delivery["attempts"]), key=lambda one: one.attempt_number)
            result.deliveries[name] = _delivery(event, route, delivery, result.attempts[name])
        return result
    if unreadable is not None:
        raise unreadable
    if (is_deleted := await deletion.is_deleted(connection, event_id)) is not False:
        doubt = "" if is_deleted else ", if it ever existed,"
        raise UnknownEvent(f"Event {event_id}{doubt} was deleted by maintenance.delete_after_days.")
    return None


def _search(file: tuple[str, str, str], event_id: UUID) -> tuple[bytes, _Document] | None:
    wanted = str(event_id)
    for envelope, facts in sealed_events(*file):
        if wanted.encode() in envelope and orjson.loads(envelope)["eventId"] == wanted:
            return envelope, orjson.loads(facts)
    return None


def _time(text: str | None) -> datetime | None:
    return None if text is None else datetime.fromisoformat(text)


def _event(envelope: bytes, facts: _Document, version: str) -> EventRecord:
    document = orjson.loads(envelope)
    aggregate, tenant, correlation = document["aggregate"], document["tenant"], document["correlation"]
    cancellation = facts.get("cancellation", {})
    return EventRecord(
        event_id=UUID(document["eventId"]),
        event_type=document["eventType"],
        schema_version=document["eventSchemaVersion"],
        delivery_set_version=version,
        delivery_set_definition_digest=facts["deliverySetDefinitionDigest"],
        producer=document["producer"],
        aggregate_kind=aggregate["kind"],
        aggregate_id=aggregate["id"],
        aggregate_revision=aggregate["revision"],
        tenant_kind=tenant["tenantKind"],
        tenant_id=tenant["tenantId"],
        workspace_id=tenant.get("workspaceId"),
        project_id=tenant.get("projectId"),
        correlation_id=correlation["correlationId"],
        causation_id=correlation.get("causationId"),
        operation_id=correlation.get("operationId"),
        traceparent=correlation.get("traceparent"),
        event_envelope=envelope,
        event_envelope_digest_algorithm_version="jcs-sha256-v1",
        event_envelope_sha256=sha256(envelope).hexdigest(),
        occurred_at=datetime.fromisoformat(document["occurredAt"]),
        created_at=datetime.fromisoformat(facts["createdAt"]),
        mandatory_count=len(facts["deliveries"]),
        published_at=_time(facts.get("publishedAt")),
        cancelled_at=_time(cancellation.get("cancelledAt")),
        replaced_by=UUID(cancellation["replacedBy"]) if "replacedBy" in cancellation else None,
    )


def _attempt(attempt: _Document) -> AttemptRecord:
    finish = attempt.get("finish", {})
    return AttemptRecord(
        attempt_id=attempt["attemptId"],
        attempt_number=attempt["attemptNumber"],
        lease_owner=attempt["owner"],
        started_at=datetime.fromisoformat(attempt["startedAt"]),
        finished_at=_time(finish.get("finishedAt")),
        outcome=finish.get("outcome"),
        normalized_error_code=finish.get("errorCode"),
        sanitized_error_ref=finish.get("errorRef"),
    )


def _delivery(
    event: EventRecord, route: store.DestinationRoute, delivery: _Document, attempts: list[AttemptRecord]
) -> DeliveryRecord:
    ack = delivery.get("acknowledgement", {})
    failed = [one for one in attempts if one.normalized_error_code]
    return DeliveryRecord(
        event_id=event.event_id,
        delivery_set_version=event.delivery_set_version,
        destination=delivery["destination"],
        consumer_name=route.consumer_name,
        expected_receipt_type=route.receipt_type,
        expected_receipt_schema_version=route.receipt_version,
        required_projection_name=route.projection_name,
        required_projection_version=route.projection_version,
        status="acknowledged" if ack else "cancelled" if event.cancelled_at else "retired",
        created_at=datetime.fromisoformat(delivery["createdAt"]),
        available_at=None,
        lease_owner=None,
        lease_expires_at=None,
        attempt_count=len(attempts),
        failure_count=None,
        last_attempt_at=attempts[-1].started_at if attempts else None,
        delivered_at=_time(ack.get("acknowledgedAt")),
        last_error_code=failed[-1].normalized_error_code if failed else None,
        last_error_ref=failed[-1].sanitized_error_ref if failed else None,
        ack_receipt_type=route.receipt_type if ack else None,
        ack_receipt_key=ack.get("receiptRef"),
        ack_receipt_schema_version=route.receipt_version if ack else None,
        ack_receipt_digest=ack.get("receiptDigest"),
        ack_event_envelope_sha256=event.event_envelope_sha256 if ack else None,
    )
