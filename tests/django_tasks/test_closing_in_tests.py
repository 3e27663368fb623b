"""A job that closes Django's connections ends in a `TestCase` as it does in a worker."""

import pytest

from tests.django_tasks import test_celery_tasks as celery

pytestmark = pytest.mark.req("DJG-01")

TASKS = """
from asgiref.sync import sync_to_async
from celery import shared_task
from django.db import close_old_connections, connection, connections, transaction
from django.tasks import task
from examples.django_shop.models import Invoice
from seapost.django.tasks import options, resume, step

CLOSERS = {"old": close_old_connections, "all": connections.close_all}

def work(how):
    Invoice.objects.create(order_id="one", cents=1)
    CLOSERS[how]()
    Invoice.objects.update(cents=2)

@task
def synchronous(how): work(how)

@task
async def asynchronous(how): await sync_to_async(work)(how)

@task
def in_a_block(how):
    with transaction.atomic():
        work(how)

@task(queue_name="once")
def atomic(how): work(how)

@task(queue_name="once")
def in_a_callback(how): transaction.on_commit(lambda: work(how))

@options(resumable=True)
@task
def between_steps(how):
    if not resume(0):
        with step(1):
            Invoice.objects.create(order_id="one", cents=1)
    CLOSERS[how]()
    with step(2):
        Invoice.objects.update(cents=2)

@shared_task
def celerys(how): work(how)

@task
def closes_the_driver(): connection.connection.close()
"""
INBOX = """
import seapost
from seapost.adapters.django import DjangoTransactions

class Effect(seapost.Event, type="job.effect@1"):
    how: str

class Handled(seapost.Event, type="job.handled@1"):
    how: str

inbox, application = seapost.Inbox("jobs", transactions=DjangoTransactions()), seapost.Application("jobs")
application.route(Effect, inbox)
application.route(Handled, inbox)

@inbox.effect(Effect)
def perform(event):
    from jobs.tasks import work
    work(event.how)

@inbox.consumer(Handled)
def handle(connection, event):
    from jobs.tasks import work
    work(event.how)
"""
TESTS = """
from functools import partial
from django.test import TestCase, TransactionTestCase
from jobs.inbox import Effect, Handled
from jobs.tasks import *
from seapost.adapters.django import append
from seapost.django.testing import run_until_idle
from seapost.errors import InvalidSetting

@transaction.atomic
def appends(kind, how):
    append(kind(how=how))

OUTSIDE = [synchronous.enqueue, asynchronous.enqueue, in_a_callback.enqueue, between_steps.enqueue, celerys.delay]
OUTSIDE += [partial(appends, Effect)]
INSIDE = [in_a_block.enqueue, atomic.enqueue, partial(appends, Handled)]

class Closing:
    def test_it_harms_only_the_jobs_own_transaction(self):
        for start in OUTSIDE + INSIDE:
            for how in CLOSERS:
                with self.subTest(start=start, how=how):
                    Invoice.objects.all().delete()
                    start(how)
                    found = run_until_idle(attempts_max=1).acknowledged, [one.cents for one in Invoice.objects.all()]
                    self.assertEqual(found, (1, [2]) if start in OUTSIDE else (0, []))

class AsInAWorker(Closing, TransactionTestCase): ...

class RolledBack(Closing, TestCase): ...

class Lost(TestCase):
    def test_it_is_reported(self):
        closes_the_driver.enqueue()
        for _ in range(2):
            self.assertRaisesMessage(InvalidSetting, "connection is closed", run_until_idle)
"""


@pytest.mark.slow
@pytest.mark.scenario(cases=1)
@pytest.mark.parametrize("case", ["RolledBack", "AsInAWorker", "Lost"])
def test_every_kind_of_job_may_close_its_connections(site, case):
    """A worker's threads and connections show what is right. One that is really closed is reported, without a wait."""
    site.write(celery.SETTINGS, __init__=celery.APP, tasks=TASKS, inbox=INBOX, tests=TESTS)
    assert "Ran 1 test" in site.manage("test", f"jobs.tests.{case}", "--noinput")
