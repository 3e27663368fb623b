"""Progress, timeouts and a queue's effect policy, through the SDK, the command line and the console."""

import asyncio
import json
import re
import threading
from decimal import Decimal

import httpx
import pytest

from orbit.console import create_console
from orbit.sdk import (
    AsyncTaskClient,
    Conflict,
    ManagementClient,
    NewTask,
    NotFound,
    OrbitApiError,
    TaskCancelled,
    TaskClient,
    TaskRunner,
    reporting,
    timeouts,
)
from packages.orbit.tests.kit.customers import new_customer
from packages.orbit.tests.kit.scene import QUEUE
from seapost.console import Access
from tests.kit import commands
from tests.kit.eventually import eventually_async
from tests.kit.html_pages import mounted, read
from tests.kit.tree import ROOT

TIMED_OUT = '{"error":"TaskTimedOut"}'


@pytest.fixture
def access(orbit_server, orbit_scene):
    """The first two arguments of every client."""
    return orbit_server.base_url, orbit_scene.owner.token


@pytest.fixture
def client(access):
    """A producer and worker."""
    with TaskClient(*access) as opened:
        yield opened


def console(database, *, payloads=True):
    """The console, as an operator sees it."""
    return mounted(create_console(database.dsn, access=Access(payloads=payloads), role="orbit_operator"))


@pytest.mark.req("orbit:TSK-27")
async def test_the_owner_and_the_console_read_the_running_attempts_progress(
    access, client, orbit_scene, orbit_database
):
    """It is exact, changes no revision, stays through a plain heartbeat, and ends with its attempt."""
    task_id = client.submit(QUEUE, 1, effect_policy="safe").task_id
    (claim,) = client.claim(QUEUE)
    value = {"page": 2**70, "share": Decimal("0.10"), "note": "<b>"}
    claim.report_progress(value)
    client.heartbeat(claim)
    beat = f"/v1/worker/attempts/{claim.attempt_id}/heartbeat"
    async with httpx.AsyncClient(base_url=access[0], headers={"Authorization": f"Bearer {access[1]}"}) as http:
        assert (await http.post(beat, json={"lease_secret": claim.lease_secret})).status_code == 200
        refusal = await http.post(beat, json={"lease_secret": claim.lease_secret, "progress": "x" * 4095})
        assert (refusal.status_code, refusal.json()["errors"][0]["pointer"]) == (422, "/progress")
        assert '"share":0.10,' in (await http.get(f"/v1/tasks/{task_id}")).text
    with (
        ManagementClient(*access) as owner,
        ManagementClient(access[0], new_customer(orbit_scene, "other").token) as other,
    ):
        assert (owner.get_task(task_id).progress, owner.get_task(task_id).revision) == (value, 2)
        with pytest.raises(NotFound):
            other.get_task(task_id)
        assert '"note":"<b>"' in await read(console(orbit_database), "/task", id=task_id)
        assert "note" not in await read(console(orbit_database, payloads=False), "/task", id=task_id)
        client.confirm(claim, outcome="failed", effect="unknown", result={"error": "WorkerStopped"})
        assert owner.get_task(task_id).progress is None
        assert client.claim(QUEUE)
        assert owner.get_task(task_id).progress is None


@pytest.mark.req("orbit:TSK-27", "orbit:SDK-01")
async def test_a_runner_sends_new_progress_early_and_drops_what_is_invalid(access, client, caplog):
    """The second value comes long before the lease's next renewal, and outlasts the invalid ones."""
    task_id, runner, loop = client.submit(QUEUE, 1).task_id, TaskRunner(*access, tasks_max=1), []
    loop.append(loop)

    @runner.task(QUEUE)
    async def work(task):
        with ManagementClient(*access) as owner:
            for page in (1, 2):
                for value in (page, float("nan"), "x" * 5000, object(), loop):
                    task.report_progress(value)
                await eventually_async(lambda page=page: owner.get_task(task_id).progress == page, deadline_seconds=15)
        return "done"

    await runner.run_async()
    with ManagementClient(*access) as owner:
        assert owner.get_task(task_id).result == "done"
    assert caplog.text.count("progress of task") == 1


@pytest.mark.scenario
async def test_the_manuals_transcription_service_works(access, orbit_scene, orbit_database, tmp_path):
    """A customer's only job starts beside another's backlog, and shows its progress."""
    section = (ROOT / "docs/orbit/workers.md").read_text(encoding="utf-8").partition("## Long tasks")[2]
    command, program = re.findall(r"```\w+\n(.*?)```", section.replace("transcripts", QUEUE), re.DOTALL)[:2]
    arguments = command.replace("shop", orbit_scene.namespace).split()[1:]
    assert commands.orbit(*arguments, "--dsn", orbit_database.dsn, folder=tmp_path).code == 0
    release = threading.Event()
    service = {"worker_token": access[1], "recognize": lambda part: part if part == "a" or release.wait(60) else ""}
    exec(program.replace("https://orbit.example", access[0]), service)  # noqa: S102 - the manual's code
    big, small = (new_customer(orbit_scene, name).token for name in ("big", "small"))
    task_id = [service["submit"](token, ["a", "b"]) for token in (big, big, big, small)][-1]
    running = asyncio.create_task(service["runner"].run_async())
    await eventually_async(lambda: service["progress"](small, task_id) == {"done": 1, "of": 2})
    service["runner"].stop()
    release.set()
    assert await running == 0
    with ManagementClient(access[0], small) as owner:
        assert owner.get_task(task_id).result == {"text": "a b"}


