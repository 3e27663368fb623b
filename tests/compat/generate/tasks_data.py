"""Writes `stored/RELEASE/tasks.tar.xz`: a Django project with every key of `OPTIONS`, and its waiting tasks."""

import sys
from pathlib import Path

import psycopg

from tests.compat.installation import empty

SETTINGS = """
SECRET_KEY = "opens nothing"
INSTALLED_APPS = ["seapost.django", "jobs"]
DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", "NAME": "postgres", "USER": "postgres"}}
TASKS = {
    "default": {
        "BACKEND": "seapost.django.tasks.SeapostBackend",
        "QUEUES": ["default", "Once"],
        "OPTIONS": {
            "ATOMIC_QUEUES": ["Once"],
            "MAX_ATTEMPTS": {"Once": 2},
            "CONCURRENCY": 2,
            "TIMEOUT_SECONDS": {"default": 30},
            "SCHEDULES": {"jobs.tasks.note": "0 0 1 1 *"},
        },
    }
}
"""
TASKS = """
from django.db import connection

try:
    from django.tasks import task
except ImportError:
    from django_tasks import task

@task
def note(value="tick", *, fails=False):
    connection.cursor().execute("insert into notes values (%s)", [repr(value)])
    assert not fails
    return value
"""
ENQUEUE = """
from datetime import UTC, datetime, timedelta
import django

django.setup()
from jobs.tasks import note

note.enqueue({"z": 1.0, "a": [2**63, "Zoë"]})
note.using(queue_name="Once").enqueue(value="atomic")
note.using(queue_name="Once").enqueue("rolled back", fails=True)
note.using(run_after=datetime.now(UTC) + timedelta(days=9 * 365)).enqueue("deferred")
"""


def write(site):
    """No worker has run."""
    (site.folder / "seapost.toml").write_text('[database]\ndsn = "user=postgres"\n', encoding="utf-8")
    (site.folder / "jobs").mkdir()
    for name, text in {"settings": SETTINGS, "jobs/__init__": "", "jobs/tasks": TASKS, "enqueue": ENQUEUE}.items():
        (site.folder / f"{name}.py").write_text(text, encoding="utf-8")
    with psycopg.connect(site.dsn("postgres")) as connection:
        connection.execute("create table notes (text text)")
    for line in ("python -m django migrate", "python enqueue.py"):
        site.run(line, DJANGO_SETTINGS_MODULE="settings")


if __name__ == "__main__":
    with empty() as installation:
        write(installation)
        installation.save(Path(sys.argv[1], "tasks.tar.xz"))
