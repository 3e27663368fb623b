"""Start times, a queue's backoff, repeated subscriptions and plain HTTP."""

import inspect
import json
import socket
from datetime import UTC, datetime, timedelta, timezone

import httpx
import pytest

from orbit import sdk
from orbit.cli import main
from orbit.sdk import batches, subscriptions, tasks
from packages.orbit.tests.kit.scene import QUEUE


@pytest.fixture
def worker(orbit_server, orbit_scene):
    """A producer and worker."""
    with sdk.TaskClient(orbit_server.base_url, orbit_scene.owner.token, worker_id="w") as opened:
        yield opened


@pytest.mark.req("orbit:TSK-23")
def test_a_task_waits_for_its_start_time(worker, orbit_server, orbit_scene):
    """Alone, in a new batch and in a mixed one. A past time does not overtake, and a deferred task is not late."""
    later = datetime.now(timezone(timedelta(hours=9))) + timedelta(hours=1)
    new = sdk.NewTask(QUEUE, 1, start_at=later)
    deferred = [worker.submit(QUEUE, 0, start_at=later), *worker.submit_many([new])]
    deferred += worker.submit_many([new, sdk.NewTask(QUEUE, 2, start_at=later)])
    orbit_scene.run("update orbit.tasks set created_at = now() - interval '1 day'")
    age = "select max(value) from orbit.metrics_v2(true) where metric = 'task_oldest_seconds'"
    assert orbit_scene.value(age) == 0
    past = datetime(2000, 1, 1, tzinfo=UTC)
    worker.submit(QUEUE, "now")
    worker.submit(QUEUE, "past", start_at=past)
    worker.submit_many([sdk.NewTask(QUEUE, "batch"), sdk.NewTask(QUEUE, "past batch", start_at=past)])
    assert [one.input for one in worker.claim(QUEUE, max=16)] == ["now", "past", "batch", "past batch"]
    with sdk.ManagementClient(orbit_server.base_url, orbit_scene.issue(actions=("tasks:inspect",)).token) as client:
        assert {datetime.fromisoformat(client.get_task(one.task_id).available_at) for one in deferred} == {later}
    with pytest.raises(ValueError, match="time zone"):
        worker.submit(QUEUE, 0, start_at=later.replace(tzinfo=None))
    headers = {"Authorization": f"Bearer {orbit_scene.owner.token}", "Idempotency-Key": "k"}
    with httpx.Client(base_url=orbit_server.base_url, headers=headers, trust_env=False) as http:
        for wrong in ("2030-01-01T00:00:00", "2030-02-30T00:00:00Z", "9999-12-31T23:59:59-01:00", 5):
            answer = http.post("/v1/tasks", json={"queue": QUEUE, "input": 1, "start_at": wrong})
            assert [one["pointer"] for one in answer.json()["errors"]] == ["/start_at"]


def test_unused_options_are_not_sent():
    """A released server refuses a member that it does not know, even a null one."""
    calls = [tasks.submit("q", 1), *batches.submissions([sdk.NewTask("q", 1)])]
    calls.append(subscriptions.create_subscription(name="n", queue="q"))
    assert [call.body for call in calls if "start_at" in call.body or "exist_ok" in call.body] == []


@pytest.mark.req("orbit:TSK-21")
def test_a_queue_sets_the_backoff(orbit_server, orbit_database, orbit_scene, capsys):
    """It doubles up to the maximum, for single and batched confirmations."""

    def queues(line):
        return main.run(["queues", *line.split(), "--namespace", "acme", "--dsn", orbit_database.dsn, "--json"])

    assert queues("create --name slow --backoff-seconds 100") != 0
    assert "backoff_seconds must be 1 to backoff_seconds_max" in "".join(capsys.readouterr())
    assert queues("create --name slow --backoff-seconds 100 --backoff-seconds-max 100") == 0
    capsys.readouterr()
    assert queues("update --name slow --backoff-seconds-max 500") == 0
    assert json.loads(capsys.readouterr().out)["backoff_seconds"] == 100
    with sdk.TaskClient(orbit_server.base_url, orbit_scene.issue().token, worker_id="w") as client:
        task, pauses = client.submit("slow", 1, max_attempts=9), []
        for batched in (False, True, False, True):
            (claim,) = client.claim("slow")
            if batched:
                client.confirm_many([sdk.TaskResult(claim, outcome="failed", retryable=True)])
            else:
                client.confirm(claim, outcome="failed", retryable=True)
            pauses.append(orbit_scene.value("select extract(epoch from available_at - updated_at) from orbit.tasks"))
            orbit_scene.run("update orbit.tasks set available_at = now() where task_id = %s", task.task_id)
    assert pauses == [100, 200, 400, 500]


