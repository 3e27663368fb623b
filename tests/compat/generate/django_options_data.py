"""Writes `stored/RELEASE/django_options.tar.xz`: Django's jobs with stored options, a unique key and a checkpoint."""

import sys
from pathlib import Path

from tests.compat.installation import empty
from tests.kit.commands import Running
from tests.kit.eventually import eventually

SETTINGS = """
SECRET_KEY = "opens nothing"
INSTALLED_APPS = ["seapost.django", "jobs"]
DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", "NAME": "postgres", "USER": "postgres"}}
TASKS = {
    "default": {"BACKEND": "seapost.django.tasks.SeapostBackend", "OPTIONS": {"CORRELATION_ID": "jobs.REQUEST"}}
}
"""
PACKAGE = """
from contextvars import ContextVar

REQUEST = ContextVar("request")
"""
TASKS = """
import os

from django.db import connection

from jobs import REQUEST
from seapost import Retry
from seapost.django.tasks import options, resume, step

try:
    from django.tasks import task
except ImportError:
    from django_tasks import task

def note(text):
    with connection.cursor() as cursor:
        cursor.execute("insert into notes values (%s, %s)", [text, REQUEST.get()])

@options(max_attempts=1)
@task
def apologize(user):
    note(f"sorry {user}")
    raise KeyError(user)

def charge(user, amount):
    note(f"charge {user}")
    raise KeyError(user)

charge = task(charge)
if "STORING" in os.environ:  # today's worker knows the options only from the stored job
    charge = options(max_attempts=2, backoff_seconds=600, on_failure=apologize)(charge)

@options(resumable=True)
@task
def load():
    for number in range(resume(0), 4):
        if number == 2 and "STORING" in os.environ:
            raise Retry(after_seconds=600)
        with step(number + 1):
            note(f"row {number}")
"""
ENQUEUE = """
import json
import django

django.setup()
from django.db import connection
from jobs.tasks import REQUEST, charge, load
from seapost.django.tasks import unique

connection.cursor().execute("create table notes (text text, request text)")
REQUEST.set("request-1")
print(json.dumps({"charge": unique(charge, 7).enqueue(7, amount=5).id, "load": load.enqueue().id}))
"""
READ = """
import json
import django

django.setup()
from django.db import transaction
from jobs.tasks import charge, load
from seapost import AlreadyEnqueued
from seapost.django.tasks import progress, unique

ids, holder = json.load(open("client.json")), None
with transaction.atomic():
    try:
        unique(charge, 7).enqueue(7, amount=5)
    except AlreadyEnqueued as running:
        holder = str(running.event_id)
    transaction.set_rollback(True)
statuses = [task.get_result(ids[task.name]).status for task in (charge, load)]
print(json.dumps({"statuses": statuses, "progress": progress(load, ids["load"]), "holder": holder}))
"""
RETRYING = "select from seapost.outbox_deliveries where status = 'pending' and attempt_count = 1"


def write(site):
    """Both jobs have had one attempt."""
    (site.folder / "jobs").mkdir()
    files = {"settings": SETTINGS, "jobs/__init__": PACKAGE, "jobs/tasks": TASKS, "enqueue": ENQUEUE, "read": READ}
    for name, text in files.items():
        (site.folder / f"{name}.py").write_text(text, encoding="utf-8")
    site.env |= {"DJANGO_SETTINGS_MODULE": "settings", "STORING": "1"}
    site.run("python -m django migrate")
    site.client = site.run("python enqueue.py").document
    with Running("-m", "django", "seapost_worker", folder=site.folder, env=site.env, program=Path(sys.executable)):
        eventually(lambda: len(site.rows("postgres", RETRYING)) == 2)


if __name__ == "__main__":
    with empty() as installation:
        write(installation)
        installation.save(Path(sys.argv[1], "django_options.tar.xz"))