@pytest.mark.req("orbit:TSK-27")
async def test_progress_that_a_proxy_refuses_costs_no_lease(access, client, orbit_scene, monkeypatch):
    """Every second heartbeat goes without it."""
    monkeypatch.setattr(reporting, "HEARTBEAT_SECONDS_MIN", 0.02)
    send, runner = AsyncTaskClient.send, TaskRunner(*access, tasks_max=1)

    async def filtered(self, call):
        if "progress" in (call.body or ""):
            raise OrbitApiError(403, "HTTP_403", "")
        return await send(self, call)

    monkeypatch.setattr(AsyncTaskClient, "send", filtered)

    @runner.task(QUEUE)
    async def work(task):
        task.report_progress("drop table")
        renewed = "select 1 from orbit.task_attempts where lease_expires_at > started_at + interval '60 s'"
        await eventually_async(lambda: orbit_scene.rows(renewed))

    client.submit(QUEUE, 1)
    await runner.run_async()
    assert orbit_scene.value("select state from orbit.tasks") == "succeeded"


@pytest.mark.req("orbit:TSK-24", "orbit:SDK-01")
async def test_stops_leave_a_task_its_attempts(access, client, orbit_database):
    """A runner gives back an unstarted task even in what was its last attempt, and the console counts what counts."""
    task_id = client.submit(QUEUE, 1, effect_policy="safe", max_attempts=2).task_id
    runner = TaskRunner(*access)

    @runner.task(QUEUE)
    async def work(_task):
        runner.stop(grace=0)
        await asyncio.Event().wait()

    assert await runner.run_async() == 1
    (claim,) = client.claim(QUEUE)
    async with AsyncTaskClient(*access) as worker:
        assert await reporting.Reporter(worker, None).can_release(claim)
    client.confirm(claim, outcome="failed", retryable=True, result={"error": "WorkerStopped"})
    client.confirm(*client.claim(QUEUE), outcome="succeeded")
    assert "1 of 2 used, and 2 interrupted" in await read(console(orbit_database), "/task", id=task_id)
    assert "1 / 2" in await read(console(orbit_database), "/tasks", state="succeeded")


@pytest.mark.req("orbit:SDK-01")
async def test_a_timeout_fails_the_attempt_whatever_the_function_does(access, client, orbit_scene, monkeypatch):
    """Only `TaskCancelled` shows that nothing is half done. A hung thread holds up neither a result nor the stop."""
    monkeypatch.setattr(timeouts, "CANCEL_SECONDS", 2)
    orbit_scene.add_queue("calls")
    release, runner = threading.Event(), TaskRunner(*access, tasks_max=7)

    @runner.task("calls", timeout_seconds=0.5)
    async def call(task):
        try:
            await asyncio.Event().wait()
        except asyncio.CancelledError:
            if task.input != "suppresses":
                raise
        return "half"

    @runner.task(QUEUE, timeout_seconds=0.5)
    def render(task):
        while task.input != "quick" and (task.input == "hung" or not task.cancelled) and not release.wait(0.02):
            pass
        if task.input == "clean":
            raise TaskCancelled
        return "pages"

    client.submit_many([NewTask("calls", "safe", effect_policy="safe", max_attempts=1)])
    client.submit_many([NewTask("calls", kind) for kind in ("waits", "suppresses")])
    client.submit_many([NewTask(QUEUE, kind) for kind in ("quick", "hung", "half", "clean")])
    try:
        assert await runner.run_async() == 0
    finally:
        release.set()
    rows = orbit_scene.rows("select input_json::json, state, effect_uncertain, result_json from orbit.tasks")
    assert {kind: tuple(rest) for kind, *rest in rows} == {
        **dict.fromkeys(("waits", "suppresses", "hung", "half"), ("needs_review", True, TIMED_OUT)),
        "safe": ("failed", True, TIMED_OUT),
        "clean": ("queued", False, None),
        "quick": ("succeeded", False, '"pages"'),
    }


