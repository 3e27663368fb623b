"""Administration through the CLI and the SDK, each with the privileges of its own role."""

import json
import re
import subprocess
import sys
import tempfile
from contextlib import contextmanager
from decimal import Decimal
from pathlib import Path

import httpx
import pytest
from psycopg.conninfo import make_conninfo

from orbit import sdk
from orbit.cli import main
from orbit.model.states import Action
from packages.orbit.tests.kit.retention import keep, violations
from packages.orbit.tests.kit.scene import Credential, Scene
from packages.orbit.tests.kit.server import serving
from seapost.harness.scratch import free_port
from tests.kit.commands import ORBIT, environment
from tests.kit.eventually import eventually
from tests.kit.tree import ROOT

pytestmark = pytest.mark.req("orbit:OPS-08")


@contextmanager
def monitored(dsn, **settings):
    """Serve, and yield a function that gets a path from the port of the metrics."""
    with serving(dsn, metrics_port=(port := free_port()), **settings):
        yield lambda path: httpx.get(f"http://127.0.0.1:{port}{path}")


@pytest.fixture
def cli(orbit_database, capsys):
    """Run a command as `orbit_operator` and return its output."""
    dsn = make_conninfo(orbit_database.dsn, options="-c role=orbit_operator")

    def run(line, *, code=0, text=False):
        capsys.readouterr()
        ended = main.run([*line.split(), "--dsn", dsn, *([] if text else ["--json"])])
        out, err = capsys.readouterr()
        assert ended == code, err
        return out if text else json.loads(out)

    return run


@pytest.fixture
def url(orbit_database):
    """The address of a server that runs as `orbit_server`."""
    with serving(orbit_database.dsn, role="orbit_server") as server:
        yield server.base_url


@pytest.fixture
def client(url, orbit_scene):
    """A client of the scene's owner."""
    with sdk.ManagementClient(url, orbit_scene.owner.token) as opened:
        yield opened


def test_an_operator_finds_and_resolves_a_task(cli, orbit_scene):
    """Cancel, list, resolve and get; reasons are stored and subscribers receive the exact result."""
    task = orbit_scene.submit("[1.50]")
    orbit_scene.claim()
    later = orbit_scene.submit()
    cli(f"tasks cancel {task} --reason stuck --revision 1", code=1)
    cli("tasks cancel task_unknown --reason stuck", code=6)
    cli(f"tasks cancel {task} --reason stuck")
    (found,) = cli("tasks list --namespace acme --state needs_review --queue orders --application shop")["items"]
    assert (found["task_id"], found["reason"]) == (task, "stuck")
    assert cli("tasks list --namespace acme --limit 1")["next_after"] == task
    assert [one["task_id"] for one in cli(f"tasks list --namespace acme --after {task}")["items"]] == [later]
    cli(f"tasks resolve {task} --outcome succeeded --reason paid --result NaN", code=2)
    cli(f"tasks resolve {task} --outcome succeeded --reason paid --result 2.50")
    assert "[1.50]" in cli(f"tasks get {task}", text=True)
    assert cli(f"tasks get {task}")["reason"] == "paid"
    assert (
        orbit_scene.body("select detail_json from orbit.audit_log where action = 'task.resolved'")["reason"] == "paid"
    )
    assert orbit_scene.lease(orbit_scene.subscribe()).leases[1].snapshot_json.endswith(":2.50}")


