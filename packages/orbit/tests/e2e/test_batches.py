"""Batch submission and confirmation: an outcome per item, and the same rows as single requests."""

import itertools
import re
from concurrent.futures import ThreadPoolExecutor

import pytest

from orbit.sdk import NewTask, OrbitApiError, RawJson, TaskClient, TaskResult
from packages.orbit.tests.kit.callers import code_of
from packages.orbit.tests.kit.invariants import assert_invariants
from packages.orbit.tests.kit.scene import QUEUE, Scene
from packages.orbit.tests.kit.task_plans import Plans, faults

pytestmark = pytest.mark.req("orbit:TSK-11")
WRITTEN = """
select row(t, a, e, j, r, l, p, greatest(t.available_at - t.updated_at, '0'))::text
from orbit.tasks t join orbit.task_attempts a using (task_id) join orbit.execution_receipts r using (attempt_id)
    join orbit.events e using (event_id) left join orbit.result_events j using (event_id)
    join orbit.audit_log l on l.resource_id = t.task_id and l.action = 'task.result.confirmed'
    left join orbit.permits p on p.attempt_id = a.attempt_id
where t.namespace_id = %s order by t.input_json"""

SUBMITTED = """
select row(t, e, l, i.namespace_id, i.credential_id, i.action, i.request_sha256, i.response_status,
    i.response_json)::text
from orbit.tasks t join orbit.events e using (task_id) join orbit.audit_log l on l.resource_id = t.task_id
    join orbit.idempotency_records i on strpos(i.response_json, t.task_id) > 0
where t.namespace_id = %s order by t.available_at, t.task_id"""


@pytest.fixture
def worker(orbit_server, orbit_scene):
    """A client that may do everything and hides no failure by retrying."""
    with TaskClient(orbit_server.base_url, orbit_scene.owner.token, worker_id="w", max_retries=0) as client:
        yield client


def codes(outcomes):
    """The error code of each outcome, or None."""
    return [one.code if isinstance(one, OrbitApiError) else None for one in outcomes]


def normalized(row):
    """A row without times and secrets, and with its IDs numbered by first appearance."""
    ids = {}
    text = re.sub(r"\d{4}-\d\d-\d\d[ T][\d:.]+|\\x[0-9a-f]{64}", "", row[0])
    return re.sub(r"_[0-9a-f]{32}", lambda found: str(ids.setdefault(found[0], len(ids))), text)


def test_a_batch_writes_what_single_confirmations_write(orbit_server, orbit_scene):
    """Every column of every table, for each combination of the outcome table."""
    cases = list(
        itertools.product(("safe", "unsafe"), (3, 1), ("failed", "succeeded"), ("none", "unknown"), (True, False))
    )
    written = []
    for scene in (orbit_scene, Scene(orbit_scene.connection, namespace="single")):
        with TaskClient(orbit_server.base_url, scene.owner.token, worker_id="w") as client:
            client.submit_many(NewTask(QUEUE, n, effect_policy=c[0], max_attempts=c[1]) for n, c in enumerate(cases))
            claims = client.claim(QUEUE, max=16) + client.claim(QUEUE, max=16)
            reports = [
                (claim, {"outcome": c[2], "effect": c[3], "retryable": c[4], "result": claim.input % 3 or None})
                for claim, c in zip(claims, cases, strict=True)
            ]
            if scene is orbit_scene:
                receipts = client.confirm_many(TaskResult(claim, **report) for claim, report in reports)
                assert receipts == [client.confirm(claim, **report) for claim, report in reports]
            else:
                receipts = [client.confirm(claim, **report) for claim, report in reports]
                assert receipts == client.confirm_many(TaskResult(claim, **report) for claim, report in reports)
        written.append([normalized(row) for row in scene.rows(WRITTEN, scene.namespace_id)])
    assert len(written[0]) == 32
    assert written[0] == written[1]
    assert_invariants(orbit_scene.connection)


def test_a_batch_writes_what_single_submissions_write(orbit_server, orbit_scene):
    """Every column of every table, in the order of the items, and each kind of request replays the other."""
    cases = list(enumerate(itertools.product((QUEUE, "other", QUEUE), ("safe", "unsafe"), (1, 100))))
    written = []
    for scene in (orbit_scene, Scene(orbit_scene.connection, namespace="single")):
        scene.add_queue("other")
        items = [
            ((queue, {"n": n}), {"effect_policy": policy, "max_attempts": most, "idempotency_key": f"k{n}"})
            for n, (queue, policy, most) in cases
        ]
        with TaskClient(orbit_server.base_url, scene.owner.token, worker_id="w") as client:
            if scene is orbit_scene:
                tasks = client.submit_many(NewTask(*args, **options) for args, options in items)
                assert tasks == [client.submit(*args, **options) for args, options in items]
            else:
                tasks = [client.submit(*args, **options) for args, options in items]
                assert tasks == client.submit_many(NewTask(*args, **options) for args, options in items)
        written.append([normalized(row) for row in scene.rows(SUBMITTED, scene.namespace_id)])
    assert len(written[0]) == len(cases)
    assert written[0] == written[1]
    writers = "select count(distinct xmin::text) from orbit.tasks where namespace_id = %s"
    assert orbit_scene.value(writers, orbit_scene.namespace_id) == 1, "no subtransaction per item"
    assert_invariants(orbit_scene.connection)


