"""A mail server that hangs on the failure of one of Django's or Celery's tasks stalls no other task."""

import re
import signal
from importlib.util import find_spec

import django
import pytest

from tests.django_tasks.test_task_logs import ENDED, MIGRATE, SETTINGS
from tests.kit.eventually import eventually, eventually_row

pytestmark = [
    pytest.mark.req("DJG-01", "SEC-17"),
    pytest.mark.skipif(django.VERSION < (6,) and not find_spec("django_tasks"), reason="needs the backport"),
]

MAILING = SETTINGS + "OPTIONS['MAX_ATTEMPTS'] = 1\nLOGGING = on_root(MAIL)\n"
CELERY = """
import celery
app = celery.Celery("jobs")
app.conf.update(broker_transport="seapost.django.celery:Transport", worker_hijack_root_logger=False)
app.autodiscover_tasks()
"""
HANGING = """
import os, time
from django.db import connection
from django.core.mail.backends.base import BaseEmailBackend

class Backend(BaseEmailBackend):
    def send_messages(self, messages):
        while not os.path.exists("released"):
            time.sleep(0.02)
        with connection.cursor() as cursor:
            cursor.execute("insert into sent values (1)")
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


@pytest.mark.scenario
def test_every_task_ends_while_the_mail_to_admins_hangs(site):
    """The mails follow, with their exceptions. Their backend writes to the database, which is no write of a task."""
    site.database.connect(autocommit=True).execute("create table sent (mail int)")
    site.write(MAILING, __init__=CELERY, tasks=TASKS, mail=HANGING)
    site.manage("shell", "-c", MIGRATE + ENQUEUE)
    (mails := site.folder / "mails").touch()
    with site.worker():
        eventually_row(site.database.connect(autocommit=True), ENDED, deadline_seconds=25)
        (site.folder / "released").touch()
        eventually(lambda: all(f"'of {name}'" in mails.read_text() for name in ("plain", "atomic", "celerys")))


@pytest.mark.scenario
def test_a_stop_prints_the_records_that_wait_for_a_hung_handler(site):
    """Only these have the exceptions' messages."""
    site.write(MAILING, __init__=CELERY, tasks=TASKS, mail=HANGING)
    site.manage("shell", "-c", MIGRATE + ENQUEUE)
    with site.worker() as worker:
        eventually_row(site.database.connect(autocommit=True), ENDED, deadline_seconds=25)
        worker.signal(signal.SIGTERM)
        printed = worker.finish().stderr
    assert all(f"KeyError: 'of {name}'" in printed for name in ("plain", "atomic", "celerys"))


@pytest.mark.slow
def test_celerys_record_of_a_failure_names_its_task(site):
    """Celery's formatter looks for the task in the thread that prints."""
    site.write(SETTINGS + "OPTIONS['MAX_ATTEMPTS'] = 1\n", __init__=CELERY, tasks=TASKS, mail=HANGING)
    site.manage("shell", "-c", MIGRATE + "\nfrom jobs.tasks import celerys; celerys.delay()")
    (site.folder / "released").touch()
    with site.worker() as worker:
        [line] = eventually(lambda: [one for one in worker.stderr if "raised unexpected" in one], deadline_seconds=25)
    assert re.search(r"jobs\.tasks\.celerys\[[0-9a-f-]{36}\]: Task", line)
