"""Calls of the retention functions. Each is one short transaction (P6-04, P6-08)."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Final, LiteralString, NamedTuple

from orbit.store.database import Database

Policy = Mapping[str, int | None]
"""`journal_seconds`, `tasks_seconds`, `idempotency_seconds` and `audit_seconds`; None means forever."""

STEPS: Final[Mapping[str, LiteralString]] = {
    "idempotency": "select orbit.retention_idempotency_v1()",
    "tasks": "select orbit.retention_tasks_v1()",
    "deliveries": "select orbit.retention_deliveries_v1()",
    "subscriptions": "select orbit.retention_subscriptions_v1()",
    "credentials": "select orbit.retention_credentials_v1()",
}


@dataclass(frozen=True, slots=True)
class Watermark:
    """A move of `retained_from_sequence`; `lagging` names the subscriptions that held it back or were expired."""

    previous: int
    retained_from: int
    lagging: list[str]


class Purged(NamedTuple):
    """One batch of journal cleanup; `reached` is None after the last."""

    reached: int | None
    results: int
    deliveries: int


class AuditRow(NamedTuple):
    """An audit row and its JSON text."""

    audit_id: str
    created_at: datetime
    line: str


async def policy(database: Database) -> Policy:
    """Read the retention periods."""
    ((body,),) = await database.call("select orbit.retention_policy_v1()")
    return json.loads(body)


async def set_policy(database: Database, periods: Policy) -> Policy:
    """Change the named periods and return all of them."""
    ((body,),) = await database.call("select orbit.admin_set_retention_v1(%s::jsonb)", json.dumps(dict(periods)))
    return json.loads(body)


async def advance(database: Database, namespace: str, before: int, *, expire_lagging: bool, dry_run: bool) -> Watermark:
    """Move the watermark towards the sequence `before`."""
    query = "select * from orbit.admin_advance_watermark_v1(%s, %s, %s, %s)"
    (row,) = await database.call(query, namespace, before, expire_lagging, dry_run)
    return Watermark(*row)


async def purge(database: Database, namespace: str, after: int, acked_seconds: int | None) -> Purged:
    """Delete one batch below the watermark. Without `acked_seconds`, the policy decides which deliveries stay."""
    if acked_seconds is None:
        (row,) = await database.call("select * from orbit.retention_journal_v1(%s, %s)", namespace, after)
    else:
        query = "select * from orbit.admin_purge_journal_v1(%s, %s, %s)"
        (row,) = await database.call(query, namespace, after, acked_seconds)
    return Purged(*row)


async def namespaces_due(database: Database) -> list[str]:
    """List the namespaces with results older than the journal period."""
    return [name for (name,) in await database.call("select orbit.retention_namespaces_v1()")]


async def follow_head(database: Database, after: str) -> str | None:
    """Move the idle cursors of the next namespace after this ID. Returns its ID, or None after the last."""
    ((namespace_id,),) = await database.call("select orbit.subscription_follow_v1(%s)", after)
    return namespace_id


async def advance_by_age(database: Database, namespace: str) -> int:
    """Move the watermark one batch under the policy, and return the distance."""
    ((distance,),) = await database.call("select orbit.retention_advance_v1(%s)", namespace)
    return distance


async def delete_batch(database: Database, step: str) -> int:
    """Run one batch of one of `STEPS`, and return the number deleted."""
    ((count,),) = await database.call(STEPS[step])
    return count


async def audit_due(database: Database) -> list[AuditRow]:
    """Read one batch of audit rows older than their period."""
    return [AuditRow(*row) for row in await database.call("select * from orbit.retention_audit_due_v1()")]


async def audit_exported(database: Database, rows: Sequence[AuditRow]) -> int:
    """Delete audit rows that are safely on disk, and return their number."""
    query = "select orbit.retention_audit_exported_v1(%s::text[])"
    ((count,),) = await database.call(query, [row.audit_id for row in rows])
    return count
