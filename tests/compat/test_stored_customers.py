"""Orbit's customers keep their own results, and only those, across an upgrade."""

import pytest

from orbit.sdk import EventConnection, Worker
from tests.compat import since
from tests.compat.installation import restored, unchanged
from tests.orbit.kit.server import serving


@pytest.mark.parametrize("release", since("0.6.0"))
def test_each_customer_gets_its_stored_result_and_its_new_one(release):
    """The released tokens and subscriptions stay limited to their application."""
    with restored("customers", release) as site:
        with unchanged(site, ["postgres"], ("orbit.credentials", "orbit.result_events", "orbit.event_subscriptions")):
            site.run("orbit migrate up --post --all-results workers")
        with serving(site.dsn()) as server, Worker(server.base_url, site.client["token"], worker_id="now") as worker:
            while claims := worker.claim("billing"):
                worker.confirm(claims[0], outcome="succeeded", result=claims[0].input)
            for name, (token, subscription) in site.client["customers"].items():
                with EventConnection.connect(server.base_url, token, subscription, capacity=4) as connection:
                    results = [event.snapshot["result"] for event in connection.pull(4)]
                assert results == [f"{name} finished", f"{name} queued"]
