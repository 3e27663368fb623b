"""A mail server that hangs on the failure of one of Django's or Celery's tasks stalls no other task."""

from importlib.util import find_spec

import django
import pytest

from tests.django_tasks.test_task_logs import ENDED, MIGRATE, SETTINGS
from tests.kit.eventually import eventually, eventually_row

pytestmark = [
    pytest.mark.req("DJG-01", "SEC-17"),
    pytest.mark.skipif(django.VERSION < (6,) and not find_spec("django_tasks"), reason="needs the backport"),
]

CELERY = """
import celery
app = celery.Celery("jobs")
app.conf.update(broker_transport="seapost.django.celery:Transport", worker_hijack_root_logger=False)
app.autodiscover_tasks()
"""
HANGING = """
import os, time
from django.core.mail.backends.base import BaseEmailBackend

class Backend(BaseEmailBackend):
    def send_messages(self, messages):
        while not os.path.exists("released"):
            time.sleep(0.02)
        with open("mails", "a") as file:
            file.writelines(one.body for one in messages)
"""
TASKS = """
from celery import shared_task
from django.tasks import task

@task
def plain(): raise KeyError("of plain")

@task(queue_name="once")
def atomic(): raise KeyError("of atomic")

@shared_task
def celerys(): raise KeyError("of celerys")
"""
ENQUEUE = """
from jobs.tasks import *
for start in [plain.enqueue, atomic.enqueue, celerys.delay] * 6:
    start()
"""


@pytest.mark.slow
def test_every_task_ends_while_the_mail_to_admins_hangs(site):
    """The mails follow, with their exceptions."""
    settings = SETTINGS + "OPTIONS['MAX_ATTEMPTS'] = 1\nLOGGING = on_root(MAIL)\n"
    site.write(settings, __init__=CELERY, tasks=TASKS, mail=HANGING)
    site.manage("shell", "-c", MIGRATE + ENQUEUE)
    (mails := site.folder / "mails").touch()
    with site.worker():
        eventually_row(site.database.connect(autocommit=True), ENDED, deadline_seconds=25)
        (site.folder / "released").touch()
        eventually(lambda: all(f"'of {name}'" in mails.read_text() for name in ("plain", "atomic", "celerys")))
