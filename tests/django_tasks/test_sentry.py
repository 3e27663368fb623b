"""What Sentry gets from Django's and Celery's tasks."""

import signal
from collections import Counter
from importlib.util import find_spec

import django
import pytest

from tests.django_tasks.test_task_logs import DETAILS, ENDED, MIGRATE, SETTINGS
from tests.kit import sentry
from tests.kit.eventually import eventually_row

pytest.importorskip("sentry_sdk")
pytest.importorskip("celery")
pytestmark = [
    pytest.mark.req("DJG-01", "DJG-03"),
    pytest.mark.skipif(django.VERSION < (6,) and not find_spec("django_tasks"), reason="needs the backport"),
]

CELERY = """
import celery
app = celery.Celery("jobs")
app.conf.broker_transport = "seapost.django.celery:Transport"
app.autodiscover_tasks()
"""
TASKS = """
from celery import shared_task
from django.db.transaction import on_commit
from django.tasks import task
from site_settings import serve

def act(customer, fails):
    customer and serve(customer)
    if fails:
        raise KeyError

@task
def plain(*given): act(*given)

@task
async def coroutine(*given): act(*given)

@task(queue_name="once")
def atomic(*given):
    act(*given)
    on_commit(lambda: serve("callback"))

@shared_task
def celerys(*given): act(*given)

STARTS = dict(plain=plain.enqueue, coroutine=coroutine.enqueue, atomic=atomic.enqueue, celerys=celerys.delay)
"""
ENQUEUE = """
from jobs.tasks import STARTS
for name, start in STARTS.items():
    for _ in range(5):
        start("ada", False)
    start(name, True)
    start(None, True)
"""


@pytest.mark.slow
@pytest.mark.scenario(cases=1)
@pytest.mark.parametrize(
    ("tracker", "details"),
    [("plain", False), ("event_level", False), ("event_level", True), ("no event_level", False), ("only logs", False)],
)
def test_the_first_and_last_failure_are_one_event_each_with_only_the_tasks_customer(site, tracker, details):
    """Celery's task has one attempt. Sentry's integration for Celery reports it, unless that is off."""
    site.write(SETTINGS + sentry.START + DETAILS * details, __init__=CELERY, tasks=TASKS)
    site.manage("shell", "-c", MIGRATE + ENQUEUE)
    connection = site.database.connect(autocommit=True)
    with site.worker(TRACKER=tracker) as worker:
        eventually_row(connection, ENDED, deadline_seconds=60)
        worker.signal(signal.SIGTERM)
        worker.finish()
    events = sentry.events(site.folder)
    counts = {"plain": 2, "coroutine": 2, "atomic": 2, "celerys": 1}
    assert Counter((one["tags"]["seapost.task"], sentry.customers(one)[0], sentry.raised(one)) for one in events) == {
        (f"jobs.tasks.{name}", customer, "KeyError"): count
        for name, count in counts.items()
        for customer in (name, None)
    }
    assert all(sentry.customers(one) == sentry.only(sentry.customers(one)[0]) for one in events)
    assert {one["exception"]["values"][-1]["stacktrace"]["frames"][-1]["function"] for one in events} == {"act"}
    failed = connection.execute("select event_id::text from seapost.outbox_deliveries where status = 'quarantined'")
    assert {one["tags"]["seapost.task_id"] for one in events} == {one for (one,) in failed}
