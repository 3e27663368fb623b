"""Writes `stored/RELEASE/orbit.tar.xz`: queued and running tasks, and unacknowledged results."""

import sys
from datetime import UTC, datetime, timedelta
from pathlib import Path

from orbit import sdk
from orbit.sdk import EventConnection, ManagementClient
from packages.orbit.tests.kit.server import serving
from tests.compat import since
from tests.compat.installation import empty

TaskClient = getattr(sdk, "TaskClient", None) or sdk.Worker  # its name in the first releases


def _clean_journal(site, server, management, worker):
    """Delete two results, which one subscription has acknowledged and a lagging one has missed."""
    closed, lagging = (management.create_subscription(name=name, queue="billing") for name in ("results", "lagging"))
    for key in ("cleaned-1", "cleaned-2"):
        worker.submit("billing", key, effect_policy="safe", idempotency_key=key)
        worker.confirm(*worker.claim("billing"), outcome="succeeded", result=key)
    token = site.client["token"]
    with EventConnection.connect(server.base_url, token, closed.subscription_id, capacity=2) as connection:
        for event in connection.pull(2):
            connection.ack(event)
    site.run(f"orbit subscriptions close {closed.subscription_id} --reason replaced")
    site.run("orbit events cleanup --namespace shop --before 3 --expire-lagging --keep-acked 0")
    site.run("orbit retention set --journal 1d")
    site.client["lagging"] = lagging.subscription_id


def write(site, release):
    """Leave one task in each state; its input, result and idempotency key are the name of that state."""
    site.run("orbit migrate up")
    line = "orbit bootstrap --namespace shop --application web --queue billing --event-access"
    token = site.client["token"] = site.run(line).document["token"]
    with (
        serving(site.dsn()) as server,
        ManagementClient(server.base_url, token) as management,
        TaskClient(server.base_url, token, worker_id="released") as worker,
    ):
        if release != "0.1.0":
            _clean_journal(site, server, management, worker)
        subscription = management.create_subscription(name="results", queue="billing").subscription_id
        for state in ("acknowledged", "leased", "pending"):
            worker.submit("billing", state, effect_policy="safe", idempotency_key=state)
            (claim,) = worker.claim("billing")
            receipt = worker.confirm(claim, outcome="succeeded", result=state)
        worker.submit("billing", "running", effect_policy="safe", idempotency_key="running")
        worker.claim("billing")
        queued = worker.submit("billing", "queued", effect_policy="safe", idempotency_key="queued")
        if release in since("0.4.0"):
            site.run("orbit queues update --namespace shop --name billing --backoff-seconds 2")
            worker.submit("billing", "deferred", start_at=datetime.now(UTC) + timedelta(days=9 * 365))
        with EventConnection.connect(server.base_url, token, subscription, capacity=2) as connection:
            acknowledged, leased = connection.pull(2)
            connection.ack(acknowledged)
    site.client |= {
        "subscription": subscription,
        "claim": claim.model_dump(),
        "receipt": receipt.receipt_id,
        "queued": queued.task_id,
        "leased": leased.snapshot_text,
    }


if __name__ == "__main__":
    with empty() as installation:
        write(installation, Path(sys.argv[1]).name)
        installation.save(Path(sys.argv[1], "orbit.tar.xz"))
