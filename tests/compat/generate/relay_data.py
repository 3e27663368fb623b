"""Writes `stored/RELEASE/relay.tar.xz`: a Django project with Celery's relay, and messages that no broker has yet."""

import sys
from pathlib import Path

from tests.compat.installation import empty

SETTINGS = """
import os
from kombu import Exchange, Queue, binding

SECRET_KEY = "opens nothing"
INSTALLED_APPS = ["seapost.django", "jobs"]
DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", "NAME": "postgres", "USER": "postgres"}}
TASKS = {"default": {"BACKEND": "seapost.django.tasks.SeapostBackend", "QUEUES": ["default", "celery"]}}
CELERY_BROKER_URL = os.environ.get("JOBS_BROKER", "memory://")
if os.environ.get("JOBS_SENDER"):  # the worker knows these queues only from the stored messages
    topics = Exchange("topics", type="topic")
    CELERY_TASK_QUEUES = [
        Queue("celery"),
        Queue("mail", topics, "mail.#", queue_arguments={"x-max-priority": 9}),
        Queue("audit", [binding(topics, "#.receipt")]),
    ]
"""
APP = """
from celery import Celery

app = Celery("jobs", amqp="seapost.django.celery:Relay")
app.config_from_object("django.conf:settings", namespace="CELERY")
"""
SEND = """
from datetime import date
from decimal import Decimal
import django

django.setup()
from jobs import app

def send(name, *args, **options):
    app.send_task("jobs.tasks.work", args, task_id=name, **options)

send("waiting", {"z": 1.0, "a": [2**63, "Zoë\\0"]}, kwargs={"price": Decimal("1.10"), "day": date(2025, 2, 1)})
send("compressed", "small", compression="gzip", headers={"tenant": "acme"})
send("countdown", 1, countdown=3600)
send("distant", 2, countdown=9 * 365 * 86400)
send("audited", 3, queue="audit", exchange="topics", routing_key="order.receipt")
send("routed", 4, queue="mail", routing_key="mail.welcome", priority=3)
"""


def write(site):
    """No worker has run. A message's name is its task's ID."""
    (site.folder / "jobs").mkdir()
    for name, text in {"settings": SETTINGS, "jobs/__init__": APP, "send": SEND}.items():
        (site.folder / f"{name}.py").write_text(text, encoding="utf-8")
    site.env["DJANGO_SETTINGS_MODULE"] = "settings"
    site.run("python -m django migrate")
    site.run("python send.py", JOBS_SENDER="1")
    assert site.deliveries("postgres", "tasks-celery") == {"pending": 6}


if __name__ == "__main__":
    with empty() as installation:
        write(installation)
        installation.save(Path(sys.argv[1], "relay.tar.xz"))
