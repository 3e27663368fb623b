"""Customers on one queue are kept apart by credentials with `--own-results`."""

import json

import psycopg
import pytest

from orbit.sdk import (
    Conflict,
    EventConnection,
    ManagementClient,
    NewTask,
    NotFound,
    TaskClient,
    TaskResult,
    ValidationFailed,
)
from packages.orbit.tests.kit.customers import new_customer
from packages.orbit.tests.kit.scene import QUEUE, Credential, Scene
from tests.kit.commands import orbit
from tests.kit.tree import ROOT

pytestmark = pytest.mark.req("orbit:AUT-15")


@pytest.fixture
def cli(orbit_database, tmp_path):
    """Run a command that must succeed, and give its output."""

    def run(line):
        done = orbit(*line.split(), folder=tmp_path, env={"ORBIT_DATABASE_URL": orbit_database.dsn})
        assert done.code == 0, done
        return done.stdout

    return run


def holder(output):
    """The credential that a command printed."""
    body = json.loads(output)
    return Credential(body["credential_id"], body["token"])


@pytest.fixture
def customer(cli, orbit_scene):
    """A limited credential of a second application."""
    place = f"--namespace {orbit_scene.namespace} --application customer --queue {QUEUE}"
    return holder(cli(f"bootstrap {place} --event-access --own-results"))


def received(scene, subscription, credential):
    """The results of one claim."""
    return [json.loads(one.snapshot_json)["result"] for one in scene.lease(subscription, credential=credential).leases]


def test_a_customer_receives_only_its_own_results(orbit_scene, orbit_server, customer, cli):
    """Also after a rotation, and after retention has deleted the tasks. An unmarked subscription receives all."""
    scene = orbit_scene
    before = scene.subscribe("before", credential=customer)
    for number in range(6):
        scene.submit(str(number), credential=customer if number % 2 == 0 else None)
    with TaskClient(orbit_server.base_url, scene.owner.token) as worker:
        for one in worker.claim(QUEUE, max=2):
            worker.confirm(one, outcome="succeeded", result=one.input)
        worker.confirm_many(
            TaskResult(one, outcome="succeeded", result=one.input) for one in worker.claim(QUEUE, max=4)
        )
    scene.run("update orbit.retention_policy set tasks_seconds = 0")
    assert scene.value("select orbit.retention_tasks_v1()") == 6
    rotated = holder(cli(f"credentials rotate {customer.credential_id} --rebind"))
    for subscription in (before, scene.subscribe("after", credential=rotated)):
        assert received(scene, subscription, rotated) == [0, 2, 4]
    assert received(scene, scene.subscribe(), scene.owner) == list(range(6))
    cli("events export facts.jsonl")
    cli("events verify facts.jsonl")


def test_the_manual_sets_up_a_working_customer(orbit_scene, orbit_server, cli):
    """It subscribes, submits, receives, reads and cancels, but reads no task of the seller."""
    page = (ROOT / "docs/orbit/customers.md").read_text(encoding="utf-8")
    commands = page.split("```")[1].removeprefix("sh\n").replace("\\\n", "").splitlines()
    cli("bootstrap --namespace shop --application web --queue billing --event-access")
    *_, printed = (cli(line.removeprefix("orbit ")) for line in commands)
    access, seller = (orbit_server.base_url, holder(printed).token), Scene(orbit_scene.connection, namespace="shop")
    with TaskClient(*access) as tasks, ManagementClient(*access) as client:
        subscription = client.create_subscription(name="acme", queue="billing")
        foreign = seller.result(queue="billing")
        task = tasks.submit("billing", {})
        seller.confirm(*seller.claim(queue="billing"), "7")
        with EventConnection.connect(*access, subscription.subscription_id, capacity=2) as connection:
            assert [event.snapshot["task_id"] for event in connection.pull(2)] == [task.task_id]
        assert client.get_task(task.task_id).result == 7
        assert client.cancel_task(tasks.submit("billing", {}).task_id).state == "cancelled"
        with pytest.raises(NotFound):
            client.get_task(foreign["task_id"])


def test_results_from_before_the_upgrade_are_kept_apart(orbit_scene, customer):
    """Their rows name no application."""
    scene = orbit_scene
    scene.result("1")
    scene.submit(credential=customer)
    scene.confirm(*scene.claim(), "2")
    with scene._unguarded():
        scene.run("update orbit.result_events set application_id = null")
    assert received(scene, scene.subscribe(credential=customer), customer) == [2]


def test_no_other_path_leads_to_foreign_data(orbit_scene, customer, cli):
    """Neither a claim nor a rebinding does; and a foreign result does not keep a subscription from closing."""
    scene = orbit_scene
    scene.result()
    scene.submit()
    worker = holder(
        cli("credentials issue --application customer --name w --action tasks:work --all-queues --own-results")
    )
    own = scene.submit(credential=customer)
    assert [one.task_id for one in scene.claim(count=2, credential=worker)] == [own]
    plain = scene.issue(application="customer")
    limited = scene.subscribe("limited", credential=customer)
    for subscription, heir in ((scene.subscribe(credential=plain), customer), (limited, plain)):
        with pytest.raises(psycopg.Error, match="own_results"):
            scene.run("select orbit.admin_rebind_subscription_v1(%s, %s, 'r')", subscription, heir.credential_id)
    cli(f"subscriptions close {limited} --reason done")


