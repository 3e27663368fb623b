"""Reruns of tasks and retries of deliveries, through the SDK, the CLI and the console."""

import asyncio
import json
import re

import psycopg
import pytest
from psycopg.conninfo import make_conninfo

from orbit import sdk
from orbit.cli import main
from orbit.cli.commands import tasks as task_commands
from orbit.console import create_console
from packages.orbit.tests.kit.invariants import assert_invariants
from packages.orbit.tests.kit.server import serving
from seapost.console import Access
from tests.kit.html_pages import mounted, read

pytestmark = pytest.mark.req("orbit:TSK-22", "orbit:OPS-08")


@pytest.fixture
def cli(orbit_database, capsys):
    """Run a command as `orbit_operator`."""
    dsn = make_conninfo(orbit_database.dsn, options="-c role=orbit_operator")

    def run(line, code=0):
        capsys.readouterr()
        assert main.run([*line.split(), "--dsn", dsn, "--json"]) == code
        return json.loads(capsys.readouterr().out)

    return run


@pytest.fixture
def console(orbit_database):
    """A console with both permissions."""
    access = Access(actor="ana", actions=True, payloads=True)
    return mounted(create_console(orbit_database.dsn, access=access, role="orbit_operator"))


async def _post(console, path, **form):
    return await console.post(path, data={"csrf": console.cookies["seapost_csrf"], "reason": "fixed", **form})


def _park(scene, count):
    return [scene.result('{"error":"<b>"}', outcome="failed", effect="unknown")["task_id"] for _ in range(count)]


def _states(scene):
    return [state for (state,) in scene.rows("select state from orbit.tasks order by created_at")]


def test_a_rerun_adds_a_result_after_the_published_ones(orbit_server, orbit_scene):
    """Repeats are replayed, a bulk rerun reports each task, and the quota and the action apply."""
    scene, url = orbit_scene, orbit_server.base_url
    subscription, (first, second, third) = scene.subscribe(), _park(scene, 3)
    reader = scene.issue("reader", actions=("tasks:read", "tasks:create"))
    with sdk.ManagementClient(url, scene.owner.token) as client, sdk.ManagementClient(url, reader.token) as weak:
        parked = list(client.iter_tasks(states=["needs_review"]))
        with pytest.raises(sdk.Forbidden):
            weak.rerun_tasks(parked, reason="fixed")
        queued = client.rerun_task(first, expected_revision=3, reason="fixed", idempotency_key="revision-3")
        assert (queued.state, queued.revision, queued.result) == ("queued", 4, None)
        scene.confirm(scene.claim()[0], "7")
        scene.run("select orbit.quota_set_v1(null, 'shop', 1)")
        replayed, done, refused = client.rerun_tasks(parked, reason="fixed")
    assert (replayed, done.task_id, refused.code) == (queued, second, "APPLICATION_QUOTA_EXCEEDED")
    assert _states(scene) == ["succeeded", "queued", "needs_review"]
    with sdk.EventConnection.connect(url, scene.owner.token, subscription, capacity=8) as connection:
        seen = [(one.snapshot["task_id"], one.snapshot["revision"], one.result_text) for one in connection.pull(8)]
    assert seen == [*((task, 3, '{"error":"<b>"}') for task in (first, second, third)), (first, 6, "7")]
    audited = "select resource_id, credential_id, detail_json::json ->> 'reason' from orbit.audit_log"
    assert scene.rows(audited + " where action = 'task.rerun' order by created_at") == [
        (task, scene.owner.credential_id, "fixed") for task in (first, second)
    ]
    assert_invariants(scene.connection)


def test_the_command_reruns_ids_or_a_selection(cli, orbit_scene, monkeypatch):
    """A refused task fails the command without stopping the others. A task runs even after its hundredth attempt."""
    monkeypatch.setattr(task_commands, "BATCH", 2)
    scene = orbit_scene
    first, *others = _park(scene, 4)
    scene.result(outcome="failed")
    scene.run("update orbit.tasks set attempt_count = 100, max_attempts = 100 where task_id = %s", first)
    for wrong in ("", "--namespace acme", f"{first} --queue orders", "--namespace acme --state running"):
        cli(f"tasks rerun {wrong} --reason fixed", 2)
    assert cli(f"tasks rerun {first} --revision 1 --reason fixed", 1)["refused"][0]["code"] == "REVISION_CONFLICT"
    said = cli(f"tasks rerun task_unknown {first} --reason fixed", 1)
    assert [one["task_id"] for one in said["refused"] + said["items"]] == ["task_unknown", first]
    said = cli("tasks rerun --namespace acme --state needs_review --queue orders --reason fixed")
    assert [one["task_id"] for one in said["items"]] == others
    scene.confirm(scene.claim()[0], "1")
    assert _states(scene) == ["succeeded", "queued", "queued", "queued", "failed"]