def test_a_client_manages_only_the_tasks_that_it_may_see(client, url, orbit_scene):
    """Pages merge states and queues in order; other namespaces and queues out of scope stay hidden."""
    orbit_scene.add_queue("mail")
    review = orbit_scene.result("7", outcome="failed", effect="unknown")["task_id"]
    mail, order = orbit_scene.submit("0.10", queue="mail"), orbit_scene.submit()
    Scene(orbit_scene.connection, namespace="other").submit()
    assert [task.task_id for task in client.iter_tasks(limit=1)] == [review, mail, order]
    assert [task.task_id for task in client.iter_tasks(states=["queued"], queue="orders")] == [order]
    client.cancel_task(mail, expected_revision=1, reason='a "duplicate"')
    task = client.get_task(mail)
    assert (task.state, task.input, task.reason) == ("cancelled", Decimal("0.10"), 'a "duplicate"')
    assert client.resolve_task(review, expected_revision=3, outcome="succeeded", reason="checked").result is None
    with sdk.ManagementClient(url, orbit_scene.bootstrapped.token) as narrow:
        assert [task.task_id for task in narrow.iter_tasks()] == [review, order]
        with pytest.raises(sdk.NotFound):
            narrow.get_task(mail)


def test_queues_applications_and_namespaces_can_be_changed(cli, url, orbit_scene):
    """Each switch takes effect on the next request and can be undone."""
    with sdk.TaskClient(url, orbit_scene.owner.token, worker_id="w") as worker:
        for kind, name in {"queue": "--name orders", "application": "--application shop", "namespace": ""}.items():
            cli(f"{kind}s disable --namespace acme {name}")
            with pytest.raises(sdk.OrbitApiError) as refused:
                worker.submit("orders", 1)
            assert refused.value.code == f"{kind.upper()}_DISABLED"
            cli(f"{kind}s enable --namespace acme {name}")
            worker.submit("orders", 1)
    cli("queues update --namespace acme --name orders --lease-seconds 900")
    orbit_scene.claim()
    assert orbit_scene.value("select lease_expires_at - started_at from orbit.task_attempts").seconds == 900
    assert cli("queues list")["items"][0]["lease_seconds"] == 900
    assert "shop" in cli("applications list --namespace acme", text=True)
    cli("queues list --namespace typo", code=1)


@pytest.mark.req("orbit:P6-02", "orbit:P6-07")
def test_rotation_moves_subscriptions_with_their_proofs(cli, client, orbit_scene):
    """The successor acknowledges what its predecessor leased; the predecessor loses access despite its grace."""
    orbit_scene.result()
    subscription = orbit_scene.subscribe()
    (lease,) = orbit_scene.lease(subscription).leases
    made = cli(f"credentials rotate {orbit_scene.owner.credential_id} --rebind --grace 600")
    successor = Credential(made["credential_id"], made["token"])
    assert orbit_scene.acknowledge(subscription, lease, credential=successor)[0][2] is None
    with pytest.raises(sdk.NotFound):
        client.get_subscription(subscription)
    assert successor.credential_id in cli("credentials list", text=True)
    cli(f"subscriptions rebind {subscription} --credential {orbit_scene.owner.credential_id} --reason rollback")
    assert client.get_subscription(subscription).revision == 3
    assert violations(orbit_scene) == []


@pytest.mark.req("orbit:P6-07")
def test_rebinding_checks_the_caller_and_the_new_owner(client, url, orbit_scene):
    """Both must belong to the application and cover the queue; a replay returns the first response."""
    scene = orbit_scene
    subscription = scene.subscribe()
    scene.add_queue("mail")
    scene.run("select orbit.application_ensure(%s, 'other')", scene.namespace_id)
    good, revoked, foreign = (
        scene.issue(actions=["events:consume", "events:manage"]),
        scene.issue(),
        scene.issue(application="other"),
    )
    narrow = scene.issue(queues=["mail"])
    scene.run("select orbit.credential_revoke_v1(%s)", revoked.credential_id)

    def rebind(caller, owner, revision=1):
        return caller.rebind_subscription(
            subscription,
            expected_revision=revision,
            new_credential_id=owner.credential_id,
            reason="r",
            idempotency_key="k",
        )

    for owner in (revoked, foreign, narrow, scene.issue(actions=["events:read"])):
        with pytest.raises(sdk.ValidationFailed):
            rebind(client, owner)
    for credential, error in ((good, sdk.Forbidden), (foreign, sdk.NotFound), (narrow, sdk.NotFound)):
        with sdk.ManagementClient(url, credential.token) as caller, pytest.raises(error):
            rebind(caller, good)
    with pytest.raises(sdk.Conflict):
        rebind(client, good, revision=2)
    moved = rebind(client, good)
    assert (moved.owner_credential_id, moved.revision) == (good.credential_id, 2)
    assert rebind(client, good) == moved