def test_a_customer_cannot_tell_a_foreign_attempt_from_a_missing_one(orbit_scene, orbit_server, customer):
    """Not even with its secret, alone or in a batch."""
    orbit_scene.submit()
    with TaskClient(orbit_server.base_url, orbit_scene.owner.token) as seller:
        (claim,) = seller.claim(QUEUE)
    with TaskClient(orbit_server.base_url, customer.token) as client:
        with pytest.raises(NotFound):
            client.heartbeat(claim)
        assert client.confirm_many([TaskResult(claim, outcome="succeeded")])[0].code == "ATTEMPT_NOT_FOUND"


@pytest.mark.req("orbit:AUT-20")
def test_a_queues_policy_binds_a_customer(orbit_scene, orbit_server, customer, cli):
    """It may be stricter. The seller's own credentials choose freely, and an accepted submission still replays."""
    with TaskClient(orbit_server.base_url, customer.token) as client:
        with pytest.raises(ValidationFailed, match=f"the policy of queue {QUEUE} is unsafe"):
            client.submit(QUEUE, 1, effect_policy="safe", max_attempts=4)
        refused, *taken = client.submit_many(NewTask(QUEUE, 1, effect_policy=one) for one in ("safe", "unsafe", None))
        assert (refused.code, [one.effect_policy for one in taken]) == ("VALIDATION_FAILED", ["unsafe"] * 2)
        orbit_scene.submit(policy="safe")
        assert orbit_scene.value("select count(*) from orbit.tasks") == 3

        update = f"queues update --namespace {orbit_scene.namespace} --name {QUEUE} --effect-policy"
        cli(f"{update} safe")
        accepted = client.submit(QUEUE, 1, effect_policy="safe", idempotency_key="k")
        assert client.submit(QUEUE, 1, effect_policy="unsafe").effect_policy == "unsafe"
        cli(f"{update} unsafe")
        assert client.submit(QUEUE, 1, effect_policy="safe", idempotency_key="k") == accepted


@pytest.mark.req("orbit:AUT-21")
def test_a_customer_has_eight_subscriptions(orbit_scene, orbit_server, customer):
    """With all its credentials together. Others can still subscribe, and closing one frees its slot."""
    second = orbit_scene.issue(application="customer", reach="own")
    orbit_scene.subscribe("second", credential=second)
    with ManagementClient(orbit_server.base_url, customer.token) as client:
        made = [client.create_subscription(name=f"s{number}", queue=QUEUE) for number in range(7)]
        with pytest.raises(Conflict, match="limit of 8") as refusal:
            client.create_subscription(name="ninth", queue=QUEUE)
        assert refusal.value.code == "SUBSCRIPTION_LIMIT_REACHED"
        assert client.create_subscription(name="s0", queue=QUEUE, exist_ok=True) == made[0]
        orbit_scene.subscribe("another", credential=new_customer(orbit_scene, "another"))
        for number in range(9):
            orbit_scene.subscribe(f"seller-{number}")
        client.close_subscription(made[0].subscription_id, expected_revision=1, reason="done")
        client.create_subscription(name="ninth", queue=QUEUE)


@pytest.mark.req("orbit:AUT-21")
@pytest.mark.parametrize("exist_ok", [False, True])
def test_a_taken_name_says_nothing_of_its_holder(orbit_scene, orbit_server, customer, exist_ok):
    """The refusal is the same for the seller's subscription and another customer's, whatever their settings."""
    orbit_scene.subscribe("sellers", max_pending=5)
    orbit_scene.subscribe("anothers", credential=new_customer(orbit_scene, "another"))
    with ManagementClient(orbit_server.base_url, customer.token) as client:
        for name in ("sellers", "anothers"):
            with pytest.raises(Conflict) as refusal:
                client.create_subscription(name=name, queue=QUEUE, exist_ok=exist_ok)
            assert refusal.value.detail == f"the name {name} is not available; use another"


@pytest.mark.req("orbit:AUT-17", "orbit:AUT-19")
@pytest.mark.usefixtures("customer")
def test_limiting_a_customer_covers_a_credential_that_only_submits_and_reads(orbit_scene, orbit_server, cli):
    """It no longer reads reasons, including those stored before. A credential that only works stays as it is."""
    scene = orbit_scene
    reader = scene.issue(application="customer", actions=["tasks:create", "tasks:read"], reach=None)
    scene.issue("worker", application="customer", actions=["tasks:work"], reach=None)
    cli(f"tasks cancel {scene.submit(credential=reader)} --reason private")
    with ManagementClient(orbit_server.base_url, reader.token) as client:
        assert client.list_tasks().items[0].reason == "private"
        changed = cli(f"credentials reach --namespace {scene.namespace} --own-results customer --json")
        assert json.loads(changed)["credentials"] == [reader.credential_id]
        assert client.list_tasks().items[0].reason is None
