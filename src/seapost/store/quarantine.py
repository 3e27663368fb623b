"""Operator acknowledgements of quarantined deliveries, which stay in quarantine (`functions/quarantine/`).

Also lists the legacy outbox rows that a backfill quarantined. These are not events and have no deliveries.
"""

from dataclasses import dataclass
from datetime import datetime
from typing import Any
from uuid import UUID

import psycopg

from seapost.store.calls import call_async, records_async


@dataclass(frozen=True, slots=True)
class LegacyRecord:
    """A legacy outbox row that could not be imported (AMB-02), without its contents."""

    source_name: str
    legacy_key: str
    event_id: UUID
    classification: str
    reason: str
    raw_bytes_sha256: str
    quarantined_at: datetime


async def acknowledge(
    connection: psycopg.AsyncConnection[Any], *, event_id: UUID, destination: str, case_id: str | None, actor: str
) -> None:
    """Record that `actor` has seen a quarantined delivery, optionally with a case ID (REF-08).

    Raises:
        UnknownDelivery: it is not in quarantine.
        ImmutableFact: it is acknowledged already.
        InvalidArgument: actor or case are empty or longer than 200 characters.
    """
    await call_async(
        connection,
        "select seapost.quarantine_acknowledge_v1(%s, %s, %s, %s)",
        (event_id, destination, case_id, actor),
    )


async def set_aside(connection: psycopg.AsyncConnection[Any]) -> list[tuple[str, int]]:
    """Every legacy outbox with its number of quarantined rows, capped like the counts of destinations."""
    rows = await call_async(connection, "select source_name, quarantined from seapost.bootstrap_status order by 1")
    return [(name, number) for name, number in rows]


async def legacy_page(
    connection: psycopg.AsyncConnection[Any],
    *,
    limit: int,
    after: tuple[str, str] | None = None,
    classification: str | None = None,
) -> list[LegacyRecord]:
    """One page of quarantined legacy rows, ordered by source and key, starting after `after`."""
    source, key = after or ("", "")
    return await records_async(
        connection,
        LegacyRecord,
        "select source_name, legacy_key, event_id, classification, reason, raw_bytes_sha256, quarantined_at"
        " from seapost.outbox_bootstrap_quarantine where (source_name, legacy_key) > (%s::text, %s::text)"
        " and (%s::text is null or classification = %s::text) order by source_name, legacy_key limit %s",
        (source, key, classification, classification, limit),
    )
