"""What cleanup and the retention policy delete, and what they must keep."""

import asyncio
import gzip
import json

import psycopg
import pytest

from orbit.bench import result_stream, storage
from orbit.history.checker import check_history
from packages.orbit.tests.kit.retention import advance, apply, history, keep, purge, violations
from packages.orbit.tests.kit.scene import Scene
from seapost.model.errors import InvalidSetting

pytestmark = pytest.mark.req("orbit:P6-01", "orbit:P6-04", "orbit:P6-08")


def _counts(scene):
    tables = scene.rows("select tablename::text from pg_tables where schemaname = 'orbit' and tablename !~ '^schema_'")
    counts = {name: scene.value(f"select count(*) from orbit.{name}") for (name,) in tables}  # noqa: S608
    return {name: count for name, count in counts.items() if count}


def test_cleanup_keeps_what_a_subscription_still_needs(orbit_scene):
    """Unscanned, unacknowledged and recently acknowledged results stay, as does another namespace."""
    scene = orbit_scene
    scene.results(5)
    subscription = scene.subscribe(max_pending=3)
    first, _, third = scene.lease(subscription).leases
    scene.acknowledge(subscription, first, third)
    assert advance(scene) == 4
    assert advance(scene, 2) == 4
    assert purge(scene, acked_seconds=3600) == [1, 2, 3, 4, 5]
    assert purge(scene) == [2, 4, 5]
    assert [lease.event_sequence for lease in scene.lease(subscription).leases] == [4, 5]
    Scene(scene.connection, namespace="other").result()
    assert purge(scene) == [1, 2, 4, 5]
    assert violations(scene) == []


def test_the_policy_empties_every_growing_table(orbit_scene, orbit_database, tmp_path):
    """Nothing goes by default or before its time; then only configuration is left, and sequences continue."""
    scene = orbit_scene
    scene.results(3)
    drained, abandoned = scene.subscribe(), scene.subscribe("abandoned", max_pending=1)
    scene.acknowledge(drained, *scene.lease(drained).leases)
    scene.lease(abandoned)
    scene.run("select orbit.admin_close_subscription_v1(%s, 'unused', true)", abandoned)
    scene.run("select orbit.credential_revoke_v1(%s)", scene.bootstrapped.credential_id)
    assert apply(orbit_database, tmp_path) == {}
    keep(scene, 3600)
    assert apply(orbit_database, tmp_path) == {}
    keep(scene, 0)
    audited = set(scene.rows("select audit_id, action, detail_json from orbit.audit_log"))
    apply(orbit_database, tmp_path)
    left = "namespaces applications application_quotas queues credentials event_subscriptions event_stream_locks"
    assert _counts(scene) == dict.fromkeys([*left.split(), "retention_policy"], 1)
    rows = [
        json.loads(line) for file in tmp_path.glob("*/*") for line in gzip.decompress(file.read_bytes()).splitlines()
    ]
    assert {(row["audit_id"], row["action"], row["detail_json"]) for row in rows} > audited
    assert scene.result()["sequence"] == 4
    assert [lease.event_sequence for lease in scene.lease(drained).leases] == [4]
    assert violations(scene) == []
    for lost in ("results", "deliveries", "confirms", "claims"):
        damaged = history(scene)
        getattr(damaged, lost).clear()
        assert not check_history(damaged).holds, lost


def test_the_policy_keeps_unfinished_work(orbit_scene, orbit_database, tmp_path):
    """Open tasks stay, and an offline subscription with a revoked owner still gets every result."""
    scene = orbit_scene
    subscription = scene.subscribe(credential=scene.bootstrapped)
    scene.run("select orbit.credential_revoke_v1(%s)", scene.bootstrapped.credential_id)
    scene.result("1.50")
    scene.result(outcome="failed", effect="unknown")
    scene.submit()
    scene.claim()
    scene.submit()
    keep(scene, 0)
    apply(orbit_database, tmp_path)
    assert scene.rows("select state from orbit.tasks order by 1") == [("needs_review",), ("queued",), ("running",)]
    scene.run("select orbit.admin_rebind_subscription_v1(%s, %s, 'leak')", subscription, scene.owner.credential_id)
    first, _ = scene.lease(subscription).leases
    assert first.snapshot_json.endswith('"result":1.50}')
    assert violations(scene) == []


def test_age_counts_per_row_and_from_the_end_of_a_task(orbit_scene, orbit_database):
    """Of two tasks submitted long ago, only the one that also ended long ago goes, with its result."""
    old, young = orbit_scene.results(2)
    orbit_scene.run("set session_replication_role = replica")
    orbit_scene.run("update orbit.tasks set created_at = now() - interval '2 days'")
    orbit_scene.run("update orbit.tasks set updated_at = created_at where task_id = %s", old["task_id"])
    orbit_scene.run("update orbit.result_events set created_at = now() - interval '2 days' where sequence = 1")
    keep(orbit_scene, 86_400)
    assert apply(orbit_database) == {"tasks": 1, "results": 1}
    assert (
        orbit_scene.value("select task_id from orbit.tasks join orbit.result_events using (task_id)")
        == young["task_id"]
    )


def test_audit_rows_stay_unless_exported(orbit_scene, orbit_database, tmp_path):
    """A missing directory is an error, and the server cannot delete young rows by naming them."""
    keep(orbit_scene, 3600)
    assert (
        orbit_scene.value("select orbit.retention_audit_exported_v1(array(select audit_id from orbit.audit_log))") == 0
    )
    keep(orbit_scene, 0)
    before = _counts(orbit_scene)
    with pytest.raises(InvalidSetting, match="--audit-directory"):
        apply(orbit_database)
    with pytest.raises(FileNotFoundError):
        apply(orbit_database, tmp_path / "unmounted")
    assert _counts(orbit_scene) == before


def test_the_guard_limits_even_a_retention_transaction(orbit_scene):
    """A faulty cleanup statement cannot remove a retained result, a pending delivery or an open subscription."""
    orbit_scene.result()
    orbit_scene.lease(orbit_scene.subscribe())
    for table in ("result_events", "event_deliveries", "event_subscriptions"):
        with pytest.raises(psycopg.errors.RestrictViolation):
            orbit_scene.run(f"select orbit.retention_begin(); delete from orbit.{table}")  # noqa: S608


@pytest.mark.scenario
def test_the_storage_benchmark_completes_every_lifecycle(orbit_scene, orbit_database):
    """With more tasks than one batch deletes, a single round of retention removes them all."""
    asyncio.run(storage.measure(orbit_database.dsn, rounds=1, tasks=520, retain=True))
    assert orbit_scene.row("select cursor_sequence, pending_count from orbit.event_subscriptions") == (520, 0)
    assert max(_counts(orbit_scene).values()) <= 3


@pytest.mark.req("orbit:P6-03", "orbit:P6-05", "orbit:T-P6-5")
def test_the_stream_benchmark_reports_what_was_committed(orbit_scene, orbit_database):
    """Its count equals the journal's, and the stream row stays on one page behind an old snapshot."""
    settings = result_stream.StreamSettings(namespaces=2, writers=4, seconds=0.3, hold_snapshot=True)
    figures = asyncio.run(result_stream.measure(orbit_database.dsn, settings))
    assert figures.done == orbit_scene.value("select count(*) from orbit.result_events")
    assert figures.stream_pages_after == 1
