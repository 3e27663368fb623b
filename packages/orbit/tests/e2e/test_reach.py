"""No application reaches another's tasks or results unless an operator has said so."""

import json
from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest
from psycopg.conninfo import make_conninfo

from orbit.cli import main
from orbit.history.checker import check_history
from orbit.store import migrations
from packages.orbit.tests.kit.customers import new_customer, result_for
from packages.orbit.tests.kit.retention import history, violations
from packages.orbit.tests.kit.scene import QUEUE
from tests.kit.eventually import eventually

pytestmark = pytest.mark.req("orbit:AUT-16", "orbit:AUT-17")

BOOTSTRAP = "select orbit.access_bootstrap_v3('n', %s, %s, 'c', sha256(gen_random_uuid()::text::bytea), %s, null, %s)"
SUBMITS, WORKS, SUBSCRIBES = ["tasks:create"], ["tasks:work"], ["events:manage", "events:consume"]
STATE = "select orbit.admin_state_reach_v1(null, 'customer', 'own')"


@pytest.fixture
def cli(orbit_database, capsys):
    """Run a command, by default as `orbit_operator`; its JSON."""

    def run(line, code=0, dsn=make_conninfo(orbit_database.dsn, options="-c role=orbit_operator")):  # noqa: B008
        capsys.readouterr()
        assert main.run([*line.split(), "--dsn", dsn, "--json"]) == code
        return json.loads(capsys.readouterr().out)

    return run


def unlimited_customer(scene):
    """A customer as the last release let an operator make one."""
    customer = new_customer(scene, "customer")
    scene.run("update orbit.credentials set own_results = false")
    return customer


def test_the_second_application_is_refused_until_both_have_a_reach(cli, orbit_scene):
    """The refusal names the earlier application and leaves nothing behind. The answer outlasts a rotation."""
    line = "bootstrap --namespace n --queue q --event-access --application"
    seller = cli(f"{line} web")
    for options in ("", "--own-results"):
        said = json.dumps(cli(f"{line} acme {options}", 1))
        assert "For web, run `orbit credentials reach --namespace n`" in said
        assert ("Repeat this command with" in said) == (not options)
    assert orbit_scene.value("select count(*) from orbit.applications where name = 'acme'") == 0
    for wrong in (f"{line} acme --own-results --all-results", "credentials reach"):
        cli(wrong, 2)
    cli("credentials reach --own-results web --all-results web", 2)
    cli("credentials reach --all-results web --own-results unknown", 1)
    assert cli("credentials reach --all-results web") == {"credentials": [seller["credential_id"]]}
    assert cli(f"credentials rotate {seller['credential_id']}")["all_results"] is True
    assert "For web" not in json.dumps(cli(f"{line} acme", 1))
    assert cli(f"{line} acme --own-results")["own_results"] is True
    assert cli("credentials reach --all-results acme") == {"credentials": []}


def test_only_a_credential_that_would_reach_another_application_needs_a_reach(orbit_scene):
    """In either order of issue."""
    both = SUBMITS + WORKS
    cases = [
        (("a", ["q"], SUBSCRIBES, None), ("b", ["q"], SUBMITS, None), False),
        (("a", ["q"], ["events:consume"], None), ("b", ["p", "q"], both, "own"), False),
        (("a", ["q"], both, None), ("b", ["q"], both, "all"), False),
        (("a", ["q"], SUBSCRIBES, "all"), ("b", ["q"], SUBMITS, None), True),
        (("a", ["q"], both, "own"), ("b", ["q"], both, "own"), True),
        (("a", ["q"], both, None), ("a", ["q"], SUBSCRIBES, None), True),
        (("a", ["q"], both, None), ("b", ["p"], both, None), True),
        (("a", ["q"], both, None), ("b", ["q"], WORKS, None), True),
        (("a", ["q"], WORKS, None), ("b", ["q"], SUBMITS, None), True),
        (("a", ["q"], SUBSCRIBES, None), ("b", ["q"], SUBSCRIBES, None), True),
    ]
    for *pair, is_allowed in cases:
        for first, second in (pair, pair[::-1]):
            with orbit_scene.connection.transaction(force_rollback=True):
                orbit_scene.run(BOOTSTRAP, *first)
                try:
                    orbit_scene.run(BOOTSTRAP, *second)
                except psycopg.Error as error:
                    assert (is_allowed, error.sqlstate) == (False, "OB026"), (first, second)  # noqa: PT017
                else:
                    assert is_allowed, (first, second)


@pytest.mark.parametrize("has_tasks", [True, False])
def test_a_departed_application_counts_while_it_has_tasks(orbit_scene, has_tasks):
    """Also for a credential of all queues."""
    scene, customer = orbit_scene, new_customer(orbit_scene, "customer")
    if has_tasks:
        scene.submit(credential=customer)
    scene.run("select orbit.credential_revoke_v1(%s)", customer.credential_id)
    if has_tasks:
        with pytest.raises(psycopg.Error, match=f"share queue {QUEUE}"):
            scene.issue(reach=None)
    else:
        assert scene.issue(reach=None).token