@pytest.mark.parametrize("way", ["command", "console", "batch"])
async def test_a_selection_leaves_out_cancelled_tasks(orbit_database, orbit_scene, cli, console, way):
    """Also one that its worker's late report has made `failed`. A rerun by its ID makes it an ordinary task again."""
    scene = orbit_scene
    tasks = [scene.submit() for _ in range(4)]
    _, late, wanted, plain = scene.claim(count=4)
    for task in tasks[:3]:
        scene.run("select orbit.admin_cancel_task_v1(%s, null, 'r')", task)
    with serving(orbit_database.dsn) as server, sdk.ManagementClient(server.base_url, scene.owner.token) as client:
        client.rerun_task(wanted.task_id, expected_revision=3, reason="wanted after all")
        for attempt in (late, plain, *scene.claim()):
            scene.confirm(attempt, outcome="failed")
        listed = list(client.iter_tasks())
        if way == "command":
            line = "tasks rerun --namespace acme --state needs_review --state failed --reason r"
            assert (await asyncio.to_thread(cli, line))["cancelled"] == tasks[:2]
        elif way == "console":
            await read(console, "/tasks")
            page = [f"{one.task_id}/{one.revision}" for one in listed]
            assert "Left out 2 cancelled" in (await _post(console, "/tasks/rerun", task=page)).text
        else:
            assert [one.code for one in client.rerun_tasks(listed, reason="r")[:2]] == ["TASK_STATE_CONFLICT"] * 2
    assert _states(scene) == ["needs_review", "failed", "queued", "queued"]


@pytest.mark.parametrize("way", ["command", "console", "batch"])
async def test_a_selection_leaves_out_resolved_tasks(orbit_database, orbit_scene, cli, console, way):
    """Also after retention has deleted the audit rows. A worker's late failure is no resolution."""
    scene = orbit_scene
    (resolved,) = _park(scene, 1)
    await asyncio.to_thread(cli, f"tasks resolve {resolved} --outcome failed --reason refunded")
    scene.submit()
    (late,) = scene.claim()
    scene.age_attempt(late.attempt_id)
    scene.run("select orbit.attempt_recover_v1(%s)", late.attempt_id)
    scene.confirm(late, outcome="failed")
    with scene._unguarded():
        scene.run("delete from orbit.audit_log")
    with serving(orbit_database.dsn) as server, sdk.ManagementClient(server.base_url, scene.owner.token) as client:
        listed = list(client.iter_tasks())
        if way == "command":
            said = await asyncio.to_thread(cli, "tasks rerun --namespace acme --state failed --reason r")
            assert (said["resolved"], said["cancelled"]) == ([resolved], [])
        elif way == "console":
            page = await read(console, "/tasks", state="failed")
            assert (page.count("handler failed"), page.count("resolved")) == (1, 1)
            assert "Left out 1 resolved" in await read(console, "/tasks/preview", state="failed")
            ticked = [f"{one.task_id}/{one.revision}" for one in listed]
            assert "Left out 1 resolved" in (await _post(console, "/tasks/rerun", task=ticked)).text
        else:
            assert "was resolved" in client.rerun_tasks(listed, reason="r")[0].detail
    assert _states(scene) == ["failed", "queued"]


async def test_the_timeline_keeps_who_resolved_a_task_and_why(console, orbit_scene, orbit_server, cli):
    """Through reruns by its ID, for a user of the command, of the console and of the API."""
    scene = orbit_scene
    (task,) = _park(scene, 1)

    async def fail_again():
        await asyncio.to_thread(cli, f"tasks rerun {task} --reason again")
        return scene.confirm(*scene.claim(), outcome="failed", effect="unknown")["task_revision"]

    await asyncio.to_thread(cli, f"tasks resolve {task} --outcome failed --reason refunded")
    assert "resolved as failed" in await read(console, "/task", id=task)
    await _post(console, "/task/resolve", id=task, revision=await fail_again(), outcome="failed", reason="declined")
    with sdk.ManagementClient(orbit_server.base_url, scene.owner.token) as client:
        client.resolve_task(task, expected_revision=await fail_again(), outcome="failed", reason="disputed")
    await fail_again()
    user = scene.value("select session_user::text")
    steps = [f"user {user} refunded", "Attempt 2", "ana (console): declined", "credential owner disputed", "Attempt 4"]
    page = await read(console, "/task", id=task)
    assert re.search(".*".join(map(re.escape, steps)), page), page
    assert page.count("Resolved as failed") == 3


@pytest.mark.req("orbit:TSK-13")
def test_cancelling_a_lost_task_in_review_publishes_nothing_more(orbit_scene, orbit_server, cli, tmp_path):
    """Each answer says what ends the task. A selection that was made before the cancellation does not rerun it."""
    scene, task = orbit_scene, orbit_scene.submit()
    (lost,) = scene.claim()
    scene.age_attempt(lost.attempt_id)
    scene.run("select orbit.attempt_recover_v1(%s)", lost.attempt_id)
    with sdk.ManagementClient(orbit_server.base_url, scene.owner.token) as client:
        (listed,) = client.iter_tasks()
        first, again = client.cancel_task(task), client.cancel_task(task)
        assert (first, first.state, first.revision) == (again, "needs_review", listed.revision)
        assert "only resolve ends it" in first.note == cli(f"tasks cancel {task} --reason r")["note"]
        assert client.get_task(task).review_cause == "cancelled"
        assert client.rerun_tasks([listed], reason="r")[0].code == "TASK_STATE_CONFLICT"
        with pytest.raises(psycopg.Error, match="was cancelled"):
            scene.run("select orbit.admin_rerun_task_v2(%s, %s, 'r', true)", task, listed.revision)
        assert client.resolve_task(task, expected_revision=first.revision, outcome="cancelled", reason="r").note is None
    assert [one.event_type for one in scene.lease(scene.subscribe()).leases] == ["task.needs_review", "task.cancelled"]
    cli(f"events export {tmp_path}/facts.jsonl")
    assert main.run(["events", "verify", f"{tmp_path}/facts.jsonl"]) == 0


