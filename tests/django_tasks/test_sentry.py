"""What Sentry gets from Django's and Celery's tasks."""

import signal
from collections import Counter
from importlib.util import find_spec

import django
import pytest

from tests.django_tasks.test_task_logs import DETAILS, ENDED, MIGRATE, SETTINGS
from tests.kit import sentry
from tests.kit.eventually import eventually, eventually_row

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
from celery.exceptions import Reject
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

@shared_task
def refuses():
    raise Reject(requeue=False)

STARTS = dict(plain=plain.enqueue, coroutine=coroutine.enqueue, atomic=atomic.enqueue, celerys=celerys.delay)
"""
FAILED = """select event_id::text from seapost.outbox_quarantine join seapost.event using (event_id)
where aggregate_kind !~ 'refuses'"""
ENQUEUE = """
from jobs.tasks import STARTS, refuses
refuses.delay()
for name, start in STARTS.items():
    for _ in range(5):
        start("ada", False)
    start(name, True)
    start(None, True)
"""


@pytest.mark.scenario
@pytest.mark.parametrize(
    ("tracker", "details"),
    [("plain", False), ("event_level", False), ("event_level", True), ("no event_level", False), ("only logs", False)],
)
def test_the_first_and_last_failure_are_one_event_each_with_only_the_tasks_customer(site, tracker, details):
    """Celery's task has one attempt. Sentry's integration for Celery reports it, unless that is off.

    Celery's `Reject` is control flow, and no event.
    """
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
    failed = connection.execute(FAILED)
    assert {one["tags"]["seapost.task_id"] for one in events} == {one for (one,) in failed}


QUERYING = """
from django.db import connection
from django.tasks import task

class Order:
    def __repr__(self):
        with connection.cursor() as cursor:
            cursor.execute("select pg_backend_pid()")
            print("read by", cursor.fetchone()[0], flush=True)
        return "an order"

@task
def confirm():
    order = Order()
    raise ConnectionError
"""


@pytest.mark.slow
def test_reading_a_failed_tasks_variables_leaves_no_connection_open(site):
    """Sentry calls `repr` on them, which makes a query. Such a connection would keep a test's database alive."""
    site.write(SETTINGS + sentry.START + "OPTIONS['MAX_ATTEMPTS'] = 1\n", tasks=QUERYING)
    site.manage("shell", "-c", MIGRATE + "\nfrom jobs.tasks import confirm; confirm.enqueue()")
    connection = site.database.connect(autocommit=True)
    with site.worker(TRACKER="plain") as worker:
        eventually(lambda: sentry.events(site.folder), deadline_seconds=60)
        readers = [int(line.split()[-1]) for line in eventually(lambda: worker.stdout) if line.startswith("read by")]
        assert readers
        eventually_row(connection, "select 1 from pg_stat_activity having not bool_or(pid = any(%s))", [readers])
