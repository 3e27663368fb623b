"""A task that a worker has but cannot run waits like an unknown one, and says why."""

import signal

import pytest

from tests.django_tasks import test_celery_tasks as celery
from tests.django_tasks.test_task_logs import MIGRATE
from tests.kit.eventually import eventually_row

pytestmark = pytest.mark.req("SET-39", "DJG-01")

SETTINGS = """
TASKS = {"default": {"BACKEND": "seapost.django.tasks.SeapostBackend", "OPTIONS": {"MAX_ATTEMPTS": 1}}}
QUICK = {f"backoff_{one}_seconds": 0.2 for one in ("min", "base", "max")}
SEAPOST = {"SETTINGS": {"destinations": {"tasks-default": QUICK}}}
"""
MODULE = """import os
from django.conf import settings
from django.tasks import task
{}

@task
def run():
    pass
"""
UNFIT = """
from django.tasks import task

@task
def run(colour):
    pass
"""
FAULTS = {  # the module in the worker's release, the cause and the stored message
    "library": (
        MODULE.format("import pdf_library"),
        "import_failed-ModuleNotFoundError",
        "ModuleNotFoundError at jobs/library.py:4",
    ),
    "setting": (MODULE.format("settings.KEY"), "import_failed-AttributeError", "AttributeError at jobs/setting.py:4"),
    "variable": (MODULE.format("os.environ['UNSET']"), "import_failed-KeyError", "KeyError at jobs/variable.py:4"),
    "syntax": (MODULE.format("def"), "import_failed-SyntaxError", "SyntaxError at syntax.py:4"),
    "unfit": (UNFIT, "arguments_unfit", "run() missing 1 required positional argument: 'colour'"),
    "renamed": ("", "no_handler", "The task jobs.renamed:run was not found"),
    "removed": (None, "no_handler", "The task jobs.removed:run was not found"),
}
TRIED_TWICE = """
select 1 from (select from seapost.outbox_delivery_errors group by event_id having count(*) > 1) as t
having count(*) = {}"""
SHOW = """
import asyncio
from jobs.unfit import run
from seapost import runtime
from seapost.django import project

for one in asyncio.run(runtime.Operator(settings=project.settings()).deliveries(messages=True)).items:
    error = run.get_backend().get_result(str(one.event_id)).errors[0]
    print(one.state, one.cause, one.error_message, error.exception_class_path, error.traceback, sep="|")
"""
KINDS = """
import functools
from django.db import transaction
from django.tasks import task
from seapost.django.tasks import options

def with_client(function):
    @functools.wraps(function)
    def call(*args, **kwargs):
        return function("client", *args, **kwargs)
    return call

@task
def bare(account): pass

@task
async def awaited(account): pass

@task
@transaction.atomic
def decorated(account): pass

@task
@with_client
def injected(client, account): pass

@options(resumable=True)
@task
def resumable(account): pass

@options(process=True)
@task
def in_child(account): pass

@task
@with_client
def faulty(client, account, full): len(account)

@task
def recursive(account, full): recursive.call()
"""
UNFIT_KINDS = ("bare", "awaited", "decorated", "injected", "resumable", "in_child")
LIST = """
import asyncio
from seapost import runtime
from seapost.django import project

for one in asyncio.run(runtime.Operator(settings=project.settings()).deliveries(messages=True)).items:
    print(one.state, one.cause, one.error_message, sep="|")
"""


def fail_twice(site, names):
    """Enqueue with sound modules, and let a worker with the faulty ones try. Return `status` and the worker's log."""
    site.write(SETTINGS, **dict.fromkeys(names, MODULE.format("")))
    calls = "".join(f"import jobs.{name}; jobs.{name}.run.enqueue()\n" for name in names)
    site.manage("shell", "-c", MIGRATE + calls)
    for name in names:
        (site.folder / "jobs" / f"{name}.py").unlink()
    site.write(SETTINGS, **{name: FAULTS[name][0] for name in names if FAULTS[name][0] is not None})
    with site.worker() as worker:
        eventually_row(site.database.connect(autocommit=True), TRIED_TWICE.format(len(names)), deadline_seconds=60)
        status = site.manage("seapost", "status")
        worker.signal(signal.SIGTERM)
        return " ".join(status.split()), worker.finish().stderr


