"""A task's limit holds in real workers, and their code decides it."""

import json
from datetime import timedelta
from types import SimpleNamespace

import pytest

import seapost
from seapost.errors import InvalidSetting
from seapost.testing import run_until_idle
from tests.kit import commands
from tests.kit.documents import ROOT, PageRun
from tests.kit.eventually import eventually

pytestmark = pytest.mark.req("TSK-28")

TASKS = """
jobs = seapost.Queue()

@jobs.task({})
def sync(name: str, account: str = "hunter2"):
    note(name)
    wait(name)
"""
PROGRAM = """
import subprocess, sys
jobs = seapost.Queue()
STUBBORN = "import signal, time; signal.signal(signal.SIGTERM, signal.SIG_IGN); print(flush=True); time.sleep(600)"

@jobs.task(limit=1, process=True)
def encode(name: str):
    if name == "first":
        program = subprocess.Popen([sys.executable, "-c", STUBBORN], stdout=subprocess.PIPE)
        program.stdout.readline()
        note(program.pid)
        program.wait()
    else:
        state = subprocess.run(["ps", "-o", "stat=", "-p", open("notes").read().strip()], capture_output=True).stdout
        note("gone" if state.strip()[:1] in (b"", b"Z") else "running")
"""
BLOCKED = "select count(*) from seapost.delivery_ready where blocked"


def test_the_example_of_the_manual_synchronizes_each_account_when_it_is_ready(database, tmp_path):
    """Jobs under the limit run one after another, and a snoozing job leaves them alone."""
    ready, imported, jobs = set(), [], seapost.Queue()
    names = {"jobs": jobs, "bank": SimpleNamespace(has_statement=ready.__contains__, import_statement=imported.append)}
    with PageRun(ROOT / "docs/tasks/limits.md", tmp_path, names=names, tab="Queue") as page:
        page.run()
    database.route(jobs)
    with database.connect() as connection:
        for task, account in [("fetch_statement", 1), ("synchronize", 2)] * 2:
            names[task].enqueue(connection, account)
    assert (run_until_idle(database, jobs).waiting, imported) == (2, [2, 2])
    ready.add(1)
    run_until_idle(database, jobs, advance=timedelta(seconds=30))
    assert imported == [2, 2, 1, 1]


def test_position_name_default_and_text_give_one_key():
    """None is a value, and another task counts apart unless it is of the same group."""
    jobs = seapost.Queue()
    one, other, first, second = (
        jobs.task(name=name, limit=1, per="account", limit_group=group)(lambda note="", account=7: (note, account))
        for name, group in [("one", None), ("other", None), ("first", "one"), ("second", "one")]
    )
    same = [one.event(), one.event("x", 7), one.event(account=7), one.event(account="7")]
    apart = [one.event(), one.event(account=8), one.event(account=None), other.event(), first.event()]
    assert [len({event.limit for event in events}) for events in (same, apart)] == [1, 5]
    assert first.event().limit == second.event().limit


def test_a_failure_task_obeys_its_limit(database, column):
    """Its job is stored with its key, so a claim blocks it without an attempt."""
    jobs = seapost.Queue(max_attempts=1)
    alert = jobs.task(name="alert", limit=1, per="account")(lambda account: account)
    charge = jobs.task(name="charge", on_failure=alert)(lambda amount, account: account / amount)
    database.route(jobs)
    with database.connect() as connection:
        charge.enqueue(connection, 0, 7)
    assert run_until_idle(database, jobs).acknowledged == 1
    [envelope] = column("select envelope from seapost.event where aggregate_kind = 'alert'")
    assert json.loads(envelope)["payload"]["limit"] == alert.event(7).limit