def test_one_odd_task_among_new_ones_gets_the_outcome_it_would_have_alone(worker, orbit_scene):
    """A key from earlier or from the same batch, an unknown or disabled queue, a quota: each in a batch of its own."""
    orbit_scene.run("update orbit.queues set enabled = false where queue_id = %s", orbit_scene.add_queue("off"))
    earlier = worker.submit(QUEUE, "old", idempotency_key="old")
    for odd, code in [
        (NewTask(QUEUE, "old", idempotency_key="old"), None),
        (NewTask(QUEUE, "changed", idempotency_key="old"), "IDEMPOTENCY_CONFLICT"),
        (NewTask("missing", "odd"), "QUEUE_NOT_FOUND"),
        (NewTask("off", "odd"), "QUEUE_DISABLED"),
    ]:
        outcomes = worker.submit_many([NewTask(QUEUE, "new"), odd, NewTask(QUEUE, "new")])
        assert codes(outcomes) == [None, code, None]
        assert code or outcomes[1] == earlier
    first, second = worker.submit_many([NewTask(QUEUE, "twice")] * 2)
    assert first == second
    orbit_scene.run("select orbit.quota_set(%s, %s, 11)", orbit_scene.namespace_id, orbit_scene.application_id)
    assert codes(worker.submit_many(NewTask(QUEUE, "last") for _ in range(2))) == [None, "APPLICATION_QUOTA_EXCEEDED"]
    assert [claim.input for claim in worker.claim(QUEUE, max=16)] == ["old", *["new"] * 8, "twice", "last"]
    assert_invariants(orbit_scene.connection)


def test_a_refused_result_does_not_affect_its_batch(worker, orbit_server, orbit_scene):
    """Wrong secrets, unknown, foreign and lost attempts, and repetitions within the batch."""
    worker.submit_many([NewTask(QUEUE, 1), NewTask(QUEUE, 2, effect_policy="safe", max_attempts=1)])
    good, lost = worker.claim(QUEUE, max=2)
    orbit_scene.age_attempt(lost.attempt_id)
    assert worker.claim(QUEUE) == []
    orbit_scene.add_queue("other")
    for stranger in (Scene(orbit_scene.connection, namespace="b").owner, orbit_scene.issue("narrow", queues=["other"])):
        with TaskClient(orbit_server.base_url, stranger.token, worker_id="w") as client:
            assert codes(client.confirm_many([TaskResult(good, outcome="failed")])) == ["ATTEMPT_NOT_FOUND"]
    forged, unknown = good.model_copy(update={"lease_secret": "x" * 43}), good.model_copy(update={"attempt_id": "a"})
    items = [(forged, 0), (unknown, 0), (good, 1), (lost, 1), (good, 1), (good, 2), (forged, 1)]
    outcomes = worker.confirm_many(TaskResult(claim, outcome="succeeded", result=result) for claim, result in items)
    fenced = "ATTEMPT_LEASE_LOST"
    assert codes(outcomes) == [fenced, "ATTEMPT_NOT_FOUND", None, fenced, None, "RESULT_CONFLICT", fenced]
    assert outcomes[2] == outcomes[4]
    assert orbit_scene.rows("select result_json from orbit.tasks where state = 'succeeded'") == [("1",)]


async def test_a_refused_task_does_not_affect_its_batch(orbit_server, orbit_scene, flavour):
    """Keys are shared with single submissions, a refused item leaves its key unused, and the quota holds."""
    orbit_scene.run("select orbit.quota_set(%s, %s, 2)", orbit_scene.namespace_id, orbit_scene.application_id)
    async with flavour.client("TaskClient", orbit_server.base_url, orbit_scene.owner.token, worker_id="w") as client:
        first = await client.submit(QUEUE, 1, idempotency_key="a")
        items = [(QUEUE, 1, "a"), (QUEUE, 2, "a"), ("missing", 3, "b"), (QUEUE, 4, "b"), (QUEUE, 5, "c")]
        outcomes = await client.submit_many(NewTask(queue, value, idempotency_key=key) for queue, value, key in items)
    assert codes(outcomes) == [None, "IDEMPOTENCY_CONFLICT", "QUEUE_NOT_FOUND", None, "APPLICATION_QUOTA_EXCEEDED"]
    assert outcomes[0] == first
    assert orbit_scene.rows("select input_json from orbit.tasks order by 1") == [("1",), ("4",)]


