"""The options of Django's tasks in real workers, which are killed or cannot import a task."""

import signal

import pytest

from tests.django_tasks.test_task_options import APP, SETTINGS
from tests.kit.eventually import eventually

pytestmark = [pytest.mark.req("DJG-07"), pytest.mark.scenario]

TOOLS = """
import asyncio, os, sys, threading, time
from django.tasks import task
from seapost import AlreadyEnqueued
from seapost.django.tasks import options, unique

def record(text):
    with open("records", "a") as file:
        file.write(text + "\\n")

@task
def failed(name):
    record(f"hook {name}")
"""
PAYMENT = """
from jobs.tools import *

@options(max_attempts=1, on_failure=failed)
@task
def pay(name):
    record(f"start {name}")
    threading.Event().wait()
"""
BROKEN = """
from jobs.tools import *

if "seapost_worker" in sys.argv:
    import only_the_web_image_has_this

@options(max_attempts=1, on_failure=failed)
@task
def train(rate, name): ...
"""
TIMED = """
from jobs.tools import *

@options(max_attempts=1, timeout_seconds=LIMIT)
@task(queue_name="atomic")
def recount():
    time.sleep(SECONDS)

@options(max_attempts=1, timeout_seconds=LIMIT)
@task
async def download():
    await asyncio.sleep(SECONDS)
"""
READ = """
from jobs.tasks import *
for one in map(download.get_backend().get_result, open("ids").read().split()):
    print("=>", one.status, *(error.exception_class_path for error in one.errors))
"""
CLICKS = """
from jobs.tools import *
together = threading.Barrier(6)

def click(key):
    together.wait()
    try:
        unique(failed, key).enqueue("x")
        record(f"stored {key}")
    except AlreadyEnqueued:
        record(f"joined {key}")

for key in range(10):
    threads = [threading.Thread(target=click, args=[key]) for _ in range(6)]
    [one.start() for one in threads], [one.join() for one in threads]
"""
UNFINISHED = "select 1 from seapost.outbox_deliveries where status in ('pending', 'leased')"


def deploy(site, settings, tasks, program):
    """Migrate, and run the program beside the tasks."""
    site.write(SETTINGS + settings, __init__=APP, tools=TOOLS, tasks=tasks)
    site.manage("migrate")
    (site.folder / "records").touch()
    site.manage("shell", "-c", f"exec({program!r}, {{}})")


def records(site):
    """What the tasks have noted."""
    return (site.folder / "records").read_text().splitlines()


def work_off(site):
    """Run a worker until every call has ended."""
    connection = site.database.connect(autocommit=True)
    with site.worker(SEAPOST_DISPATCHER_DRAIN_SECONDS="0"):
        eventually(lambda: not connection.execute(UNFINISHED).fetchone(), deadline_seconds=90)


@pytest.mark.req("DLV-27")
def test_a_killed_call_with_one_attempt_gets_its_hook_and_no_second_start(site):
    """Its queue has more attempts. A kill counts against calls that share a claim only if they have their marks."""
    deploy(site, "", PAYMENT, "from jobs.tasks import *; [pay.enqueue(name) for name in 'abcd']")
    with site.worker() as doomed:
        eventually(lambda: len(records(site)) == 4, deadline_seconds=60)
        doomed.signal(signal.SIGKILL)
        doomed.finish()
    connection = site.database.connect(autocommit=True)
    connection.execute("update seapost.delivery_lease set expires_at = now(); delete from seapost.inbox_owner")
    work_off(site)
    assert sorted(records(site)) == [f"{what} {name}" for what in ("hook", "start") for name in "abcd"]


def test_a_call_gets_its_hook_although_no_worker_can_import_it(site):
    """The hook finds its argument by the stored names."""
    settings = "SEAPOST = {'SETTINGS': {'destinations': {'tasks-default': {'rollout_seconds': 0}}}}"
    deploy(site, settings, BROKEN, "from jobs.tasks import *; train.enqueue(0.5, 'ada')")
    work_off(site)
    assert records(site) == ["hook ada"]


@pytest.mark.parametrize(
    ("queues", "own", "seconds", "expected"),
    [(600, 0.5, 600, "FAILED builtins.TimeoutError"), (2, 600, 6, "SUCCESSFUL")],
    ids=["shorter", "longer"],
)
def test_the_running_codes_timeout_replaces_the_queues(site, queues, own, seconds, expected):
    """The calls were enqueued by code with the opposite limit."""
    program = "from jobs.tasks import *; open('ids', 'w').write(f'{recount.enqueue().id} {download.enqueue().id}')"
    settings = f"OPTIONS['TIMEOUT_SECONDS'] = {queues}"
    deploy(site, settings, f"LIMIT, SECONDS = {queues}, 0\n{TIMED}", program)
    site.write(SETTINGS + settings, __init__=APP, tasks=f"LIMIT, SECONDS = {own}, {seconds}  # deployed\n{TIMED}")
    work_off(site)
    lines = site.manage("shell", "-c", READ).splitlines()
    assert [line for line in lines if line.startswith("=>")] == [f"=> {expected}"] * 2


@pytest.mark.req("TSK-07")
def test_of_simultaneous_clicks_outside_a_transaction_one_is_stored(site):
    """Each thread has its own connection."""
    deploy(site, "", "", CLICKS)
    assert sorted(records(site)) == sorted(f"{how} {key}" for key in range(10) for how in ["stored", *["joined"] * 5])
