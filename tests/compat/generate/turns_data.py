"""Writes `stored/RELEASE/turns.tar.xz`: an Orbit queue that takes turns, interrupted attempts and a rotated token."""

import sys
from pathlib import Path

from orbit.sdk import TaskClient
from packages.orbit.tests.kit.server import serving
from tests.compat.installation import empty

BOOTSTRAP = "orbit bootstrap --namespace shop --queue billing --event-access --application"


def write(site):
    """`big` has a running task, one that a stop has interrupted and two queued ones. `small` has one, the newest."""
    site.run("orbit migrate up")
    workers = site.run(f"{BOOTSTRAP} workers --all-results").document["token"]
    big, small = (site.run(f"{BOOTSTRAP} {name} --own-results").document for name in ("big", "small"))
    site.run("orbit queues update --namespace shop --name billing --take-turns --effect-policy safe")
    with (
        serving(site.dsn()) as server,
        TaskClient(server.base_url, workers, worker_id="released") as worker,
        TaskClient(server.base_url, big["token"]) as customer,
        TaskClient(server.base_url, small["token"]) as other,
    ):
        running = customer.submit("billing", "running").task_id
        (claim,) = worker.claim("billing")
        claim.report_progress({"page": 2**70})
        worker.heartbeat(claim)
        customer.submit("billing", "stopped")
        (claim,) = worker.claim("billing")
        worker.confirm(claim, outcome="failed", effect="unknown", retryable=True, result={"error": "WorkerStopped"})
        assert site.rows("postgres", "select from orbit.tasks where state = 'queued' and spare_attempts = 1")
        for name in ("big 1", "big 2"):
            customer.submit("billing", name)
        queued = other.submit("billing", "small", idempotency_key="small").task_id
    rotated = site.run(f"orbit credentials rotate {small['credential_id']} --grace 60").document["token"]
    site.client = {"workers": workers, "big": big["token"], "rotated": rotated, "running": running, "queued": queued}


if __name__ == "__main__":
    with empty() as installation:
        write(installation)
        installation.save(Path(sys.argv[1], "turns.tar.xz"))
