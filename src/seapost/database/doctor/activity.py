"""Finds old snapshots, which bloat the queue tables, and a full notification queue, which blocks producers (F74, F77).

Only superusers and members of pg_monitor can see the snapshots of other roles.
"""

from collections.abc import Iterator
from typing import Final

from psycopg import AsyncConnection

from seapost.database.doctor import access
from seapost.database.doctor.finding import Finding, FindingKind

SNAPSHOT_SECONDS: Final = 300.0
NOTIFICATION_QUEUE_SHARE_MAX: Final = 0.1


async def activity_findings(connection: AsyncConnection, *, snapshot_seconds: float) -> list[Finding]:
    """Return warnings about old snapshots and the notification queue.

    Args:
        snapshot_seconds: warn about snapshots held for longer than this.
    """
    cursor = await connection.execute(access.SNAPSHOTS, {"seconds": snapshot_seconds})
    found = list(_snapshots(await cursor.fetchall()))
    row = await (await connection.execute(access.NOTIFICATION_QUEUE)).fetchone()
    if row is not None and row[0] > NOTIFICATION_QUEUE_SHARE_MAX:
        text = (
            f"the notification queue is {row[0]:.0%} full; end the open transaction of the listening session, "
            "because appends that notify a dispatcher fail once the queue is full"
        )
        found.append(Finding(FindingKind.WARNING, "notification queue", text))
    return found


def _snapshots(rows: list[tuple[str, float]]) -> Iterator[Finding]:
    for holder, seconds in rows:
        text = (
            f"{holder} holds a snapshot that is {seconds:.0f} s old: "
            "vacuum cannot remove dead rows from the queue tables, which slows claims"
        )
        yield Finding(FindingKind.WARNING, holder, text)
