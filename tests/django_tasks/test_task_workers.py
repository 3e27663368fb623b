"""Tasks on real workers."""

import json
import re
import signal

import pytest

from tests.kit.eventually import eventually, eventually_row

SETTINGS = """
OPTIONS = {"ATOMIC_QUEUES": ["once"], "CONCURRENCY": 2}
BACKEND = "seapost.django.tasks.SeapostBackend"
TASKS = {"default": {"BACKEND": BACKEND, "QUEUES": ["default", "once"], "OPTIONS": OPTIONS}}
"""
TASKS = """
import os, threading
from pathlib import Path
from django.db import transaction
from django.db.models import F
from django.tasks import task
from examples.django_shop.models import Invoice

committed = threading.Lock()

def hang(place):
    if "DOOMED" in os.environ:
        Path(place).touch()
        threading.Event().wait()

@task(queue_name="once")
def count():
    Invoice.objects.filter(pk="counter").update(cents=F("cents") + 1)
    if committed.acquire(blocking=False):
        transaction.on_commit(lambda: hang("hangs-after-commit"))
    else:
        hang("hangs-before-commit")
    return Invoice.objects.get(pk="counter").cents

@task
def mail(number):
    hang(f"hangs-in-mail-{number}")
    Path(f"sent-{number}").touch()
"""
ENQUEUE = """
from jobs.tasks import *
Invoice.objects.create(pk="counter", cents=0)
for number in range(40):
    count.enqueue()
    mail.enqueue(number)
"""
AFTER_THE_LEASES = """create or replace function seapost.clock_now() returns timestamptz language sql
return clock_timestamp() + interval '61 seconds'"""
STATUS = """
from django.core.management import call_command
call_command("seapost", "status")
"""
ACKNOWLEDGED = "select 1 from seapost.outbox_deliveries where status = 'acknowledged' having count(*) = %s"


@pytest.mark.scenario
def test_the_counter_is_exact_although_one_of_two_workers_is_killed(site):
    """It dies with one increment committed but not acknowledged, another uncommitted, and two mails under way."""
    site.write(SETTINGS, tasks=TASKS)
    site.manage("migrate")
    site.manage("shell", "-c", ENQUEUE)
    connection = site.database.connect(autocommit=True)
    with site.worker(DOOMED="1") as doomed:
        eventually(lambda: len([*site.folder.glob("hangs-*")]) == 4, what="four running tasks", deadline_seconds=60)
        with site.worker() as survivor:
            survivor.logged("dispatcher.started")
            running = r"\ds +tasks-default +jobs.tasks.mail "
            eventually(lambda: re.search(running, site.manage("seapost", "status")), what="the longest running task")
            doomed.signal(signal.SIGKILL)
            doomed.finish()
            connection.execute(AFTER_THE_LEASES)
            eventually_row(connection, ACKNOWLEDGED, [80], deadline_seconds=120)
    assert connection.execute("select cents from django_shop_invoice").fetchall() == [(40,)]
    values = connection.execute("select value::int from seapost.task_result order by 1")
    assert [value for (value,) in values] == list(range(1, 41))
    assert (len([*site.folder.glob("sent-*")]), len([*site.folder.glob("hangs-in-mail-*")])) == (40, 2)


@pytest.mark.scenario
def test_a_new_task_needs_no_route_and_waits_for_a_worker_that_has_it(site):
    """The old worker uses up none of its attempts. Meanwhile, the commands show it by name."""
    settings = SETTINGS + "OPTIONS['MAX_ATTEMPTS'] = 1"
    site.write(settings)
    site.manage("migrate")
    site.write(settings, tasks=TASKS + "if 'OLD' in os.environ: del count, mail")
    site.manage("shell", "-c", ENQUEUE.replace("40", "1"))
    assert re.search(r"jobs.tasks.count +tasks-once +pending +1\n", site.manage("seapost", "status"))
    connection = site.database.connect(autocommit=True)
    with site.worker(OLD="1") as old:
        eventually_row(
            connection, "select 1 from seapost.outbox_deliveries having min(attempt_count) > 1", deadline_seconds=60
        )
        old.signal(signal.SIGTERM)
        old.finish()
    listed = json.loads(site.manage("seapost", "status", "--json"))["tasks"]
    assert {one["task"]: one["count"] for one in listed} == {"jobs.tasks.count": 1, "jobs.tasks.mail": 1}
    assert "`manage.py seapost doctor`" in site.manage("shell", "-c", STATUS)
    assert "jobs.tasks.mail" in site.manage("seapost", "delivery", "list")
    with site.worker():
        eventually_row(connection, ACKNOWLEDGED, [2], deadline_seconds=60)


@pytest.mark.slow
def test_status_prints_every_command_for_manage_py(site):
    """Before the first `migrate` of the routes, and for a paused queue."""
    site.write(SETTINGS, tasks=TASKS)
    report = site.manage("shell", "-c", STATUS)
    site.manage("migrate")
    site.manage("seapost", "destination", "pause", "tasks-default")
    report += site.manage("shell", "-c", STATUS)
    assert {"migrate", "seapost destination"} <= {*re.findall(r"`manage.py (migrate|seapost \w+)", report)}
    assert "`seapost " not in report