def _while_blocked(database, scene, first, second):
    """Run `second` on the scene until it waits for the open transaction of `first`, then commit that."""
    with ThreadPoolExecutor(1) as thread, psycopg.connect(database.dsn) as other:
        other.execute(*first)
        done = thread.submit(second)
        blocked = "select pg_blocking_pids(%s) <> '{}'"
        eventually(lambda: other.execute(blocked, (scene.connection.info.backend_pid,)).fetchone()[0])
        other.commit()
    return done.result()


def test_concurrent_issues_see_each_other(orbit_database, orbit_scene):
    """Each alone would be allowed."""
    orbit_scene.run(BOOTSTRAP, "worker", ["q"], WORKS, None)
    first = (BOOTSTRAP, ("a", ["q"], SUBSCRIBES, None))
    with pytest.raises(psycopg.Error, match="For a, run"):
        _while_blocked(
            orbit_database, orbit_scene, first, lambda: orbit_scene.run(BOOTSTRAP, "b", ["q"], SUBMITS, None)
        )


def test_a_subscription_that_is_created_during_the_limiting_is_limited(orbit_database, orbit_scene):
    """Its credential was still unlimited when it was authenticated."""
    scene, customer = orbit_scene, unlimited_customer(orbit_scene)
    scene.result()
    subscription = _while_blocked(orbit_database, scene, (STATE,), lambda: scene.subscribe(credential=customer))
    assert scene.lease(subscription, credential=customer).leases == []


def test_the_upgrade_asks_once_and_withdraws_foreign_results(cli, orbit_database, orbit_scene):
    """Whether they are leased or only wait. The history stays valid, and the customer loses none of its own."""
    scene, customer, dsn = orbit_scene, unlimited_customer(orbit_scene), orbit_database.dsn
    scene.run("update orbit.credentials set all_results = false")
    backend, own = scene.subscribe("backend"), scene.subscribe("own", credential=customer, max_pending=4)
    for submitter in (None, None, customer, None, customer, None, customer):
        result_for(scene, submitter)
    scene.acknowledge(own, *scene.lease(own, requested=1, credential=customer).leases, credential=customer)
    foreign, held = scene.lease(own, requested=2, credential=customer).leases
    assert "results: acme/customer, acme/shop." in json.dumps(cli("migrate up", 1, dsn))
    assert "results: acme/shop." in json.dumps(cli("migrate up --own-results customer", 1, dsn))
    assert scene.value("select count(*) from orbit.credentials where own_results") == 0
    cli("migrate up --own-results acme/customer --all-results shop", 0, dsn)
    cli("migrate up", 0, dsn)
    answers = scene.acknowledge(own, foreign, held, credential=customer)
    assert [code for _, _, code, _, _ in answers] == ["DELIVERY_NOT_FOUND", None]
    assert [one.event_sequence for one in scene.lease(own, credential=customer).leases] == [5, 7]
    assert len(scene.lease(backend).leases) == 7
    assert violations(scene) == []
    forged = history(scene)
    forged.subscriptions[:] = [one.model_copy(update={"limited_after": None}) for one in forged.subscriptions]
    assert [one.invariant for one in check_history(forged).violations] == ["H3"]
    for change in (
        "delete from orbit.event_deliveries where state = 'ACKED' and event_sequence = 1",
        "delete from orbit.event_deliveries where event_sequence = 7",
        "update orbit.event_subscriptions set only_application_id = null, limited_after_sequence = cursor_sequence",
    ):
        with pytest.raises(psycopg.Error, match="immutable"):
            scene.run(change)


@pytest.mark.slow
def test_the_question_comes_before_an_old_schema_changes(cli, orbit_empty_database, history_up_to):
    """The schema has neither column of a reach yet."""
    migrations.up(orbit_empty_database.dsn, tree=history_up_to(12).tree)
    with psycopg.connect(orbit_empty_database.dsn, autocommit=True) as connection:
        connection.execute("""
            insert into orbit.namespaces values ('ns', 'n');
            insert into orbit.queues (queue_id, namespace_id, name) values ('q', 'ns', 'q');
            insert into orbit.applications values ('a', 'ns', 'web'), ('b', 'ns', 'acme');
            insert into orbit.credentials values ('c', 'ns', 'a', 'c', sha256('c'), '{events:consume}', true),
                ('d', 'ns', 'b', 'd', sha256('d'), '{tasks:create}', true)""")
        assert "results: n/web." in json.dumps(cli("migrate up", 1, orbit_empty_database.dsn))
        assert connection.execute("select max(number) from orbit.schema_migration").fetchone() == (12,)
        cli("migrate up --all-results web", 0, orbit_empty_database.dsn)
        assert connection.execute("select name from orbit.credentials where all_results").fetchall() == [("c",)]
