"""Seapost without the extra `remote`: jobs need nothing more, and whatever does need more says so in one line."""

import json
import signal
from pathlib import Path

import pytest

from tests.install.environments import requirement
from tests.kit.eventually import eventually

pytestmark = pytest.mark.timeout(600)

PACKAGES_MAX = 24
REMOTE = {"aiohttp", "certifi", "cryptography", "pyjwt", "yarl"}
HTTP_DESTINATION = {"SEAPOST_DESTINATIONS_BILLING_URL": "https://billing.example"}
REFUSAL = "destinations.billing.url: https:// needs the `remote` extra: install `seapost[remote]` from the same"

JOBS = """
import pathlib, seapost, seapost.runtime

jobs = seapost.Queue()


@jobs.task
def touch(name: str):
    pathlib.Path(name).touch()


if __name__ == "__main__":
    with seapost.runtime.connect() as connection:
        touch.enqueue(connection, "done")
"""
TEST_JOBS = """
import pathlib, pytest, jobs
from seapost.testing import run_until_idle


@pytest.fixture
def seapost_application():
    return jobs.jobs


def test_it(seapost_database):
    with seapost_database.connect() as connection:
        jobs.touch.enqueue(connection, "tested")
    run_until_idle(seapost_database, jobs.jobs)
    assert pathlib.Path("tested").exists()
"""
DJANGO_PROJECT = {
    "manage.py": "from django.core.management import execute_from_command_line\nexecute_from_command_line()\n",
    "settings.py": """
import os
from psycopg.conninfo import conninfo_to_dict
server = conninfo_to_dict(os.environ["DSN"])
database = {name.upper(): server.get(name, "") for name in ("user", "password", "host", "port")}
DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", "NAME": server["dbname"], **database}}
INSTALLED_APPS = [f"django.contrib.{name}" for name in ("admin", "auth", "contenttypes", "messages", "sessions")]
INSTALLED_APPS += ["shop", "seapost.django", "seapost.django.admin"]
MIDDLEWARE = [
    "django.contrib.sessions.middleware.SessionMiddleware",
    "django.contrib.auth.middleware.AuthenticationMiddleware",
    "django.contrib.messages.middleware.MessageMiddleware",
]
processors = ["django.contrib.auth.context_processors.auth", "django.contrib.messages.context_processors.messages"]
TEMPLATES = [{"BACKEND": "django.template.backends.django.DjangoTemplates", "APP_DIRS": True}]
TEMPLATES[0]["OPTIONS"] = {"context_processors": [*processors, "django.template.context_processors.request"]}
SECRET_KEY, ROOT_URLCONF, ALLOWED_HOSTS, STATIC_URL = "test", "urls", ["*"], "/static/"
TASKS = {"default": {"BACKEND": "seapost.django.tasks.SeapostBackend"}}
CELERY_BROKER_TRANSPORT = "seapost.django.celery:Transport"
""",
    "urls.py": """
from django.contrib import admin
from django.urls import path
urlpatterns = [path("admin/", admin.site.urls)]
""",
    "shop/__init__.py": """
import celery
app = celery.Celery("shop")
app.config_from_object("django.conf:settings", namespace="CELERY")
app.autodiscover_tasks()
""",
    "shop/tasks.py": """
import celery, django.tasks, pathlib
@django.tasks.task
def of_django():
    pathlib.Path("django-done").touch()
@celery.shared_task
def of_celery():
    pathlib.Path("celery-done").touch()
""",
    "use.py": """
import django, re
django.setup()
from django.contrib.auth.models import User
from django.test import Client
from shop import tasks
tasks.of_django.enqueue()
tasks.of_celery.delay()
(browser := Client()).force_login(User.objects.create_superuser("ada"))
pages = set(re.findall(r'href="(/admin/seapost[^"]*)"', browser.get("/admin/").text))
assert "of_django" in "".join(browser.get(page, follow=True).text for page in pages)
""",
}


@pytest.fixture(scope="module")
def base(new_environment, form):
    """Seapost without any extra."""
    environment = new_environment("base")
    environment.install(requirement("seapost", form))
    return environment


@pytest.fixture(scope="module")
def frameworks(new_environment, form):
    """Seapost with the extras for Django, Celery and tests."""
    environment = new_environment("frameworks")
    environment.install(requirement("seapost", form, "celery", "testing"))
    assert environment.packages.isdisjoint(REMOTE)
    return environment


def _run_until(worker, *files: Path):
    with worker:
        eventually(lambda: not worker.is_running or all(map(Path.exists, files)), what="the jobs", deadline_seconds=60)
        worker.signal(signal.SIGTERM)
        done = worker.finish()
    assert (done.code, all(map(Path.exists, files))) == (0, True), done.stderr


def test_the_base_install_is_small(base):
    """It has no HTTP client, and neither of the other products."""
    assert len(base.packages) <= PACKAGES_MAX
    assert base.packages.isdisjoint(REMOTE)
    assert [path for name in ("orbit", "oceanway") for path in base.folder.rglob(name)] == []


def test_a_job_runs_and_is_operated_without_any_extra(base, folder, empty_database):
    """A worker with an HTTP destination refuses to start, and leaves the job for the next one."""
    (folder / "jobs.py").write_text(JOBS)
    options = {"folder": folder, "SEAPOST_DATABASE_DSN": empty_database.dsn}
    base.run("seapost", "migrate", "--app", "jobs:jobs", **options)
    base.run("python", "jobs.py", **options)

    worker = ("seapost", "dispatch", "--app", "jobs:jobs")
    [line] = base.run(*worker, code=3, **options, **HTTP_DESTINATION).stderr.splitlines()
    assert REFUSAL in line
    assert not (folder / "done").exists()

    _run_until(base.start(*worker, **options), folder / "done")
    for command in (["status"], ["doctor"], ["maintain", "--delete-after-days=30"]):
        assert json.loads(base.run("seapost", *command, "--json", **options).stdout)


def test_an_import_names_its_extra(base, folder):
    """The last line is the one that people read."""
    done = base.run("python", "-c", "from seapost.transport import HttpTransport", folder=folder, code=1)
    assert "HttpTransport needs the `remote` extra" in done.stderr.splitlines()[-1]


def test_a_django_project_runs_both_kinds_of_task_and_shows_them(frameworks, folder, empty_database):
    """Django's tasks, Celery's tasks and the admin. `seapost_worker` refuses an HTTP destination in one line."""
    (folder / "shop").mkdir()
    for name, text in DJANGO_PROJECT.items():
        (folder / name).write_text(text)
    options = {"folder": folder, "DSN": empty_database.dsn, "DJANGO_SETTINGS_MODULE": "settings"}
    frameworks.run("python", "manage.py", "migrate", **options)
    frameworks.run("python", "use.py", **options)

    worker = ("python", "manage.py", "seapost_worker")
    [line] = frameworks.run(*worker, code=1, **options, **HTTP_DESTINATION).stderr.splitlines()
    assert REFUSAL in line
    _run_until(frameworks.start(*worker, **options), folder / "django-done", folder / "celery-done")


def test_the_pytest_plugin_runs_a_job(frameworks, folder):
    """On the PostgreSQL server that the extra `testing` brings."""
    (folder / "jobs.py").write_text(JOBS)
    (folder / "test_jobs.py").write_text(TEST_JOBS)
    assert "1 passed" in frameworks.run("pytest", "-p", "seapost.testing.plugin", folder=folder).stdout