@pytest.mark.req("orbit:P6-09")
def test_closing_frees_the_slot_and_the_name(cli, client, orbit_scene):
    """It is final, and gives up results only when told to."""
    first, second, *_ = (orbit_scene.subscribe(f"s{number}") for number in range(64))
    client.close_subscription(first, expected_revision=1, reason="done")
    client.create_subscription(name="s0", queue="orders")
    assert len(list(client.iter_subscriptions())) == 64
    with pytest.raises(sdk.Conflict):
        client.resume_subscription(first, expected_revision=2)
    orbit_scene.result()
    with pytest.raises(sdk.Conflict, match="unacknowledged"):
        client.close_subscription(second, expected_revision=1, reason="done")
    orbit_scene.lease(second)
    cli(f"subscriptions close {second} --reason done", code=1)
    cli(f"subscriptions close {second} --reason done --discard")
    assert {one["subscription_id"] for one in cli("subscriptions list")["items"] if one["closed_at"]} == {first, second}
    assert violations(orbit_scene) == []


@pytest.mark.req("orbit:P6-04", "orbit:P6-08")
def test_cleanup_and_retention_commands(cli, orbit_scene):
    """A dry run changes nothing, and a refused policy leaves the old one."""
    orbit_scene.results(3)
    orbit_scene.subscribe("slow", from_sequence=1)
    planned = cli("events cleanup --namespace acme --before 99 --expire-lagging --dry-run")
    assert (planned["retained_from"], planned["lagging"]) == (4, ["slow"])
    done = cli("events cleanup --namespace acme --before 99")
    assert (done["previous"], done["retained_from"], done["deleted_results"]) == (1, 2, 1)
    cli("retention set --keep 30d --audit forever")
    for period in ("30", "0d", "99999d"):
        cli(f"retention set --journal {period}", code=2)
    cli("retention set --tasks 1d", code=1)
    assert list(cli("retention show").values()) == [2_592_000] * 3 + [None]
    assert cli("retention run") == {"deleted": {}}


@pytest.mark.req("orbit:P6-08")
def test_the_server_applies_the_policy_and_survives_a_failed_export(orbit_scene, orbit_database, tmp_path):
    """Tasks go while the audit directory is missing; audit rows follow once it exists."""
    orbit_scene.results(2)
    keep(orbit_scene, 0)
    directory = tmp_path / "audit"
    with monitored(orbit_database.dsn, retention_every_seconds=0.05, audit_directory=directory) as get:
        eventually(lambda: re.search("orbit_retention_failures_total [1-9]", get("/metrics").text))
        assert orbit_scene.value("select count(*) from orbit.tasks") == 0
        directory.mkdir()
        eventually(lambda: orbit_scene.value("select count(*) = 0 from orbit.audit_log"))


@pytest.mark.req("orbit:P6-06")
def test_metrics_describe_the_backlog(orbit_database, orbit_scene):
    """The values match the scene, and every metric of the alert rules exists."""
    orbit_scene.results(4)
    orbit_scene.result(outcome="failed", effect="unknown")
    orbit_scene.age_lease(orbit_scene.lease(orbit_scene.subscribe(max_pending=2)).leases[0].delivery_id)
    with monitored(orbit_database.dsn, metrics_names=True) as get:
        text = get("/metrics").text
    for name, value in {"lag": 3, "pending": 2, "overdue_leases": 1, "expired": 0}.items():
        assert f'orbit_subscription_{name}{{namespace="acme",subscription="results"}} {value}.0' in text
    assert 'orbit_result_journal_rows{namespace="acme"} 5.0' in text
    assert 'orbit_tasks{namespace="acme",queue="orders",state="needs_review"} 1.0' in text
    rules = (ROOT / "docs/orbit/alerts.yml").read_text()
    assert set(re.findall(r"orbit_\w+", rules)) <= set(re.findall(r"(?m)^orbit_\w+", text))


