"""A task's connection lives as a request's does, and a worker leaves connections for the site."""

import math
import time
from concurrent.futures import ThreadPoolExecutor
from itertools import product

import pytest
from psycopg import OperationalError, connect
from psycopg.conninfo import make_conninfo

from seapost.database import sessions
from seapost.database.logins import follow_login
from tests.django_tasks.logins import new_shop
from tests.kit import pgbouncer
from tests.kit.eventually import eventually

pytestmark = [pytest.mark.req("DJG-06"), pytest.mark.slow]

KINDS = ["default", "atomic"]
OF_DJANGO = "application_name in ('requests', 'tasks')"
OF_TASKS = "application_name = 'tasks'"
KEPT_SECONDS = 15
MARGIN_SECONDS = 1
AS_THE_GUIDE = {"CONN_MAX_AGE": 600, "CONN_HEALTH_CHECKS": True}
AGES = {
    "0": {"CONN_MAX_AGE": 0},
    "3": {"CONN_MAX_AGE": 3},
    "600": {"CONN_MAX_AGE": 600},
    "none": {"CONN_MAX_AGE": None},
    "pool": {"OPTIONS": {"pool": {"min_size": 2, "max_size": 2, "timeout": 3}}},
}
IN_THE_GATE = {("600", False), ("pool", True)}
SETTINGS = [
    pytest.param(age, has_checks, marks=[] if (age, has_checks) in IN_THE_GATE else pytest.mark.scenario)
    for age, has_checks in product(AGES, (True, False))
]


def _time_out(shop):
    eventually(lambda: not shop.sessions(OF_DJANGO), what="the timeout of idle sessions", deadline_seconds=60)


def _renew(shop):
    shop.change_login()
    shop.end_sessions()


EVENTS = {
    "pause": lambda _: None,
    "terminate": lambda shop: shop.end_sessions(OF_DJANGO),
    "longer pause": lambda shop: time.sleep(3 * shop.is_brief),
    "idle timeout": _time_out,
    "restart": lambda shop: shop.server.restart(immediate=False),
    "password": lambda shop: shop.change_login(),
    "password and renewal": _renew,
}


def _fault(age, earlier, task, *, is_request_kept):
    """How the task did worse than the request, or than a new session would have."""
    seconds = AGES[age].get("CONN_MAX_AGE")
    seconds = math.inf if seconds is None else seconds
    if task is None:
        return "failed"
    if task["pid"] == earlier["pid"]:
        return "too old" if task["began"] - task["opened"] > seconds + MARGIN_SECONDS / 2 else None
    could_keep = task["began"] + MARGIN_SECONDS < min(earlier["began"] + KEPT_SECONDS, earlier["opened"] + seconds)
    return "reconnected" if is_request_kept and could_keep else None


@pytest.mark.scenario
@pytest.mark.parametrize(("age", "has_checks"), SETTINGS)
def test_no_task_does_worse_than_a_request(tmp_path, age, has_checks):
    """Each event happens between two calls of each kind. A task has one attempt."""
    database, faults = AGES[age] | {"CONN_HEALTH_CHECKS": has_checks}, {}
    with new_shop(tmp_path) as shop:
        shop.is_brief = age == "3"
        requests, tasks = shop.requests(database), shop.tasks()
        shop.worker(database)
        for event, happen in EVENTS.items():
            if event == "idle timeout":
                shop.sql("alter role shop set idle_session_timeout = '2s'")
                shop.end_sessions(OF_DJANGO)
            eventually(lambda: all(requests(KINDS)), what="working requests")
            earlier_tasks = tasks(KINDS)
            assert all(earlier_tasks), event
            shop.sql("alter role shop reset idle_session_timeout")
            pids = shop.sessions("application_name = 'requests'")
            time.sleep(1)  # the pause is what this tests
            if age == "0":
                eventually(lambda: not shop.sessions(OF_TASKS), what="the end of the tasks' sessions")
            happen(shop)
            for kind, earlier, request, task in zip(KINDS, earlier_tasks, requests(KINDS), tasks(KINDS), strict=True):
                if fault := _fault(age, earlier, task, is_request_kept=request is not None and request["pid"] in pids):
                    faults[event, kind] = fault
    assert faults == {}


ERRORS_OF_SUCCESSES = """
select a ->> 'reference' from seapost.event as e, seapost.task_read_v1(e.event_id) as r,
    json_array_elements(r.attempts::json) as a
where r.status = 'acknowledged' and a ->> 'code' <> 'lease_expired'"""