def test_overlapping_batches_confirm_each_attempt_once(worker, orbit_scene):
    """Concurrent batches over two queues in opposite orders agree on every receipt and leave no gap."""
    orbit_scene.add_queue("other")
    tasks = [NewTask(queue, 0) for queue in (QUEUE, "other") * 48]
    with ThreadPoolExecutor(4) as pool:
        first, second = pool.map(worker.submit_many, [tasks, tasks])
        claims = [claim for queue in (QUEUE, "other") * 3 for claim in worker.claim(queue, max=16)]
        results = [TaskResult(claim, outcome="succeeded") for claim in claims]
        answers = list(pool.map(worker.confirm_many, [results, results[::-1]] * 2))
    assert first == second
    assert answers[0] == answers[1][::-1] == answers[2] == answers[3][::-1]
    assert sorted(receipt.sequence for receipt in answers[0]) == list(range(1, 97))
    assert_invariants(orbit_scene.connection)


@pytest.mark.req("orbit:SDK-06")
def test_whatever_the_server_accepts_can_be_read_and_sent_back(worker, orbit_scene):
    """Both the parsed value and the exact text are accepted again, also at the size and depth limits."""
    texts = ["[" * 256 + "]" * 256, "1e9999999999999999999", "19.90", "7" * 5000, '{"a": -0, "a":"],"}', "null"]
    texts += ['"\\ud800\\u0000' + "語" * 349_000 + '"'] * 3
    worker.submit_many(NewTask(QUEUE, RawJson(text)) for text in texts)
    claims = worker.claim(QUEUE, max=16)
    assert [claim.input_text for claim in claims] == texts
    worker.confirm_many(TaskResult(claim, outcome="succeeded", result_text=claim.input_text) for claim in claims)
    assert orbit_scene.value("select count(*) from orbit.tasks where result_json = input_json") == len(texts)
    for claim in claims[:-2]:
        worker.submit(QUEUE, claim.input)
    assert [claim.input for claim in worker.claim(QUEUE, max=16)] == [claim.input for claim in claims[:-2]]


def test_a_malformed_batch_is_refused_whole(http_scene):
    """The error points to the item, and no task is created."""
    caller, item = http_scene.caller(), {"queue": "billing", "input": 1, "idempotency_key": "k"}
    for items, pointer in [
        ([], "/items"),
        ({}, "/items"),
        ([item] * 65, "/items"),
        ([item, 1], "/items/1"),
        ([item, item | {"max_attempts": 0}], "/items/1/max_attempts"),
    ]:
        answer = caller.post("/v1/task-batches", {"items": items})
        assert (code_of(answer), answer.json()["errors"][0]["pointer"]) == ("VALIDATION_FAILED", pointer)
    assert code_of(http_scene.caller("tasks:work").post("/v1/task-batches", {"items": [item]})) == "ACTION_NOT_ALLOWED"
    assert caller.claim() == []


@pytest.mark.req("orbit:GEN-11")
def test_a_plan_made_on_small_tables_reads_only_the_batch(worker, orbit_scene):
    """No statement scans the rows that were added after its plan was cached."""
    plans = Plans(orbit_scene.connection)

    def confirm():
        (claim,) = worker.claim(QUEUE)
        query = (
            "select error_state from orbit.attempt_confirm_batch_v3("
            "%s, array[%s], array[sha256(%s)], '{succeeded}', '{none}', '{f}', '{1}')"
        )
        arguments = (orbit_scene.owner.sha256, claim.attempt_id, claim.lease_secret.encode())
        return plans.of(lambda: orbit_scene.value(query, *arguments))

    worker.submit(QUEUE, 0)
    orbit_scene.run("analyze orbit.tasks, orbit.task_attempts, orbit.permits, orbit.execution_receipts")
    confirm()
    worker.submit_many(NewTask(QUEUE, 0) for _ in range(17))
    worker.confirm_many(TaskResult(claim, outcome="succeeded") for claim in worker.claim(QUEUE, max=16))
    nodes, error = confirm()
    assert (error, faults(nodes, 2)) == (None, [])
    assert max(node["Actual Rows"] for node in nodes if "Relation Name" in node) == 1