@pytest.mark.req("orbit:SUB-21")
def test_only_an_equal_subscription_can_be_created_again(orbit_server, orbit_scene):
    """Every setting and the owner are compared; `from_sequence=0` still matches after a cleanup."""
    scene, url = orbit_scene, orbit_server.base_url
    scene.add_queue("other")
    scene.results(3)
    with (
        sdk.ManagementClient(url, scene.issue("a").token) as own,
        sdk.ManagementClient(url, scene.owner.token) as other,
    ):

        def create(client=own, **changes):
            return client.create_subscription(**{"name": "s", "queue": QUEUE, "exist_ok": True} | changes)

        made = create()
        assert create() == create(from_sequence=3, max_pending=100, types=made.types[::-1]) == made
        for name, value in [
            *[("queue", "other"), ("types", ["task.failed"]), ("from_sequence", 0), ("from_sequence", 2)],
            *[("max_pending", 5), ("max_attempts", 5)],
        ]:
            with pytest.raises(sdk.Conflict, match=f"differs in {name} "):
                create(**{name: value})
        with pytest.raises(sdk.Conflict, match="another credential"):
            create(other)
        with pytest.raises(sdk.Conflict, match="already in use"):
            create(exist_ok=False)
        scene.run("update orbit.event_stream_locks set retained_from_sequence = 3")
        assert create(name="all", from_sequence=0) == create(name="all", from_sequence=0)
    assert scene.value("select count(*) from orbit.audit_log where action = 'event.subscription.created'") == 2


@pytest.mark.req("orbit:WSS-02")
async def test_plain_http_needs_the_option_at_every_entry_point(orbit_server, orbit_scene, monkeypatch):
    """With it, the token goes straight to the server, whatever proxy the environment names."""
    resolve = socket.getaddrinfo
    monkeypatch.setattr(socket, "getaddrinfo", lambda _host, *rest, **more: resolve("127.0.0.1", *rest, **more))
    url, token = orbit_server.base_url.replace("127.0.0.1", "orbit"), orbit_scene.owner.token
    subscription = orbit_scene.subscribe()
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        for name in ("http_proxy", "https_proxy", "all_proxy"):
            monkeypatch.setenv(name, f"http://127.0.0.1:{closed.getsockname()[1]}")
        entries = [
            *[(one, {}) for one in (sdk.ManagementClient, sdk.AsyncManagementClient, sdk.TaskRunner)],
            *[(one, {"worker_id": "w"}) for one in (sdk.TaskClient, sdk.AsyncTaskClient)],
            *[
                (one, {"subscription_id": subscription, "handler": print})
                for one in (sdk.EventConsumer, sdk.AsyncEventConsumer)
            ],
            *[
                (one.connect, {"subscription_id": subscription, "capacity": 1})
                for one in (sdk.EventConnection, sdk.AsyncEventConnection)
            ],
        ]
        for entry, arguments in entries:
            with pytest.raises(ValueError, match="allow_http=True"):
                await _done(entry, url, token, **arguments)
            with pytest.raises(TypeError, match="allow_http"):
                await _done(entry, url, token, allow_http="false", **arguments)
            made = await _done(entry, url, token, allow_http=True, **arguments)
            await _done(getattr(made, "aclose", None) or getattr(made, "close", int))
        orbit_scene.submit()
        runner = sdk.TaskRunner(url, token, tasks_max=1, allow_http=True)
        runner.task(QUEUE)(lambda _: 1)
        assert await runner.run_async() == 0
    assert orbit_scene.head() == 1


async def _done(function, *arguments, **options):
    result = function(*arguments, **options)
    return await result if inspect.isawaitable(result) else result
