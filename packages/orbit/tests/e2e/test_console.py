"""Orbit's console over HTTP, mounted under a path, with the least role that each page needs."""

import json
import re
import secrets
import subprocess

import httpx
import pytest
from psycopg.conninfo import make_conninfo

from orbit.console import create_console, pages, tasks
from orbit.store import database as connections
from orbit.store import inspection
from packages.orbit.tests.kit.database import new_orbit_database
from packages.orbit.tests.kit.scene import opened_scene
from seapost.console import Access
from tests.kit.commands import ORBIT, environment
from tests.kit.html_pages import all_rows, mounted, read

pytestmark = pytest.mark.req("orbit:OPS-06", "orbit:OPS-08")
MARKUP = "<b>bold</b>"


@pytest.fixture(scope="module")
def shared(database_server):
    """One database; each test has its own namespace."""
    database = new_orbit_database(database_server)
    yield database
    database_server.drop(database)


@pytest.fixture
def scene(shared):
    """A new namespace."""
    with opened_scene(shared, namespace=f"n{secrets.token_hex(4)}") as opened:
        yield opened


def _client(database, **permissions):
    role = "orbit_operator" if permissions else "orbit_auditor"
    return mounted(create_console(database.dsn, access=Access(actor="ana", **permissions), role=role))


async def test_a_subscription_names_each_cause(shared, scene):
    """A cause that must be removed first replaces the earlier one."""
    client, subscription = _client(shared), scene.subscribe(max_attempts=1)
    path = f"/subscriptions/{subscription}"
    assert "Every result is acknowledged" in await read(client, path)
    scene.results(2)
    assert "Start the consumer. Lag 2 " in await read(client, path)
    good, bad = scene.lease(subscription).leases
    scene.acknowledge(subscription, good)
    scene.age_lease(bad.delivery_id)
    scene.lease(subscription)
    assert "1 delivery has no attempts left" in await read(client, "/")
    assert [row[3] for row in await all_rows(client, path)] == [bad.delivery_id]
    pause = "select orbit.subscription_pause_v1(%s, %s, 1, %s, 'pause', repeat('a', 64))"
    scene.run(pause, scene.owner.sha256, subscription, MARKUP)
    assert f"Reason for the pause: {MARKUP}" in await read(_client(shared, payloads=True), path)
    assert "Reason for the pause: Hidden" in await read(client, path)
    scene.run("select orbit.admin_set_enabled_v1(%s, 'shop', false)", scene.namespace)
    assert "Its application is disabled" in await read(client, path)
    scene.run("select orbit.credential_revoke_v1(%s)", scene.owner.credential_id)
    assert "Its credential was revoked" in await read(client, path)
    scene.run("select orbit.admin_close_subscription_v1(%s, 'done', true)", subscription)
    assert "was closed" in await read(client, path, 404)


async def test_a_queue_names_each_cause(shared, scene, monkeypatch):
    """A count that stopped at its limit is marked."""
    monkeypatch.setattr(inspection, "COUNT_MAX", 3)
    monkeypatch.setitem(pages._SHARED, "count_max", 3)
    client, path = _client(shared), f"/queues/{scene.add_queue('mail', max_running=1)}"
    for _ in range(4):
        scene.age_task(scene.submit(queue="mail"), seconds=61)
    assert "a worker serves this queue. Queued 3+" in await read(client, path)
    scene.claim(queue="mail")
    assert "concurrency limit" in await read(client, path)
    scene.run(
        "select orbit.admin_update_queue_v3(%s, 'mail', false, null, null, null, null, null, null)", scene.namespace
    )
    assert "orbit queues enable" in await read(client, path)


async def test_pages_list_every_row_once(shared, scene, monkeypatch):
    """Tasks with equal creation times are neither skipped nor repeated."""
    monkeypatch.setattr(tasks, "PAGE_SIZE", 2)
    monkeypatch.setattr(pages, "PAGE_SIZE", 2)
    monkeypatch.setattr(pages, "SUBSCRIPTIONS_CHECKED_MAX", 2)
    client = _client(shared)
    review = sorted(scene.result(outcome="failed", effect="unknown")["task_id"] for _ in range(3))
    done = sorted((one["task_id"] for one in scene.results(3)), reverse=True)
    scene.run("update orbit.tasks set created_at = now() where queue_id = %s", scene.queue_id)
    for name in "abc":
        scene.add_queue(name)
        subscription = scene.subscribe(name)
    scene.lease(subscription)
    for path, expected in {"/queues": [*"abc", "orders"], "/subscriptions": [*"abc"], "/tasks": review}.items():
        assert [row[0].split()[0] for row in await all_rows(client, path) if scene.namespace in str(row)] == expected
    assert [row[0] for row in await all_rows(client, f"/subscriptions/{subscription}")] == [*"123456"]
    assert [row[0] for row in await all_rows(client, f"/queues/{scene.queue_id}", state="succeeded")] == done
    assert "Only the first 2 subscriptions were checked" in await read(client, "/")


