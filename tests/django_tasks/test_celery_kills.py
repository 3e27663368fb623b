"""A task of Celery's that kills its worker in its last attempt fails as it does on Celery's own worker."""

import pytest

from tests.django_tasks.test_celery_tasks import APP, SETTINGS
from tests.django_tasks.test_celery_workers import ENQUEUE
from tests.django_tasks.test_task_logs import lines
from tests.kit.eventually import eventually, eventually_row

pytestmark = pytest.mark.req("DJG-03")

TASKS = """
import os, signal
from celery import shared_task, signals

def record(text):
    with open("seen", "a") as file:
        file.write(text + "\\n")

@shared_task(%s)
def convert(kills=True):
    record("started")
    if kills:
        os.kill(os.getpid(), signal.SIGKILL)
    raise KeyError

@shared_task
def apologize(request, error, traceback):
    record(f"apologized for {request.task}: {type(error).__name__}")

@shared_task
def clean_up():
    record("cleaned up")
"""
LINKS = "link_error=[apologize.s(), clean_up.si()]"
RESULTS = "select status from django_celery_results_taskresult where result like '%%' || %s || '%%'"
IDLE = "select 1 where not exists (select from seapost.outbox_deliveries where status in ('pending', 'leased'))"


@pytest.mark.slow
@pytest.mark.scenario(cases=1)
@pytest.mark.parametrize(("attempts", "options"), [(1, ""), (2, ""), (2, "acks_late=True, reject_on_worker_lost=True")])
def test_the_result_fails_and_link_error_runs_once(site, attempts, options):
    """Only after the last attempt, and the task does not start again."""
    site.write(f"{SETTINGS}OPTIONS['MAX_ATTEMPTS'] = {attempts}", __init__=APP, tasks=TASKS % options)
    site.manage("shell", "-c", ENQUEUE + f"convert.apply_async({LINKS})")
    connection = site.database.connect(autocommit=True)
    for _ in range(attempts):
        with site.worker() as worker:
            eventually(lambda: not worker.is_running, what="the kill", deadline_seconds=90)
        connection.execute("update seapost.delivery_lease set expires_at = now()")
        connection.execute("select seapost.delivery_recover_v2(10, '0', null)")
    with site.worker():
        eventually(lambda: "cleaned up" in lines(site, "seen"), what="the errback", deadline_seconds=90)
        eventually_row(connection, IDLE, ())
    apology = "apologized for jobs.tasks.convert: WorkerLostError"
    assert lines(site, "seen") == ["started"] * attempts + [apology, "cleaned up"]
    assert connection.execute(RESULTS, ["WorkerLostError"]).fetchall() == [("FAILURE",)]
    assert connection.execute("select count(*) from seapost.outbox_quarantine").fetchone() == (1,)


@pytest.mark.scenario
def test_an_exception_is_reported_only_by_celery(site):
    """No further job is enqueued for it."""
    site.write(SETTINGS + "OPTIONS['MAX_ATTEMPTS'] = 1", __init__=APP, tasks=TASKS % "")
    site.manage("shell", "-c", ENQUEUE + "convert.apply_async([False], link_error=apologize.s())")
    connection = site.database.connect(autocommit=True)
    with site.worker():
        eventually_row(connection, "select 1 from seapost.outbox_quarantine", (), deadline_seconds=90)
    assert lines(site, "seen") == ["started", "apologized for jobs.tasks.convert: KeyError"]
    assert connection.execute("select count(*) from seapost.outbox_events").fetchone() == (1,)
