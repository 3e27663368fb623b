"""With `MAX_ATTEMPTS` 1, Django's and Celery's tasks start at most once."""

import signal

import pytest

from tests.django_tasks.test_celery_tasks import APP, SETTINGS
from tests.kit.eventually import eventually, eventually_row

pytestmark = pytest.mark.req("DLV-27")

TASKS = """
import os, threading
from celery import shared_task
from django.tasks import task

def pay(name):
    with open("starts", "a") as file:
        file.write(name + "\\n")
    if "DOOMED" in os.environ:
        threading.Event().wait()

@task
def djangos():
    pay("django")

@shared_task
def celerys():
    pay("celery")
"""
RESULT = """
from jobs.tasks import *
found = djangos.get_result(open("id").read())
print(found.status, found.errors[-1].traceback)
"""
ENQUEUE = "from jobs.tasks import *; celerys.delay(); open('id', 'w').write(djangos.enqueue().id)"
FAILED = "select 1 from seapost.outbox_deliveries where status = 'quarantined' having count(*) = 2"


@pytest.mark.scenario
@pytest.mark.parametrize("stop", [signal.SIGTERM, signal.SIGKILL])
def test_an_interrupted_task_fails_instead_of_starting_again(site, stop):
    """Its result says why."""
    site.write(SETTINGS + "OPTIONS['MAX_ATTEMPTS'] = 1", __init__=APP, tasks=TASKS)
    site.manage("migrate")
    site.manage("shell", "-c", ENQUEUE)
    (starts := site.folder / "starts").touch()
    with site.worker(DOOMED="1", SEAPOST_DISPATCHER_DRAIN_SECONDS="0") as doomed:
        eventually(lambda: len(starts.read_text().split()) == 2, deadline_seconds=60)
        doomed.signal(stop)
        doomed.finish()
    connection = site.database.connect(autocommit=True)
    connection.execute("update seapost.delivery_lease set expires_at = now(); delete from seapost.inbox_owner")
    with site.worker():
        eventually_row(connection, FAILED, deadline_seconds=60)
    assert sorted(starts.read_text().split()) == ["celery", "django"]
    result = site.manage("shell", "-c", RESULT)
    assert "FAILED" in result
    assert "was not started again" in result
