"""Without a broker, a worker keeps to Celery's `rate_limit`."""

import heapq
import random
import signal
from itertools import pairwise

import pytest

pytest.importorskip("celery")

from seapost.django._celery.rates import StartTimes
from tests.django_tasks.test_celery_tasks import APP
from tests.kit.eventually import eventually
from tests.kit.seeds import new_seed

pytestmark = pytest.mark.req("DJG-03")

SETTINGS = """
TASKS = {"default": {"BACKEND": "seapost.django.tasks.SeapostBackend", "OPTIONS": {"MAX_ATTEMPTS": 1}}}
CELERY_BROKER_TRANSPORT = "seapost.django.celery:Transport"
"""
TASKS = """
import time
from celery import shared_task

def record(name):
    with open("starts", "a") as file:
        file.write(f"{name} {time.monotonic()}\\n")

@shared_task(rate_limit="2/s", bind=True)
def sms(self): record("again" if self.request.delivery_info["redelivered"] else "sms")

@shared_task(rate_limit="1/h")
def report(): record("report")

@shared_task
def mail(): record("mail")
"""
CALLS = "from jobs.tasks import *; [one.delay() for one in [report] * 6 + [sms] * 5 + [mail]]"


@pytest.mark.scenario
def test_calls_wait_without_an_attempt_or_a_thread(site):
    """More calls wait for an hour than the queue has threads, and the other tasks still run."""
    site.write(SETTINGS, __init__=APP, tasks=TASKS)
    site.manage("migrate")
    assert "hostname" not in site.manage("shell", "-c", CALLS)
    (starts := site.folder / "starts").touch()
    with site.worker() as worker:
        eventually(lambda: len(starts.read_text().splitlines()) == 7, deadline_seconds=90)
        status = site.manage("seapost", "status")
        worker.signal(signal.SIGTERM)
        log = worker.finish().stderr
    lines = [line.split() for line in starts.read_text().splitlines()]
    times = [float(at) for name, at in lines if name == "sms"]
    assert sorted(name for name, _ in lines) == ["mail", "report"] + ["sms"] * 5
    assert times[-1] - times[0] >= 1.5
    rows = site.database.connect().execute("select status, count(*) from seapost.outbox_deliveries group by 1")
    assert dict(rows.fetchall()) == {"acknowledged": 7, "pending": 5}
    assert ("Healthy" in status, "retrying" in status) == (True, False), status
    assert [word for word in ('"error"', "warning", "hostname") if word in log.lower()] == [], log


@pytest.mark.parametrize("interval", [0.1, 1, 10, 600])
@pytest.mark.parametrize("workers", [1, 2])
def test_a_backlog_drains_at_the_limit(interval, workers):
    """No worker exceeds the limit, together they nearly reach one's, and a call is claimed only a few times."""
    rng, turns, starts, claims = random.Random(new_seed()), [StartTimes() for _ in range(workers)], {}, 0
    due = [(0.0, False)] * 1000
    while due:
        now, has_waited = heapq.heappop(due)
        worker, claims = rng.randrange(workers), claims + 1
        is_started, seconds = turns[worker].take(now, interval, has_waited=has_waited)
        if is_started:
            starts.setdefault(worker, []).append(now + seconds)
        else:
            heapq.heappush(due, (now + seconds + rng.uniform(0.001, 0.05), True))
    assert min(later - earlier for one in starts.values() for earlier, later in pairwise(one)) >= interval - 1e-6
    assert max(map(max, starts.values())) <= 1000 * interval * 1.2
    assert claims <= 4000