@pytest.mark.scenario
def test_each_fault_has_its_own_cause_and_uses_no_attempt(site):
    """With one attempt allowed, each is tried again. Only a task that is not there is a warning, as in any rollout."""
    _, log = fail_twice(site, FAULTS)
    site.write(SETTINGS, **dict.fromkeys(FAULTS, MODULE.format("")))
    shown = site.manage("shell", "-c", SHOW)
    for name, (_, cause, message) in FAULTS.items():
        assert f"retrying|{cause}|{message}|" in shown
        records = [one for one in log.splitlines() if f'"task": "jobs.{name}.run"' in one and '"reference"' in one]
        assert {'"level": "error"' in one for one in records} == {cause != "no_handler"}, records
    assert "|builtins.ModuleNotFoundError|ModuleNotFoundError at jobs/library.py:4\n" in shown
    assert "No module named 'pdf_library'" in log
    assert "pdf_library" not in shown


@pytest.mark.slow
def test_a_job_with_the_argument_of_a_newer_release_waits(site):
    """As after a rollback, for each kind of task. A `TypeError` of the task's own code still uses its one attempt."""
    site.write(SETTINGS, tasks=KINDS)
    names = (*UNFIT_KINDS, "faulty", "recursive")
    calls = "".join(f"tasks.{name}.enqueue(7, full=True)\n" for name in names)
    site.manage("shell", "-c", f"{MIGRATE}from jobs import tasks\n{calls}")
    with site.worker():
        admin = site.database.connect(autocommit=True)
        eventually_row(admin, TRIED_TWICE.format(len(UNFIT_KINDS)), deadline_seconds=60)
    shown = site.manage("shell", "-c", LIST)
    for name in UNFIT_KINDS:
        assert f"retrying|arguments_unfit|{name}() got an unexpected keyword argument 'full'" in shown
    assert (
        sum(one.startswith("quarantined|") and "|TypeError at jobs/tasks.py" in one for one in shown.split("\n")) == 2
    )


@pytest.mark.scenario
@pytest.mark.parametrize(
    ("name", "error", "advice"),
    [
        ("library", "ModuleNotFoundError at jobs/library.py:4", "Importing the task's module raised"),
        ("unfit", "arguments_unfit", "stored arguments do not fit"),
    ],
)
def test_status_names_the_fault(site, name, error, advice):
    """It does not advise deploying a handler."""
    status, _ = fail_twice(site, [name])
    assert f"(last error: {error})" in status
    assert advice in status
    assert "Deploy a handler" not in status


@pytest.mark.scenario
def test_celerys_task_names_the_fault_at_each_attempt(site):
    """A worker with the transport refuses to start. One with the relay imports a task only if one is left over."""
    module = "import celery\n{}\n@celery.shared_task\ndef run(): pass"
    site.write(celery.SETTINGS, __init__=celery.APP, tasks=module.format(""))
    site.manage("shell", "-c", MIGRATE + "from jobs.tasks import run; run.delay()")
    site.write(celery.SETTINGS, __init__=celery.APP, tasks=module.format("import pdf_library"))
    assert "No module named 'pdf_library'" in site.manage("seapost_worker", code=1)
    relay = celery.APP.replace('"jobs"', '"jobs", amqp="seapost.django.celery:Relay"')
    site.write(SETTINGS + "TASKS['default']['QUEUES'] = ['default', 'celery']", __init__=relay)
    with site.worker():
        eventually_row(admin := site.database.connect(autocommit=True), TRIED_TWICE.format(1), deadline_seconds=60)
    stored = admin.execute("select distinct error_message from seapost.outbox_delivery_errors").fetchall()
    assert stored == [("ModuleNotFoundError at jobs/tasks.py:2",)]
