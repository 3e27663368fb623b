"""Writes `stored/RELEASE/celery.tar.xz`: a Django project on Seapost's transport, and Celery's unfinished messages."""

import sys
from pathlib import Path

from tests.compat.installation import empty
from tests.kit.commands import Running
from tests.kit.eventually import eventually

SETTINGS = """
SECRET_KEY = "opens nothing"
INSTALLED_APPS = ["seapost.django", "django_celery_results", "jobs"]
DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", "NAME": "postgres", "USER": "postgres"}}
TASKS = {"default": {"BACKEND": "seapost.django.tasks.SeapostBackend", "QUEUES": ["default", "mail"]}}
CELERY_BROKER_TRANSPORT = "seapost.django.celery:Transport"
CELERY_RESULT_BACKEND = "django-db"
"""
APP = """
from celery import Celery

app = Celery("jobs")
app.config_from_object("django.conf:settings", namespace="CELERY")
app.autodiscover_tasks()
"""
TASKS = """
import os

from celery import shared_task

@shared_task
def echo(*args, **kwargs):
    return repr((args, kwargs))

@shared_task
def add(left, right):
    return left + right

@shared_task(bind=True)
def retry(self):
    if not self.request.retries:
        raise self.retry(countdown=3600)
    return self.request.retries

@shared_task
def fail(value):
    if os.environ.get("JOBS_OUTAGE"):
        raise LookupError("not yet")
    return value
"""
SEND = """
import sys
from datetime import date
from decimal import Decimal
import django

django.setup()
from jobs.tasks import add, echo, fail, retry

calls = {
    "waiting": echo.s({"z": 1.0, "a": [2**63, "Zoë\\0"]}, price=Decimal("1.10"), day=date(2025, 2, 1)),
    "countdown": add.s(1, 2).set(countdown=3600, queue="mail"),
    "distant": add.s(3, 4).set(countdown=9 * 365 * 86400),
    "chain": add.s("a", "b") | add.s("c").set(queue="mail") | add.s("d"),
    "begun-chain": add.s("w", "x") | add.s("y").set(countdown=3600) | add.s("z"),
    "retrying": retry.s(),
    "quarantined": fail.s("repaired"),
}
for name in sys.argv[1:]:
    calls[name].apply_async(task_id=name)
"""


def write(site):
    """A worker has seen all but the last two calls. A call's name is the ID of its result."""
    (site.folder / "jobs").mkdir()
    for name, text in {"settings": SETTINGS, "jobs/__init__": APP, "jobs/tasks": TASKS, "send": SEND}.items():
        (site.folder / f"{name}.py").write_text(text, encoding="utf-8")
    site.env["DJANGO_SETTINGS_MODULE"] = "settings"
    site.run("python -m django migrate")
    site.run("python send.py countdown distant begun-chain retrying quarantined")
    env = site.env | {"JOBS_OUTAGE": "1"}
    with Running("-m", "django", "seapost_worker", folder=site.folder, env=env, program=Path(sys.executable)):
        settled = {"acknowledged": 2, "quarantined": 1, "pending": 4}
        eventually(lambda: site.deliveries("postgres") == settled, deadline_seconds=60)
    site.run("python send.py waiting chain")


if __name__ == "__main__":
    with empty() as installation:
        write(installation)
        installation.save(Path(sys.argv[1], "celery.tar.xz"))
