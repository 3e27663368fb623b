"""Writes `stored/RELEASE/encodings.tar.xz`: waiting tasks that were compressed, packed whole or named in Punycode."""

import sys
from pathlib import Path

from tests.compat.generate.celery_data import APP, SETTINGS
from tests.compat.installation import empty

TASKS = """
from celery import shared_task
from django_tasks import task

@shared_task
def count(text):
    return {letter: text.count(letter) for letter in "Zoë"}

@task
def add_up(numbers):
    return sum(numbers)

@task
def 発送(city):
    return city
"""
SEND = """
import django

django.setup()
from jobs.tasks import add_up, count, 発送

count.apply_async(["Zoë" * 500_000], task_id="compressed")
add_up.enqueue([0.5] * 100_000)
発送.enqueue("東京")
"""


def write(site):
    """No worker has run."""
    (site.folder / "jobs").mkdir()
    for name, text in {"settings": SETTINGS, "jobs/__init__": APP, "jobs/tasks": TASKS, "send": SEND}.items():
        (site.folder / f"{name}.py").write_text(text, encoding="utf-8")
    site.env["DJANGO_SETTINGS_MODULE"] = "settings"
    site.run("python -m django migrate")
    site.run("python send.py")
    stored = b"".join(envelope for (envelope,) in site.rows("postgres", "select envelope from seapost.event"))
    assert all(mark in stored for mark in (b"application/x-gzip", b'"args":{"$json":', b'"xn--'))


if __name__ == "__main__":
    with empty() as installation:
        write(installation)
        installation.save(Path(sys.argv[1], "encodings.tar.xz"))
