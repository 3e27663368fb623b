"""One table of incidents, checked against `orbit events status`, the console, the metrics and the alert rules."""

import asyncio
import json
import re
from pathlib import Path

import pytest
import yaml

from orbit.cli import main
from orbit.console import create_console
from packages.orbit.tests.kit.scene import opened_scene
from seapost.console import Access
from tests.kit.html_pages import mounted, read

RULES = yaml.safe_load((Path(__file__).parents[4] / "docs/orbit/alerts.yml").read_text())["groups"][0]["rules"]
STALLED = {"OrbitSubscriptionStalled"}


def age(scene, subscription, seconds):
    """Move the subscription's leases and acknowledgements into the past."""
    with scene.connection.transaction():
        scene.run("set local session_replication_role = replica")
        scene.run(
            "update orbit.event_deliveries set lease_expires_at = lease_expires_at - t.i, acked_at = acked_at - t.i"
            " from (select make_interval(secs => %s)) as t (i) where subscription_id = %s",
            seconds,
            subscription,
        )


def healthy(scene, subscription):
    """One of three is acknowledged."""
    scene.acknowledge(subscription, *scene.lease(subscription, requested=1).leases)


def failing(scene, subscription):
    """The last acknowledgement is old, and the consumer keeps claiming."""
    healthy(scene, subscription)
    age(scene, subscription, 61)
    scene.age_lease(scene.lease(subscription, requested=1).leases[0].delivery_id)
    scene.lease(subscription, requested=1)


def hung(scene, subscription):
    """The consumer took everything and fell silent."""
    scene.lease(subscription)
    age(scene, subscription, 61)


def unauthorised(scene, _subscription):
    """Its credential is revoked."""
    scene.run("select orbit.credential_revoke_v1(%s)", scene.owner.credential_id)


def exhausted(scene, subscription):
    """Everything else is acknowledged."""
    bad, *good = scene.lease(subscription).leases
    scene.acknowledge(subscription, *good)
    scene.age_lease(bad.delivery_id)
    scene.lease(subscription)


def paused(scene, subscription):
    """Its owner paused it."""
    scene.run(
        "select orbit.subscription_pause_v1(%s, %s, 1, null, 'k', repeat('a', 64))", scene.owner.sha256, subscription
    )


def expired_history(scene, _subscription):
    """Retention passed its cursor. Orbit has no broker, so this is its only kind of gap."""
    scene.run(
        "update orbit.event_stream_locks set retained_from_sequence = 3 where namespace_id = %s", scene.namespace_id
    )


def restored(scene, subscription):
    """The backup has the leases, but not the acknowledgements that followed."""
    leases = scene.lease(subscription).leases
    with scene.connection.transaction(force_rollback=True):
        scene.acknowledge(subscription, *leases)
    age(scene, subscription, 3_600)


def partly_restored(scene, subscription):
    """Everything is acknowledged, but the journal comes from an older copy than the subscription."""
    scene.acknowledge(subscription, *scene.lease(subscription).leases)
    with scene.connection.transaction():
        scene.run("set local session_replication_role = replica")
        scene.run("delete from orbit.result_events where namespace_id = %s and sequence > 1", scene.namespace_id)


INCIDENTS = {
    "healthy": (healthy, "moving", None, set()),
    "failing": (failing, "FAILING", "its handler raises", STALLED),
    "hung": (hung, "NOT_PULLED", "Restart the consumer", STALLED),
    "absent": (lambda *_: None, "NOT_PULLED", "Start the consumer", STALLED),
    "unauthorised": (unauthorised, "ACCESS_DENIED", "Its credential was revoked", STALLED),
    "exhausted": (exhausted, "EXHAUSTED", "1 delivery has no attempts left", {"OrbitDeliveriesExhausted"}),
    "paused": (paused, "PAUSED", "Its owner paused it", {"OrbitSubscriptionPaused"}),
    "restored": (restored, "NOT_PULLED", "3 deliveries have an expired lease", STALLED),
    "partial": (partly_restored, "JOURNAL_BEHIND", "restore the whole database", {"OrbitJournalBehind"}),
    "history": (expired_history, "HISTORY_EXPIRED", "before the retained history", {"OrbitHistoryExpired"}),
}


def firing(samples):
    """The rules that compare one series with a constant and hold for these samples."""
    found = set()
    for rule in RULES:
        if match := re.fullmatch(r'orbit_(\w+)(?:\{reason=~?"(.*)"\})? (?:== 1|> 0)', rule["expr"]):
            found |= {
                rule["alert"]
                for name, labels, value in samples
                if name == match[1] and value == 1 and re.fullmatch(match[2] or ".*", labels[-1])
            }
    return found


@pytest.mark.slow
@pytest.mark.req("orbit:OPS-06", "orbit:P6-06")
async def test_every_surface_names_the_same_cause(orbit_database, capsys):
    """Each incident has its own namespace."""
    console = mounted(create_console(orbit_database.dsn, access=Access(), role="orbit_auditor"))
    for name, (stage, reason, advice, alerts) in INCIDENTS.items():
        with opened_scene(orbit_database, namespace=name) as scene:
            subscription = scene.subscribe(name, max_attempts=1 if name == "exhausted" else 5)
            scene.results(3)
            stage(scene, subscription)
            samples = scene.rows("select * from orbit.metrics_v2(true) where labels[1:2] = array[%s, %s]", name, name)
        await asyncio.to_thread(
            main.run, ["events", "status", "--namespace", name, "--dsn", orbit_database.dsn, "--json"]
        )
        status = json.loads(capsys.readouterr().out)
        assert [one["reason"] or "moving" for one in status["subscriptions"]] == [reason], name
        assert [labels[-1] for metric, labels, _ in samples if metric == "subscription_reason"] == [reason], name
        assert firing(samples) == alerts, name
        if advice is None:
            assert status["problems"] == []
            assert "acknowledged in the last minute" in await read(console, f"/subscriptions/{subscription}")
            continue
        [problem] = status["problems"]
        said = f"{problem['cause']} {problem['remedy']}"
        assert advice in said, name
        page = await read(console, f"/subscriptions/{subscription}")
        assert said.replace("`", "").replace(" ", "") in page.replace(" ", ""), name
        assert problem["cause"] in await read(console, "/"), name