@pytest.mark.parametrize(
    ("options", "words"),
    [
        ({"limit": 0}, "limit: must be an integer from 1 to 1000"),
        ({"limit": True}, "limit: must be an integer"),
        ({"per": "account"}, "per: sync also needs a limit"),
        ({"limit_group": "bank"}, "limit_group: sync also needs a limit"),
        ({"limit": 1, "per": "acount"}, "per: must name one parameter of sync"),
        ({"limit": 1, "per": ["account"]}, "per: must name one parameter"),
        ({"limit": 1, "limit_group": 1}, "limit_group: must be a name"),
        ({"limit": 2, "limit_group": "bank"}, "book and sync count together"),
        ({"limit": 1, "limit_group": "bank", "per": "account"}, "book and sync count together"),
        ({"limit": 1, "limit_group": "post office"}, "mail and sync count together"),
    ],
)
def test_a_limit_that_cannot_hold_is_refused(options, words):
    """The name stays free for a right declaration."""
    jobs, other = seapost.Queue(), seapost.Queue("other")
    jobs.task(name="book", limit=1, limit_group="bank")(lambda: None)
    other.task(name="mail", limit=1, limit_group="post office")(lambda: None)
    with pytest.raises(InvalidSetting, match=words):
        jobs.task(name="sync", **options)(lambda account: account)
    assert jobs.task(name="sync", limit=1, limit_group="bank")(lambda account: account).event(1).limit


@pytest.mark.req("TSK-30", "TSK-33")
def test_two_workers_share_a_limit_and_operators_see_what_a_job_waits_for(fleet, tmp_path):
    """Waiting is healthy, and shows no argument."""
    fleet.deploy(TASKS.format('limit=1, per="account"'))
    first, second, _ = fleet.enqueue("sync", "a", "b", "c")
    fleet.worker(), fleet.worker()
    fleet.notes(at_least=1)
    eventually(lambda: fleet.column(BLOCKED) == [2])
    status, job = (
        commands.seapost(*words, folder=tmp_path, env=fleet.env).stdout
        for words in (["status"], ["event", "show", str(second)])
    )
    assert (status.startswith("Healthy"), "2 wait for their limit" in status) == (True, True), status
    assert ("It waits for its limit of 1 at once" in job, f"{first} (sync, running)" in job) == (True, True), job
    assert ("hunter2" in status + job, fleet.notes()) == (False, ["a"])
    fleet.open("a")
    assert fleet.notes(at_least=2) == ["a", "b"]
    fleet.open("b"), fleet.open("c"), fleet.finish()
    assert fleet.column("select count(*) from seapost.delivery_attempt_start") == [3]


@pytest.mark.req("TSK-31")
@pytest.mark.scenario
def test_a_limit_that_is_added_and_removed_again_leaves_the_backlog_free(fleet):
    """These jobs have no stored key, so only the queue knows that the first worker has given them one."""
    fleet.deploy(TASKS.format(""))
    fleet.enqueue("sync", "a", "b", "c", "d")
    fleet.deploy(TASKS.format("limit=1"))
    with fleet.worker():
        eventually(lambda: fleet.column(BLOCKED) == [3], deadline_seconds=60)
        assert fleet.notes(at_least=1) == ["a"]
    fleet.connection.execute("update seapost.delivery_lease set expires_at = now()")
    fleet.connection.execute("delete from seapost.inbox_owner")
    fleet.deploy(TASKS.format(""))
    fleet.worker()
    assert fleet.notes(at_least=5) == ["a", "a", "b", "c", "d"]


@pytest.mark.req("TSK-29")
@pytest.mark.scenario
def test_a_job_in_a_process_counts_until_its_programs_are_gone(fleet):
    """The program of a cancelled job ignores SIGTERM."""
    fleet.deploy(PROGRAM)
    first, _ = fleet.enqueue("encode", "first", "second")
    fleet.worker(), fleet.worker()
    fleet.notes(at_least=1)
    with fleet.connection.transaction():
        assert fleet.names["encode"].cancel(fleet.connection, first)
    fleet.finish()
    assert fleet.notes()[1:] == ["gone"]