def test_the_refusal_of_the_state_cancelled_names_the_remedy(cli, orbit_server, orbit_scene):
    """By its ID and in a batch."""
    task = orbit_scene.submit()
    cli(f"tasks cancel {task} --reason r")
    (alone,) = cli(f"tasks rerun {task} --reason r", 1)["refused"]
    with sdk.ManagementClient(orbit_server.base_url, orbit_scene.owner.token) as client:
        (in_batch,) = client.rerun_tasks(list(client.iter_tasks()), reason="r")
    assert (alone["code"], alone["detail"]) == ("TASK_STATE_CONFLICT", in_batch.detail)
    assert "submit it again under a new idempotency key" in in_batch.detail


async def test_the_console_explains_and_reruns(console, orbit_scene):
    """Only the ticked tasks are rerun, and one that changed after the page was loaded is reported."""
    scene = orbit_scene
    tasks = _park(scene, 3)
    assert 'handler failed {"error":"<b>"}' in await read(console, "/tasks")
    assert "The handler failed" in await read(console, "/task", id=tasks[0])
    assert "but changed since" in (await _post(console, "/task/rerun", id=tasks[0], revision=2)).text
    assert (await _post(console, "/task/rerun", id=tasks[0], revision=3)).status_code == 200
    assert "UTC ana (console): fixed" in await read(console, "/task", id=tasks[0])
    page = [f"{task}/3" for task in tasks]
    assert (await _post(console, "/tasks/rerun")).status_code == 400
    assert "Queued 1 of 1" in (await _post(console, "/tasks/rerun", task=page[1])).text
    assert _states(scene) == ["queued", "queued", "needs_review"]
    assert "Queued 1 of 3 tasks. 2 already queued." in (await _post(console, "/tasks/rerun", task=page)).text
    assert "The task was already queued." in (await _post(console, "/task/rerun", id=tasks[0], revision=3)).text
    assert _states(scene) == ["queued"] * 3


@pytest.mark.req("orbit:RTY-07")
async def test_an_operator_retries_exhausted_deliveries(console, orbit_database, orbit_scene):
    """One or all, in the console; the command is tested below."""
    subscription, (first, *_) = _exhaust(orbit_scene)
    assert "Retry deliveries" in await read(console, f"/subscriptions/{subscription}")
    auditor = mounted(create_console(orbit_database.dsn, access=Access(), role="orbit_auditor"))
    assert "Retry deliveries" not in await read(auditor, f"/subscriptions/{subscription}")
    assert (await _post(console, "/subscription/retry", id=subscription, attempts=101)).status_code == 400
    one, every = [
        re.findall(r'"previewed" value="(.*?)"', (await console.get("/subscription/preview", params=query)).text)
        for query in ({"id": subscription, "delivery": first}, {"id": subscription})
    ]
    await _post(console, "/subscription/retry", id=subscription, previewed=one, attempts=1)
    done = await _post(console, "/subscription/retry", id=subscription, previewed=every, attempts=3)
    assert "Queued 2 of 3 deliveries. 1 already retried." in done.text
    stored = orbit_scene.rows("select state, attempt_budget from orbit.event_deliveries order by event_sequence")
    assert stored == [("PENDING", 2), ("PENDING", 4), ("PENDING", 4)]


@pytest.mark.req("orbit:RTY-07")
def test_the_command_retries_exhausted_deliveries(cli, orbit_scene):
    """Each retry is audited, and a closed subscription is refused."""
    subscription, (first, *others) = _exhaust(orbit_scene)
    retry = f"subscriptions retry {subscription} --reason fixed"
    assert [one["attempt_budget"] for one in cli(f"{retry} --delivery {first} --add 2")["items"]] == [3]
    cli(f"{retry} --delivery {first}", 1)
    assert [one["delivery_id"] for one in cli(retry)["items"]] == others
    assert len(orbit_scene.lease(subscription).leases) == 3
    assert orbit_scene.value("select count(*) from orbit.audit_log where action = 'event.delivery.retried'") == 3
    cli(f"subscriptions close {subscription} --reason done --discard")
    cli(retry, 1)


def _exhaust(scene):
    subscription = scene.subscribe(max_attempts=1)
    scene.results(3)
    deliveries = [one.delivery_id for one in scene.lease(subscription).leases]
    for delivery in deliveries:
        scene.age_lease(delivery)
    scene.lease(subscription)
    return subscription, deliveries
