"""Reads the state of an outbox and diagnoses its destinations."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime, timedelta
from typing import Final

from seapost.database.doctor.activity import SNAPSHOT_SECONDS
from seapost.runtime.databases import Session
from seapost.runtime.operator.diagnosis import Evidence, diagnose
from seapost.runtime.operator.results import Status
from seapost.store import health, inspection, quarantine, status
from seapost.store.destination import blocked_keys
from seapost.store.status import DestinationRecord

DEFECTS_MAX: Final = 100
BLOCKED_KEYS_MAX: Final = 20
_KEYS_EXAMINED_MAX: Final = 200


async def read_status(connection: Session, destinations: Sequence[str], *, audit: bool) -> Status:
    """The state of these destinations, or of all."""
    guards = await status.guards(connection)
    queues = await status.destinations(connection, destinations)
    evidence = await _evidence(connection, queues) if queues else {}
    info = connection.info
    return Status(
        database=f"{info.dbname} at {info.host or 'a local socket'}:{info.port}",
        at=datetime.now(UTC),
        delivery_set_version=await inspection.route_version(connection),
        guard_level=None if guards is None else guards.level,
        destinations=queues,
        defects=await status.audit(connection, limit=DEFECTS_MAX) if audit else None,
        set_aside=await quarantine.set_aside(connection),
        blocked_keys={name: one.blocked_keys[:BLOCKED_KEYS_MAX] for name, one in evidence.items() if one.queue.ordered},
        workers={name: one.workers for name, one in evidence.items()},
        diagnoses={name: diagnose(one) for name, one in evidence.items()},
    )


async def _evidence(connection: Session, queues: Sequence[DestinationRecord]) -> dict[str, Evidence]:
    now = queues[0].read_at.astimezone(UTC)
    routed = await health.routed(connection)
    recent = await health.minutes(connection, list(routed), since=now - timedelta(minutes=2))
    moving = {minute.destination for minute in recent if minute.acknowledged}
    holder = await health.old_snapshot(connection, before=now - timedelta(seconds=SNAPSHOT_SECONDS))
    found: dict[str, Evidence] = {}
    for queue in queues:
        name = queue.destination
        keys = await blocked_keys(connection, destination=name, limit=_KEYS_EXAMINED_MAX) if queue.ordered else []
        found[name] = Evidence(
            queue=queue,
            workers=await health.workers(connection, name),
            blocked_keys=keys,
            failure=await health.failure(connection, name) if queue.pending or queue.leased else None,
            quarantined=await _unreviewed(connection, name) if queue.quarantined_unacknowledged else None,
            snapshot_holder=holder,
            is_routed=routed[name],
            is_moving=name in moving,
            has_idle_handlers=bool(queue.leased) and await health.has_idle_handlers(connection, name),
        )
    return found


async def _unreviewed(connection: Session, destination: str) -> health.Failure | None:
    newest = await status.quarantine_page(connection, limit=1, destination=destination, open_only=True)
    return next((health.Failure(one.event_id, one.reason, one.sanitized_error_ref) for one in newest), None)
