"""Writes `stored/RELEASE/customers.tar.xz`: two customers of one Orbit queue, each limited to its own results."""

import sys
from pathlib import Path

from orbit.sdk import ManagementClient
from packages.orbit.tests.kit.server import serving
from tests.compat import since
from tests.compat.generate.orbit_data import TaskClient
from tests.compat.installation import empty

BOOTSTRAP = "orbit bootstrap --namespace shop --queue billing --event-access --application"


def write(site, release):
    """Each customer has a result that it has not fetched, and a queued task."""
    site.run("orbit migrate up")
    reach = "--all-results" if release in since("0.14.0") else ""
    site.client = {"token": site.run(f"{BOOTSTRAP} workers {reach}").document["token"], "customers": {}}
    with (
        serving(site.dsn()) as server,
        TaskClient(server.base_url, site.client["token"], worker_id="released") as worker,
    ):
        for name in ("acme", "globex"):
            token = site.run(f"{BOOTSTRAP} {name} --own-results").document["token"]
            with ManagementClient(server.base_url, token) as management:
                subscription = management.create_subscription(name=name, queue="billing").subscription_id
            site.client["customers"][name] = token, subscription
        for state in ("finished", "queued"):
            for name, (token, _) in site.client["customers"].items():
                with TaskClient(server.base_url, token, worker_id=name) as customer:
                    customer.submit("billing", f"{name} {state}")
                if state == "finished":
                    (claim,) = worker.claim("billing")
                    worker.confirm(claim, outcome="succeeded", result=claim.input)


if __name__ == "__main__":
    with empty() as installation:
        write(installation, Path(sys.argv[1]).name)
        installation.save(Path(sys.argv[1], "customers.tar.xz"))