@pytest.mark.req("orbit:P6-06")
def test_metrics_answer_without_a_schema(orbit_empty_database):
    """The scrape succeeds and says that the query did not."""
    with monitored(orbit_empty_database.dsn) as get:
        assert "orbit_database_up 0.0" in get("/metrics").text
        assert get("/readyz").status_code == 503


@pytest.mark.slow
@pytest.mark.req("orbit:OPS-09")
def test_dev_serves_with_one_command_and_keeps_its_data():
    """After a restart with a new queue, the printed token still owns the earlier subscription."""
    with tempfile.TemporaryDirectory() as folder:
        Path(folder).chmod(0o755)
        for count, queue in enumerate(("billing", "mail"), 1):
            command = [ORBIT, "dev", "--port", "0", "--console-port", "0", "--queue", queue, "--json"]
            with subprocess.Popen(command, cwd=folder, env=environment(), stdout=subprocess.PIPE) as process:
                try:
                    printed = json.loads(process.stdout.readline())
                    with sdk.ManagementClient(printed["url"], printed["token"]) as client:
                        client.create_subscription(name=queue, queue=queue)
                        assert len(client.list_subscriptions().items) == count
                    assert f">{queue}</a>" in httpx.get(printed["console_url"], follow_redirects=True, timeout=60).text
                finally:
                    process.terminate()
            assert process.returncode == 0
            assert not Path(folder, ".orbit/postgres/postmaster.pid").exists()


def test_help_does_not_import_the_server_stack():
    """`orbit --help` works in an installation without the extras."""
    code = (
        "import sys; sys.modules.update(dict.fromkeys(['fastapi', 'starlette', 'uvicorn', 'httpx', 'websockets']));"
        "from orbit.cli.main import main; main()"
    )
    assert b"retention" in subprocess.check_output([sys.executable, "-c", code, "--help"], env=environment())


@pytest.mark.req("orbit:API-10")
def test_only_its_own_action_reveals_a_stored_input(url, orbit_scene):
    """An upgrade gives no existing credential access to inputs."""
    task = orbit_scene.submit('"private"')
    others = orbit_scene.issue(actions=[action for action in Action if action != "tasks:inspect"])
    with sdk.ManagementClient(url, others.token) as client, pytest.raises(sdk.Forbidden, match="tasks:inspect"):
        client.get_task(task)
    with sdk.ManagementClient(url, orbit_scene.issue(actions=["tasks:inspect"]).token) as client:
        assert client.get_task(task).input == "private"


@pytest.mark.req("orbit:P6-06")
def test_metrics_hide_names_by_default(orbit_database, orbit_scene):
    """Labels hold IDs instead."""
    orbit_scene.result()
    subscription = orbit_scene.subscribe("payroll")
    with monitored(orbit_database.dsn) as get:
        text = get("/metrics").text
    assert f'orbit_subscription_lag{{namespace="{orbit_scene.namespace_id}",subscription="{subscription}"}} 1.0' in text
    assert not re.search("acme|orders|payroll", text)


@pytest.mark.req("orbit:P6-09")
def test_closing_reports_results_that_cleanup_deleted(cli, client, orbit_scene):
    """An empty journal does not make an expired subscription look drained."""
    subscription = orbit_scene.subscribe()
    orbit_scene.result()
    assert cli("events cleanup --namespace acme --before 99 --expire-lagging")["deleted_results"] == 1
    with pytest.raises(sdk.Conflict, match="history has expired"):
        client.close_subscription(subscription, expected_revision=1, reason="done")
    cli(f"subscriptions close {subscription} --reason done --discard")
