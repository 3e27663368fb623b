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
from seapost.inbox.failures import ArgumentsUnfit

@task
def run():
    raise ArgumentsUnfit("It has no parameter colour")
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
    "unfit": (UNFIT, "arguments_unfit", "It has no parameter colour"),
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
