"""Calls of the functions that expire receipts and the index of purged events."""

from __future__ import annotations

from datetime import datetime
from typing import Any
from uuid import UUID

from psycopg import Connection

from seapost.store.calls import call


def now(connection: Connection[Any]) -> datetime:
    """The database's time."""
    return call(connection, "select seapost.clock_now()")[0][0]


def consumers(connection: Connection[Any]) -> list[str]:
    """The consumers that have receipts in this database."""
    return [name for (name,) in call(connection, "select seapost.retention_consumers_v1()")]


def owed(connection: Connection[Any]) -> dict[str, UUID]:
    """Each consumer's oldest event that is queued or quarantined in this outbox."""
    return {row[0]: row[1] for row in call(connection, "select * from seapost.retention_owed_v1()")}


def expire_receipts(
    connection: Connection[Any], after: UUID, *, consumer: str, before: UUID | None, days: int, actor: str
) -> tuple[int, UUID | None]:
    """Delete one batch of receipts; return their number and the next cursor, or None at the end."""
    query = "select * from seapost.retention_expire_receipts_v1(%s, %s::int, %s, %s, %s)"
    return call(connection, query, (consumer, days, after, before, actor))[0]


def expire_history(connection: Connection[Any], after: UUID, *, days: int, actor: str) -> tuple[int, UUID | None]:
    """Forget one batch of purged events; return their number and the next cursor, or None at the end."""
    query = "select * from seapost.retention_expire_history_v1(%s::int, %s, %s)"
    return call(connection, query, (days, after, actor))[0]
