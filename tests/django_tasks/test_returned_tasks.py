"""Once a task's function has returned or raised, Seapost changes nothing about that."""

import json

import psycopg
import pytest

from tests.django_tasks.test_task_logs import ENDED, MIGRATE, lines
from tests.django_tasks.test_task_results import SETTINGS
from tests.kit.eventually import eventually, eventually_row

pytestmark = pytest.mark.req("DJG-02")

TASKS = """
import datetime, os, time, uuid
from django.tasks import task
from examples.django_shop.models import Invoice

calls = []

class Unreadable(dict):
    def items(self):
        raise RuntimeError

async def later():
    return "awaited"

def circular():
    found = []
    found.append(found)
    return found

VALUES = {
    "none": lambda: None, "plain": lambda: 1, "date": datetime.date.today, "generator": lambda: (one for one in "ab"),
    "coroutine": later, "circular": circular, "unreadable": Unreadable, "key": lambda: {(1, 2): 3},
    "surrogate": lambda: "\\ud800", "error": KeyError, "rows": Invoice.objects.all, "huge": lambda: 10**5000,
}

@task(takes_context=True)
def work(context, values, *, named, value="plain", fails=False):
    calls.append(context.task_result.id)
    values.append(uuid.uuid4())
    named["today"] = datetime.date.today()
    context.task_result.kwargs["more"] = object()
    if fails:
        raise ZeroDivisionError
    return VALUES[value]()

@task
def send(name):
    Invoice.objects.create(order_id=name, cents=1)
    with open("sent", "a") as file:
        file.write(name + "\\n")
    while not os.path.exists("go"):
        time.sleep(0.01)
    return name
"""
TESTS = """
from functools import partial
from itertools import product
from django.tasks.signals import task_finished
from django.test import TransactionTestCase
from jobs.tasks import *
from seapost.django.testing import run_until_idle

def fail(error, task_result, **_):
    finished.append(task_result.args)
    raise error

def raises(**given):
    fail(ValueError, **given)

def exits(**given):
    fail(SystemExit, **given)

finished, QUEUES = [], ("default", "Once")
STORED = {"none": None, "plain": 1, "coroutine": "awaited", "surrogate": "\\ud800"}

class Returned(TransactionTestCase):
    def run_once(self, queue, **options):
        result = work.using(queue_name=queue).enqueue([1], named={}, **options)
        run_until_idle(attempts_max=1)
        result.refresh()
        self.assertEqual(calls.count(result.id), 1)
        return result

    def test_values(self):
        for queue, value in product(QUEUES, VALUES):
            with self.subTest(queue=queue, value=value):
                result = self.run_once(queue, value=value)
                self.assertEqual((result.status, result.errors, result.args), ("SUCCESSFUL", [], [[1]]))
                if value in STORED:
                    self.assertEqual(result.return_value, STORED[value])
                else:
                    self.assertRaisesRegex(ValueError, "not JSON", lambda: result.return_value)

    def test_receivers(self):
        for queue, receiver in product(QUEUES, (raises, exits, partial(fail, ValueError))):
            with self.subTest(queue=queue, receiver=receiver):
                finished.clear()
                task_finished.connect(receiver)
                returned, failed = self.run_once(queue), self.run_once(queue, fails=True)
                task_finished.disconnect(receiver)
                self.assertEqual(returned.return_value, 1)
                self.assertEqual([one.exception_class for one in failed.errors], [ZeroDivisionError])
                self.assertEqual(finished[:2], [[[1]], [[1]]])
"""
ENQUEUE = "from jobs.tasks import *\nfor one in ('default', 'Once'): send.using(queue_name=one).enqueue(one)"
CUT = "select pg_terminate_backend(pid) from pg_stat_activity where datname = %s"


@pytest.mark.scenario
def test_arguments_values_and_receivers_neither_fail_nor_repeat_a_task(site):
    """In both kinds of queue. A task that fails keeps its own exception."""
    site.write(SETTINGS, tasks=TASKS, tests=TESTS)
    assert "Ran 2 tests" in site.manage("test", "jobs")


@pytest.mark.scenario
@pytest.mark.parametrize(
    ("begin", "end"),
    [
        pytest.param("allow_connections false", "allow_connections true", id="restart"),
        pytest.param("set default_transaction_read_only = on", "reset all", id="read-only"),
    ],
)
def test_an_outage_after_the_return_does_not_repeat_a_plain_task(site, database_server, begin, end):
    """It outlasts the timeout. The atomic task cannot commit, so it runs again, and still writes once."""
    options = "TASKS['default']['OPTIONS']['TIMEOUT_SECONDS'] = {'default': 4}\nSEAPOST = {}"
    site.write(SETTINGS + options, tasks=TASKS)
    site.manage("shell", "-c", MIGRATE + ENQUEUE)
    with site.worker() as worker, psycopg.connect(database_server.dsn(), autocommit=True) as admin:
        eventually(lambda: len(lines(site, "sent")) == 2, what="both tasks", deadline_seconds=60)
        admin.execute(f'alter database "{site.database.name}" {begin}')
        admin.execute(CUT, [site.database.name])
        (site.folder / "go").touch()
        assert worker.logged("inbox.function_overdue")["task"] == "jobs.tasks.send"
        admin.execute(f'alter database "{site.database.name}" {end}')
        admin.execute(CUT, [site.database.name])
        connection = site.database.connect(autocommit=True)
        eventually_row(connection, ENDED, deadline_seconds=90)
    assert sorted(lines(site, "sent")) == ["Once", "Once", "default"]
    assert {*connection.execute("select order_id from django_shop_invoice")} == {("Once",), ("default",)}
    assert {json.loads(one) for (one,) in connection.execute("select value from seapost.task_result")} == {
        "Once",
        "default",
    }