@pytest.mark.scenario
@pytest.mark.parametrize("queue", KINDS)
def test_a_restart_fails_only_the_tasks_that_it_interrupts(tmp_path, queue):
    """Each has one attempt. Four run at once, and a thread whose task has just succeeded may start one more."""
    with new_shop(tmp_path) as shop, ThreadPoolExecutor(1) as thread:
        tasks, worker = shop.tasks(), shop.worker(AS_THE_GUIDE)
        assert all(tasks([queue] * 4))
        backlog = thread.submit(tasks, [queue] * 60, 0.1)
        eventually(lambda: len(shop.calls) >= 16, what="the backlog", deadline_seconds=60)
        shop.server.stop()
        eventually(lambda: any("unavailable" in line for line in [*worker.stderr]), deadline_seconds=60)
        time.sleep(1)  # the outage
        shop.server.start()
        assert backlog.result().count(None) <= 8
        assert len(shop.calls) == 64
        assert shop.sql(ERRORS_OF_SUCCESSES) == []


@pytest.mark.req("DLV-27")
@pytest.mark.scenario
def test_an_outage_before_an_atomic_task_starts_keeps_its_one_attempt(tmp_path):
    """A lock holds the transaction's first statement, until its session ends as at a restart."""
    with new_shop(tmp_path) as shop, ThreadPoolExecutor(1) as thread:
        tasks, _ = shop.tasks(), shop.worker(AS_THE_GUIDE)
        assert all(tasks(["atomic"]))
        with connect(shop.server.dsn("shop")) as blocker:
            blocker.execute("lock table seapost.inbox_receipt")
            second = thread.submit(tasks, ["atomic"])
            blocked = f"{OF_TASKS} and wait_event_type = 'Lock'"
            eventually(lambda: shop.sessions(blocked), what="the task's transaction", deadline_seconds=60)
            shop.end_sessions(blocked)
        assert all(second.result())
        assert len(shop.calls) == 2


@pytest.mark.scenario
def test_the_workers_own_connections_follow_the_backends_login(tmp_path):
    """The user name changes too, as with Vault. Delivery, the listener, ticks and maintenance all go on."""
    with new_shop(tmp_path) as shop:
        shop.configure("SEAPOST = {'SETTINGS': {'maintenance': {'delete_after_days': 30, 'every_seconds': 1}}}")
        tasks, worker = shop.tasks(), shop.worker(AS_THE_GUIDE)
        assert all(tasks(KINDS))
        shop.sql("create role shop_2 login in role shop; alter role shop nologin")
        shop.change_login("shop_2")
        shop.end_sessions()
        passes = "".join(worker.stderr).count("maintenance.finished")
        assert all(tasks(KINDS))
        eventually(lambda: shop.sessions("application_name = 'seapost-listener'"), what="the listener")
        eventually(lambda: "".join(worker.stderr).count("maintenance.finished") > passes + 1, what="maintenance")
        assert "token-" not in "".join(worker.stderr)


def test_a_password_file_is_read_for_each_connection_and_a_failing_source_is_a_failure_to_connect(tmp_path):
    """The manual advises the first for a worker outside Django. The second is what pools and the listener retry."""
    with new_shop(tmp_path) as shop:
        (file := tmp_path / "passwords").touch(0o600)
        dsn = make_conninfo(shop.site.database.dsn, passfile=str(file))
        for _ in range(2):
            shop.change_login()
            file.write_text(f"*:*:*:shop:{shop.password}")
            sessions.connect(dsn).close()
        follow_login(dsn, lambda: {}["the secret"])
        with pytest.raises(OperationalError, match=r"raised KeyError$"):
            sessions.connect(dsn)


def _burst(tasks):
    calls = tasks(["default", "mail", "images"] * 8, 0.5)
    assert all(calls)
    return calls


@pytest.mark.scenario
@pytest.mark.parametrize("workers", [1, 2])
def test_after_a_burst_a_small_site_gets_its_connections(tmp_path, workers):
    """The server has room for the workers' pools and for the site, but not also for all the tasks' connections."""
    with new_shop(tmp_path, max_connections=str(20 * workers), superuser_reserved_connections="2") as shop:
        requests, tasks = shop.requests({}), shop.tasks()
        for _ in range(workers):
            shop.worker(AS_THE_GUIDE)
        _burst(tasks)
        eventually(lambda: len(shop.sessions(OF_TASKS)) <= workers, deadline_seconds=KEPT_SECONDS - 5)
        assert all(requests(["first", "second", "third"], 0.3))


@pytest.mark.scenario
@pytest.mark.parametrize(("mode", "size"), [("session", 20), ("transaction", 4)])
def test_behind_a_pooler_a_worker_keeps_no_connection(tmp_path, mode, size):
    """In session mode, the site would wait for it. The pooler's own list of clients shows whether one is left."""
    with new_shop(tmp_path) as shop:
        direct = make_conninfo(shop.site.database.dsn, password=shop.password)
        with pgbouncer.running(direct, prepared=False, mode=mode, size=size) as pooler:
            address = {"HOST": "127.0.0.1", "PORT": pooler.port}
            requests, tasks = shop.requests(address), shop.tasks()
            shop.worker(AS_THE_GUIDE | address)
            ports = {one["address"][1] for one in _burst(tasks)}
            eventually(lambda: not ports & pooler.clients(), deadline_seconds=KEPT_SECONDS - 5)
            assert all(requests(["first", "second", "third"], 0.3))
