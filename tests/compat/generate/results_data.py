"""Writes `stored/RELEASE/results.tar.xz`: a Django project without `seapost.toml`, and a task with each result."""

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
    "default": {
        "BACKEND": "seapost.django.tasks.SeapostBackend",
        "QUEUES": ["default", "atomic", "patient"],
        "OPTIONS": {"ATOMIC_QUEUES": ["atomic"], "MAX_ATTEMPTS": {"atomic": 2}},
    }
}
HOUR = {"backoff_min_seconds": 3600, "backoff_base_seconds": 3600, "backoff_max_seconds": 3600}
SEAPOST = {"SETTINGS": {"destinations": {"tasks-patient": HOUR}}}
"""
TASKS = """
import os
import threading
from pathlib import Path

from seapost import Reject

try:
    from django.tasks import task, task_backends
except ImportError:
    from django_tasks import task, task_backends

@task
def echo(value):
    return value

@task
def unstorable(large):
    return "x" * 2**20 if large else {1, 2}

@task(takes_context=True)
def fail(context, times):
    if context.attempt <= times:
        raise LookupError("not yet")
    return context.attempt

@task
def reject():
    raise Reject("no_customer")

@task
def hang():
    if os.environ.get("JOBS_OUTAGE"):
        Path("hanging").touch()
        threading.Event().wait()
    return "resumed"
"""
ENQUEUE = """
import json
import sys
import django

django.setup()
from jobs.tasks import echo, fail, hang, reject, unstorable

calls = {
    "value": (echo, "default", {"z": 1.0, "a": [2**63, "Zoë\\0"]}),
    "atomic": (echo, "atomic", False),
    "none": (echo, "default", None),
    "not-json": (unstorable, "default", False),
    "too-large": (unstorable, "atomic", True),
    "recovered": (fail, "default", 1),
    "failed": (fail, "atomic", 2),
    "rejected": (reject, "default"),
    "retrying": (fail, "patient", 1),
    "running": (hang, "default"),
    "waiting": (echo, "default", "later"),
}
chosen = {name: calls[name] for name in sys.argv[1:]}
print(json.dumps({name: one.using(queue_name=queue).enqueue(*args).id for name, (one, queue, *args) in chosen.items()}))
"""
READ = """
import json
import sys
import django

django.setup()
from jobs.tasks import task_backends

def described(result):
    try:
        value = repr(result.return_value)
    except ValueError as error:
        value = f"raises: {error}"
    times = result.enqueued_at, result.started_at, result.last_attempted_at, result.finished_at
    return {
        "call": repr((result.task.module_path, result.task.queue_name, result.args, result.kwargs)),
        "status": result.status,
        "value": value,
        "attempts": result.attempts,
        "errors": [[one.exception_class_path, one.traceback] for one in result.errors],
        "times": [one and one.timestamp() for one in times],
    }

print(json.dumps([described(task_backends["default"].get_result(one)) for one in sys.argv[1:]]))
"""
RETRYING = "select from seapost.outbox_deliveries where status = 'pending' and attempt_count = 1"


def write(site):
    """Leave a killed worker's task and a waiting one too. `client` has each ID, and what `get_result` said of it."""
    (site.folder / "jobs").mkdir()
    files = {"settings": SETTINGS, "jobs/__init__": "", "jobs/tasks": TASKS, "enqueue": ENQUEUE, "read": READ}
    for name, text in files.items():
        (site.folder / f"{name}.py").write_text(text, encoding="utf-8")
    site.env["DJANGO_SETTINGS_MODULE"] = "settings"
    site.run("python -m django migrate")
    ids = site.run("python enqueue.py value atomic none not-json too-large recovered failed rejected retrying").document
    env = site.env | {"JOBS_OUTAGE": "1"}
    with Running("-m", "django", "seapost_worker", folder=site.folder, env=env, program=Path(sys.executable)):
        settled = {"acknowledged": 6, "quarantined": 2, "pending": 1}
        eventually(lambda: site.deliveries("postgres") == settled and site.rows("postgres", RETRYING))
        ids |= site.run("python enqueue.py running").document
        eventually((site.folder / "hanging").exists)
    ids |= site.run("python enqueue.py waiting").document
    results = site.run(f"python read.py {' '.join(ids.values())}").document
    site.client = {"ids": ids, "results": dict(zip(ids, results, strict=True))}


if __name__ == "__main__":
    with empty() as installation:
        write(installation)
        installation.save(Path(sys.argv[1], "results.tar.xz"))
