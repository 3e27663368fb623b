"""A worker runs a job to which a later release has added options, where `ARCHITECTURE.md` says to store them."""

import json
from importlib.util import find_spec
from uuid import uuid7

import pytest

from tests.compat.installation import empty
from tests.compat.rolling.deployments import Release
from tests.kit.eventually import eventually
from tests.kit.tree import ROOT

pytestmark = pytest.mark.skipif(not (find_spec("django.tasks") and find_spec("celery")), reason="needs both libraries")

SETTINGS = """
SECRET_KEY = "opens nothing"
INSTALLED_APPS = ["seapost.django"]
DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", "NAME": "postgres", "USER": "postgres"}}
TASKS = {"default": {"BACKEND": "seapost.django.tasks.SeapostBackend"}}
CELERY_BROKER_TRANSPORT = "seapost.django.celery:Transport"

from celery import Celery

app = Celery("jobs", include=["jobs"])
app.config_from_object("django.conf:settings", namespace="CELERY")
"""
JOBS = """
from celery import shared_task
from django.tasks import task

import seapost
from seapost.django.tasks import options

queue = seapost.Queue()

def note(text):
    with open("notes", "a") as file:
        print(text, file=file)

@queue.task
def queue_failed(name: str):
    note(f"{name} failed")

@queue.task(max_attempts=1, priority=5, on_failure=queue_failed)
def of_queue(name: str):
    note(name)
    raise KeyError

@task
def django_failed(name):
    note(f"{name} failed")

@options(max_attempts=1, on_failure=django_failed)
@task(priority=5)
def of_django(name):
    note(name)
    raise KeyError

@shared_task
def of_celery(name):
    note(name)
"""
ENQUEUE = """
import django

django.setup()
from jobs import *
from seapost.runtime import connect

of_django.enqueue("django")
of_celery.delay("celery")
with connect() as connection:
    of_queue.enqueue(connection, "queue")
"""
APPEND = "select seapost.outbox_append_v1(array[seapost.canonical_json_v1(%s::jsonb)])"
LANES = "select distinct seapost.delivery_priority_lane(event_type, envelope), aggregate_kind from seapost.event"


def _with_later_options(envelope):
    """A second job like this one."""
    event, event_id = json.loads(envelope), str(uuid7())
    options = event["payload"].get("task_options", {}) | {"added": {"slots": 2}}
    event["payload"] |= {"label": {"key": "acme", "task": "another"}, "task_options": options}
    return json.dumps(event | {"eventId": event_id, "aggregate": event["aggregate"] | {"id": event_id}})


@pytest.mark.slow
@pytest.mark.scenario(cases=1)
@pytest.mark.req("TSK-04", "DJG-07")
@pytest.mark.parametrize("is_released", [False, True], ids=["this release", "the last release"])
def test_added_options_change_nothing_for_a_worker_that_lacks_them(last_release, is_released):
    """The jobs of a `Queue`, of Django and of Celery run, and keep their priorities, attempts and failure tasks."""
    with empty() as site:
        for name, text in {"settings": SETTINGS, "jobs": JOBS, "enqueue": ENQUEUE}.items():
            (site.folder / f"{name}.py").write_text(text, encoding="utf-8")
        (site.folder / "manage.py").write_text("import django.core.management as m\nm.execute_from_command_line()\n")
        site.env |= {"DJANGO_SETTINGS_MODULE": "settings", "SEAPOST_DATABASE_DSN": site.dsn()}
        release = Release(site, last_release if is_released else ROOT)
        release.run("manage.py migrate")
        release.run("seapost migrate --app jobs:queue")
        release.run("enqueue.py")
        for (envelope,) in site.rows("postgres", "select envelope from seapost.event"):
            site.rows("postgres", APPEND, _with_later_options(envelope))
        assert len(site.rows("postgres", LANES)) == 3

        with release.running("manage.py seapost_worker"), release.running("seapost dispatch --app jobs:queue"):
            eventually(
                lambda: site.deliveries("postgres") == {"acknowledged": 6, "quarantined": 4}, deadline_seconds=60
            )
        expected = ["celery", "django", "django failed", "queue", "queue failed"]
        assert sorted((site.folder / "notes").read_text().splitlines()) == sorted(expected * 2)
