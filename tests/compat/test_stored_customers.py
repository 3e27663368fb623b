"""Orbit's customers keep their own results, and only those, across an upgrade."""

import pytest

from orbit.sdk import EventConnection, ManagementClient, TaskClient
from packages.orbit.tests.kit.server import serving
from tests.compat import since
from tests.compat.installation import restored, unchanged
from tests.kit.eventually import eventually


@pytest.mark.parametrize("release", since("0.6.0"))
def test_each_customer_gets_its_stored_result_and_its_new_one(release):
    """The released tokens and subscriptions stay limited to their application."""
    with restored("customers", release) as site:
        with unchanged(site, ["postgres"], ("orbit.credentials", "orbit.result_events", "orbit.event_subscriptions")):
            site.run(f"orbit migrate up --post {'' if release in since('0.14.0') else '--all-results workers'}")
        with (
            serving(site.dsn()) as server,
            TaskClient(server.base_url, site.client["token"], worker_id="now") as worker,
        ):
            while claims := worker.claim("billing"):
                worker.confirm(claims[0], outcome="succeeded", result=claims[0].input)
            for name, (token, subscription) in site.client["customers"].items():
                with EventConnection.connect(server.base_url, token, subscription, capacity=4) as connection:
                    results = [event.snapshot["result"] for event in connection.pull(4)]
                assert results == [f"{name} finished", f"{name} queued"]


@pytest.mark.parametrize("release", since("0.14.0"))
def test_stored_tasks_take_turns_and_a_rotated_token_keeps_its_idempotency_keys(release):
    """The newest task passes another customer's backlog, and the interrupted ones run again."""
    facts = ("orbit.queues", "orbit.credentials", "orbit.tasks", "orbit.task_attempts", "orbit.task_turns")
    with restored("turns", release) as site:
        with unchanged(site, ["postgres"], facts):
            site.run("orbit migrate up --post")
        with serving(site.dsn()) as server, ManagementClient(server.base_url, site.client["big"]) as management:
            assert management.get_task(site.client["running"]).progress == {"page": 2**70}

        started = []
        with (
            serving(site.dsn(), recovers=True) as server,
            TaskClient(server.base_url, site.client["workers"], worker_id="now") as worker,
            TaskClient(server.base_url, site.client["rotated"]) as customer,
        ):
            assert customer.submit("billing", "small", idempotency_key="small").task_id == site.client["queued"]

            def step():
                for claim in worker.claim("billing"):
                    started.append(claim.input)
                    worker.confirm(claim, outcome="succeeded")
                return len(started) == 5

            eventually(step, what="five tasks")
        assert (started[0], sorted(started[1:])) == ("small", ["big 1", "big 2", "running", "stopped"])
