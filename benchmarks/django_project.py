"""One Django project with a given queue, for `in_django`. It also runs on the rivals' interpreter, without Seapost.

The arguments are the queue's name and the connection string of an empty database. Each line of standard input names a
function and its number of repetitions, and is answered when that has run.
"""
# pyright: basic
# Django has no types of its own.

import io
import sys
import unittest
from importlib import import_module
from typing import Any, Final
from uuid import uuid4

import django
from django.apps import apps
from django.conf import settings
from django.core.management import call_command
from django.test import TransactionTestCase
from django.test.utils import setup_test_environment
from psycopg.conninfo import conninfo_to_dict

QUEUES: Final = {
    "django": (None, None),
    "seapost": ("seapost.django", "seapost.django.tasks.SeapostBackend"),
    "django-tasks-db": ("django_tasks_db", "django_tasks_db.DatabaseBackend"),
    "procrastinate": ("procrastinate.contrib.django", None),
}
"""The app of each, and its backend for `django.tasks`."""


class Unrelated(TransactionTestCase):
    """A test that uses no queue."""

    def runTest(self) -> None:  # noqa: N802 - unittest's name
        """Write one row."""
        apps.get_model("auth.Group").objects.create(name="staff")


def export() -> None:
    """The task."""


def migrate(_: int) -> None:
    """Create the tables of Django's apps and of the queue."""
    call_command("migrate", verbosity=0, stdout=sys.stderr)


def tests(count: int) -> None:
    """Run the test, with the flush that follows it."""
    result = unittest.TextTestRunner(io.StringIO()).run(unittest.TestSuite(Unrelated() for _ in range(count)))
    if not result.wasSuccessful():
        raise RuntimeError([*result.errors, *result.failures][0][1])


def unique(count: int) -> None:
    """Enqueue jobs with new unique keys, outside `atomic`."""
    keys = [uuid4().hex for _ in range(count)]
    if apps.is_installed("seapost.django"):
        task, keyed = import_module("django.tasks").task(export), import_module("seapost.django.tasks").unique
        for key in keys:
            keyed(task, key).enqueue()
    else:
        app: Any = import_module("procrastinate.contrib.django").app
        for key in keys:
            app.configure_task("export", queueing_lock=key).defer()


def main() -> None:
    """Set up the project as under a test runner, and answer requests."""
    (app, backend), options = QUEUES[sys.argv[1]], conninfo_to_dict(sys.argv[2])
    name = options.pop("dbname")
    database = {"ENGINE": "django.db.backends.postgresql", "NAME": name, "OPTIONS": options, "TEST": {"NAME": name}}
    own = [f"django.contrib.{one}" for one in ("admin", "auth", "contenttypes", "sessions")]
    settings.configure(
        DATABASES={"default": database},
        INSTALLED_APPS=[*own, app] if app else own,
        TASKS={"default": {"BACKEND": backend}} if backend else {},
        TIME_ZONE="UTC",
    )
    django.setup()
    setup_test_environment()
    functions = {one.__name__: one for one in (migrate, tests, unique)}
    for line in sys.stdin:
        function, count = line.split()
        functions[function](int(count))
        print("done", flush=True)


if __name__ == "__main__":
    main()