async def test_failures_are_counted_filtered_and_kept_for_each_attempt(shared, scene):
    """A rerun clears the task's result, but not the causes of its attempts. They need the payloads permission."""
    task = scene.result('{"error":"KeyError"}', outcome="failed")["task_id"]
    scene.run("select orbit.admin_rerun_task_v2(%s, null, 'r', false)", task)
    scene.confirm(scene.claim()[0], '"no tax rate"', outcome="failed")
    client = _client(shared)
    [row] = [row for row in await all_rows(client, "/queues") if scene.namespace in row[0]]
    assert row[-1] == "1"
    assert int(re.search(r"Failed (\d+) Stalled", await read(client, "/"))[1]) >= 1
    for path in ("/tasks", f"/queues/{scene.queue_id}"):
        assert task in await read(client, path, state="failed", application="shop")
        assert "No tasks of this application" in await read(client, path, state="cancelled", application="shop")
        assert "No application is named “shpo”" in await read(client, path, state="failed", application="shpo")
    scene.run("select orbit.admin_rerun_task_v2(%s, null, 'r', false)", task)
    page = await read(_client(shared, payloads=True), "/task", id=task)
    assert re.search('Attempt 1 failed.*KeyError Rerun.*Attempt 2 failed.*"no tax rate" Rerun', page)
    assert "KeyError" not in await read(client, "/task", id=task)


@pytest.mark.parametrize(
    ("result", "effect", "cause"),
    [
        ('{"error":"TaskTimedOut"}', "unknown", "It ran longer than its timeout."),
        ('{"error":"Declined","message":"no funds"}', "unknown", "Declined: no funds The handler failed"),
        ('{"error":"Declined"}', "none", "Declined The handler failed"),
    ],
)
async def test_a_failure_without_an_exception_points_to_no_traceback(shared, scene, result, effect, cause):
    """A user who may not see the result is told of one only if the effect is unknown, as an exception's is."""
    task = scene.result(result, outcome="failed", effect=effect)["task_id"]
    page = await read(_client(shared, payloads=True), "/task", id=task)
    assert (cause in page, "traceback" in page) == (True, False)
    hidden = await read(_client(shared), "/task", id=task)
    assert ("Declined" in hidden, "If it raised an unexpected exception" in hidden) == (False, effect == "unknown")


async def test_payloads_need_their_permission(shared, scene):
    """With it, they keep their exact text."""
    task = scene.submit(json.dumps(MARKUP))
    scene.confirm(scene.claim()[0], "1.10000000000000000000010")
    assert f'Input "{MARKUP}" Result 1.10000000000000000000010' in await read(
        _client(shared, payloads=True), "/task", id=task
    )
    for client in (_client(shared), _client(shared, actions=True)):
        assert "Input Hidden Result Hidden" in await read(client, "/task", id=task)


@pytest.mark.parametrize(("action", "state"), [("resolve", "succeeded"), ("cancel", "cancelled")])
async def test_actions_are_guarded_and_audited(shared, scene, action, state):
    """Only a permitted, complete form for the current revision changes the task."""
    task = scene.result(outcome="failed", effect="unknown")["task_id"] if action == "resolve" else scene.submit()
    stored = "select revision, state, reason from orbit.tasks where task_id = %s"
    before = scene.row(stored, task)
    reader, operator = _client(shared, payloads=True), _client(shared, actions=True)
    assert f"{action.title()} task" not in await read(reader, "/task", id=task)
    assert f"{action.title()} task" in await read(operator, "/task", id=task)

    async def post(client, **changes):
        form = {"id": task, "revision": before[0], "outcome": state, "reason": MARKUP, "result": " [1.10] "}
        form |= {"csrf": client.cookies["seapost_csrf"], **changes}
        return (await client.post(f"/task/{action}", data=form)).status_code

    assert await post(reader) == await post(operator, csrf="") == 403
    assert await post(operator, reason=" ") == await post(operator, revision="x") == 400
    assert await post(operator, revision=99) == 200
    if action == "resolve":
        assert await post(operator, result="") == await post(operator, result='1, "x": 2') == 400
    assert scene.row(stored, task) == before
    assert await post(operator) == 200
    assert scene.row(stored, task)[1:] == (state, f"ana (console): {MARKUP}")
    assert "ana (console)" in str(scene.rows("select detail_json from orbit.audit_log where resource_id = %s", task))
    assert MARKUP in await read(reader, "/task", id=task)
    assert f"Result {'[1.10]' if action == 'resolve' else 'null'}" in await read(reader, "/task", id=task)


async def test_errors_say_what_to_do(shared, orbit_empty_database, monkeypatch):
    """Bad input, a missing schema, a wrong role and a missing database each get their own page."""
    client = _client(shared)
    assert "state: must be one of" in await read(client, "/tasks", 400, state="done")
    assert "cursor:" in await read(client, "/tasks", 400, cursor="yesterday")
    assert "Task not found" in await read(client, "/task", 404, id="nothing")
    assert "Queue not found" in await read(client, "/queues/nothing", 404)
    assert "orbit migrate up" in await read(_client(orbit_empty_database), "/", 503)
    assert "orbit_auditor" in await read(
        mounted(create_console(shared.dsn, access=Access(), role="orbit_server")), "/", 403
    )
    monkeypatch.setattr(connections, "CONNECTION_SECONDS", 0.1)
    missing = create_console(make_conninfo(shared.dsn, dbname="missing"), access=Access())
    assert "The database " in await read(mounted(missing), "/", 503)


@pytest.mark.scenario
def test_the_command_prints_a_login_link(orbit_database):
    """A new database shows how to begin, and SIGTERM ends the command cleanly."""
    command = [ORBIT, "console", "--port", "0", "--dsn", orbit_database.dsn, "--json"]
    with subprocess.Popen(command, env=environment(), stdout=subprocess.PIPE) as process:
        try:
            link = httpx.URL(json.loads(process.stdout.readline())["url"])
            with httpx.Client(follow_redirects=True, timeout=60, trust_env=False) as client:
                assert client.get(link.join("/")).status_code == 401
                assert "orbit bootstrap" in client.get(link).text
        finally:
            process.terminate()
    assert process.returncode == 0
