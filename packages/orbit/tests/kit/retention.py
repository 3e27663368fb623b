"""Cleanup and retention on a scene."""

import asyncio
import json

from orbit.history.checker import check_history
from orbit.history.reading import History, parse_line
from orbit.journal.retention import apply_policy
from orbit.store.database import Database

KINDS = ("journal", "tasks", "idempotency", "audit")


def advance(scene, before=10**6, *, expire=False):
    """Move the watermark and return it."""
    query = "select retained_from from orbit.admin_advance_watermark_v1(%s, %s, %s, false)"
    return scene.value(query, scene.namespace, before, expire)


def purge(scene, acked_seconds=0):
    """Delete one batch and return the sequences left."""
    scene.run("select orbit.admin_purge_journal_v1(%s, 0, %s)", scene.namespace, acked_seconds)
    return scene.value("select array(select sequence from orbit.result_events order by 1)")


def keep(scene, seconds, kinds=KINDS):
    """Set retention periods."""
    periods = json.dumps({f"{kind}_seconds": seconds for kind in kinds})
    scene.run("select orbit.admin_set_retention_v1(%s::jsonb)", periods)


def apply(database, directory=None):
    """Apply the policy with the server's privileges."""

    async def run():
        async with Database(database.dsn, role="orbit_server", size_max=1) as pool:
            return await apply_policy(pool, directory)

    return asyncio.run(run())


def history(scene):
    """The exported history."""
    rows = scene.rows(
        "select orbit.history_journal_v1(null) union all select orbit.history_subscriptions_v2(null)"
        " union all select orbit.history_audit_v1(null)"
    )
    return History.of(parse_line(line, where="export") for (line,) in rows)


def violations(scene):
    """What `orbit events verify` finds in the database."""
    return list(check_history(history(scene)).violations)