@pytest.mark.req("orbit:SDK-01")
async def test_an_overdue_thread_holds_no_slot(access, client, orbit_scene, monkeypatch):
    """Two tasks meet beside one. At two overdue threads, the runner finishes its other task, and raises."""
    monkeypatch.setattr(timeouts, "CANCEL_SECONDS", 0)
    monkeypatch.setattr(timeouts, "GRACE_SECONDS", 0)
    orbit_scene.add_queue("good")
    release, finish, together = threading.Event(), asyncio.Event(), asyncio.Barrier(2)
    runner = TaskRunner(*access, concurrency=2, poll_seconds=0.02)
    runner.task(QUEUE, timeout_seconds=0.1)(lambda _: release.wait(60))

    @runner.task("good")
    async def good(task):
        await (together.wait() if task.input == "meets" else finish.wait())

    async def reach(state, count):
        query = "select count(*) from orbit.tasks where state = %s"
        await eventually_async(lambda: orbit_scene.value(query, state) == count)

    hung = [client.submit(QUEUE, 1).task_id]
    running = asyncio.create_task(runner.run_async())
    try:
        await reach("needs_review", 1)
        client.submit_many([NewTask("good", "meets"), NewTask("good", "meets"), NewTask("good", "waits")])
        await reach("succeeded", 2)
        await reach("running", 1)
        hung.append(client.submit(QUEUE, 2).task_id)
        await reach("needs_review", 2)
        client.submit("good", "for the next worker")
        await asyncio.sleep(0.2)  # ten polls
        assert not running.done()
        finish.set()
        with pytest.raises(RuntimeError, match=rf"timed out .*{hung[0]} \(queue {QUEUE}.*{hung[1]}"):
            await running
    finally:
        release.set()
    await reach("succeeded", 3)
    await reach("queued", 1)


@pytest.mark.req("orbit:SDK-01")
async def test_a_runner_goes_on_if_its_overdue_threads_return_soon(access, client, orbit_scene, monkeypatch, caplog):
    """It starts nothing meanwhile, so a function that is only slow does not end a worker with one slot."""
    monkeypatch.setattr(timeouts, "CANCEL_SECONDS", 0)
    release, runner = threading.Event(), TaskRunner(*access, concurrency=1, poll_seconds=0.02, tasks_max=2)
    runner.task(QUEUE, timeout_seconds=0.1)(lambda _: release.wait(60))
    client.submit_many(NewTask(QUEUE, number) for number in range(2))
    running, states = asyncio.create_task(runner.run_async()), "select state from orbit.tasks order by created_at"
    await eventually_async(lambda: orbit_scene.rows(states)[0] == ("needs_review",))
    await asyncio.sleep(0.2)  # ten polls
    assert orbit_scene.rows(states)[1] == ("queued",)
    assert caplog.text.count("claiming no more tasks") == 1
    release.set()
    assert await running == 0


@pytest.mark.parametrize("seconds", [0, -1, float("nan"), "60"])
def test_a_timeout_is_a_positive_number(seconds):
    """Anything else is refused where the function is registered."""
    with pytest.raises(ValueError, match="timeout_seconds must be"):
        TaskRunner("http://127.0.0.1", "token").task(QUEUE, timeout_seconds=seconds)


@pytest.mark.req("orbit:TSK-04", "orbit:TSK-26", "orbit:OPS-08")
def test_a_queues_policy_is_for_new_tasks_that_name_none(client, orbit_scene, orbit_database, tmp_path):
    """A change of another setting keeps it, and keeps the turns."""

    def update(*options):
        queue = ("--namespace", orbit_scene.namespace, "--name", QUEUE, "--dsn", orbit_database.dsn, "--json")
        done = commands.orbit("queues", "update", *queue, *options, folder=tmp_path)
        return tuple(json.loads(done.stdout)[name] for name in ("effect_policy", "take_turns"))

    assert client.submit(QUEUE, "earlier").effect_policy == "unsafe"
    assert update("--effect-policy", "safe", "--take-turns") == update("--lease-seconds", "30") == ("safe", True)
    client.submit(QUEUE, "alone")
    client.submit(QUEUE, "named", effect_policy="unsafe")
    client.submit_many([NewTask(QUEUE, "batch"), NewTask(QUEUE, "named", effect_policy="unsafe")])
    safe = orbit_scene.rows("select input_json::json from orbit.tasks where effect_policy = 'safe' order by created_at")
    assert (safe, orbit_scene.value("select count(*) from orbit.task_turns")) == ([("alone",), ("batch",)], 5)
    assert update("--oldest-first") == ("safe", False)


@pytest.mark.req("orbit:IDM-10")
@pytest.mark.parametrize(("first", "second"), [("unsafe", None), (None, "unsafe")])
def test_a_submission_that_names_unsafe_repeats_one_that_names_no_policy(client, first, second):
    """The SDK of 0.13.0 always named one. `safe`, or another input, is still a conflict."""
    task_id = client.submit(QUEUE, 1, effect_policy=first, idempotency_key="order").task_id
    assert client.submit(QUEUE, 1, effect_policy=second, idempotency_key="order").task_id == task_id
    with pytest.raises(Conflict):
        client.submit(QUEUE, 1, effect_policy="safe", idempotency_key="order")
    repeats = [
        NewTask(QUEUE, value, effect_policy=policy, idempotency_key="order")
        for value, policy in ((2, second), (1, second), (1, "safe"))
    ]
    new, other_input, repeated, safe = client.submit_many([NewTask(QUEUE, 3), *repeats])
    assert (new.state, repeated.task_id) == ("queued", task_id)
    assert other_input.code == safe.code == "IDEMPOTENCY_CONFLICT"
