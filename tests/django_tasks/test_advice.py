"""A Django project is told the commands that it can type."""

import re

import pytest

pytestmark = pytest.mark.req("DJG-01")

SETTINGS = """
SCHEDULES = {f"jobs.tasks.{name}": "@daily" for name in ("first", "second", "third")}
TASKS = {"default": {"BACKEND": "seapost.django.tasks.SeapostBackend", "OPTIONS": {"SCHEDULES": SCHEDULES}}}
"""
TASKS = """
from django.tasks import task

@task
def first(text=""): ...

@task
def second(): ...

@task
def third(): ...
"""
TEXT = "see: seapost status, or `seapost migrate --app APP`"
OTHER_PLACES = """
import asyncio
from seapost.django import project
from seapost.telemetry.log_events import LogEvent
from seapost.telemetry.logging import get_logger
from seapost.telemetry.sink import SINK
from jobs.tasks import first
from tests.db.console.test_task_search import console
from tests.kit.html_pages import read
from types import SimpleNamespace

print("ID", first.enqueue(text={text!r}).id)
get_logger("seapost.periodic").error(LogEvent.TASK_FAILING, advice="`seapost delivery list` has the errors.")
SINK.flush()
print(asyncio.run(read(console(SimpleNamespace(dsn=project.dsn())), "/")))
"""
FOREIGN = re.compile(r"`Worker`|--app|\bAPP\b|(?<!manage\.py )seapost [a-z]")


@pytest.fixture
def scheduled(site):
    """A project with three schedules, whose worker has not started."""
    site.write(SETTINGS, tasks=TASKS)
    site.manage("migrate")
    return site


@pytest.mark.scenario
@pytest.mark.req("PER-01")
def test_schedules_without_a_worker_get_one_advice(scheduled):
    """The verdict counts them."""
    said = scheduled.manage("seapost", "status")
    assert "3 schedules" in said.splitlines()[0]
    assert [line for line in said.splitlines() if "No process runs it" in line] == [
        (
            "each schedule: No process runs it. Start `manage.py seapost_worker`. If the code has dropped this "
            "schedule, run `manage.py migrate`."
        )
    ]
    assert FOREIGN.findall(said) == []


@pytest.mark.scenario
def test_logs_the_console_and_commands_name_manage_py_but_leave_data_alone(scheduled):
    """An argument that reads like advice stays as it is."""
    said = scheduled.manage("shell", "-c", OTHER_PLACES.format(text=TEXT))
    assert (said.count("No process runs it"), "`manage.py seapost delivery list` has" in said) == (1, True)
    status = scheduled.manage("seapost", "status")
    assert "Start your worker: `manage.py seapost_worker`. If" in status
    assert FOREIGN.findall(said + status + scheduled.manage("seapost", "doctor")) == []
    assert TEXT in scheduled.manage("seapost", "event", "show", re.findall(r"ID (\S+)", said)[0], "--payload")


@pytest.mark.scenario
def test_a_dry_run_prints_the_sql_unchanged(site, empty_database):
    """Functions have advice in their messages, and their checksums must hold."""
    site.write(SETTINGS, tasks=TASKS)
    said = site.manage("seapost", "migrate", "--dry-run", "--dsn", empty_database.dsn)
    assert ("`seapost " in said, "`manage.py seapost " in said) == (True, False)


def test_a_queues_name_suggests_its_destination(site):
    """Before the worker connects."""
    site.write(SETTINGS, tasks=TASKS)
    assert "Did you mean tasks-default?" in site.manage("seapost_worker", "--destination", "default", code=1)
    assert "other.url: must be set" in site.manage("seapost_worker", "--destination", "other", code=1)
