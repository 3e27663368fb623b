"""What the relay does without a broker: it stores, refuses and warns."""

import re

import pytest

from tests.django_tasks.test_celery_workers import PAGE, WITH_ADMIN
from tests.kit.serving import free_port

pytest.importorskip("celery")
pytestmark = pytest.mark.req("DJG-05")

SETTINGS = WITH_ADMIN + PAGE["seapost_settings"] + PAGE["relay_settings"]
APP = PAGE["relay_app"]
TASKS = """
import os, time
import celery, kombu
from celery import shared_task
from django.db import transaction
from django.tasks import task
from jobs import app

def record(name, value=""):
    with open(name, "a") as file:
        file.write(f"{value}\\n")
    return value

note, local = shared_task(record), task(record)
"""
TESTS = """
import datetime, seapost
from unittest.mock import patch
from django.core.exceptions import ImproperlyConfigured
from django.test import TestCase
from jobs.tasks import *
from seapost.django.testing import run_until_idle

class Relayed(TestCase):
    def test_tasks_run_without_a_broker(self):
        with transaction.atomic():
            note.delay("ran", "rolled-back")
            transaction.set_rollback(True)
        (note.si("ran", 1) | note.si("ran", 2)).delay()
        note.apply_async(["ran", 3], countdown=600, connection=app.connection_for_write())
        run_until_idle()
        self.assertEqual(open("ran").read().split(), ["1", "2"])
        run_until_idle(advance=datetime.timedelta(minutes=11))
        self.assertEqual(open("ran").read().split(), ["1", "2", "3"])

    @patch("kombu.pidbox.Mailbox._broadcast")
    def test_a_revoked_task_does_not_run(self, broadcast):
        ids = ["one", "many", "twice", "twice"]
        one, many, *_ = (note.apply_async(["later", key], countdown=600, task_id=key) for key in ids)
        one.revoke(), one.revoke(), app.control.revoke(["unknown", many.id])
        with transaction.atomic():
            transaction.set_rollback(True)
            app.control.revoke("unknown")
        run_until_idle(advance=datetime.timedelta(minutes=11))
        self.assertEqual((open("later").read().split(), broadcast.call_count), (["twice", "twice"], 4))

    def test_refusals(self):
        other = app.conf.broker_url + "other"
        def second(broker, **settings):
            return celery.Celery("second", broker=broker, amqp=app.amqp_cls, set_as_current=False, **settings)
        for call, error, words in [
            (lambda: note.apply_async(["x"], connection=kombu.Connection(other)), ImproperlyConfigured, "connection="),
            (lambda: second(other).send_task("x"), ImproperlyConfigured, "no amqp= argument"),
            (lambda: second("seapost://").send_task("x"), ImproperlyConfigured, "both"),
            (lambda: second(other, task_protocol=1).send_task("x"), ImproperlyConfigured, "must be 2"),
            (lambda: note.delay(os.urandom(800_000).hex()), seapost.ContractError, "jobs.tasks.record elsewhere"),
        ]:
            with self.assertRaisesRegex(error, words) as caught:
                call()
            self.assertNotIn("hunter2", str(caught.exception))
        self.assertEqual(run_until_idle().acknowledged, 0)
"""


def write(site, settings=""):
    """The page's project, with a broker that is down and without the package redis."""
    own = (
        f"import sys; sys.modules['redis'] = None\nCELERY_BROKER_URL = 'amqp://ada:hunter2@127.0.0.1:{free_port()}/'\n"
    )
    site.write(SETTINGS + own + settings, __init__=APP, tasks=TASKS, tests=TESTS)


def test_tasks_are_stored_or_refused_and_run_in_tests(site):
    """No check objects to the page's settings."""
    write(site)
    output = site.manage("test", "jobs")
    assert ("Ran 3 tests" in output, "seapost.W" in output) == (True, False)


@pytest.mark.parametrize(
    ("settings", "words"),
    [
        ("TASKS['default']['QUEUES'] = ['default']", "Add 'celery' to QUEUES"),
        ("del TASKS", "must have SeapostBackend"),
        (PAGE["transport_settings"], "both"),
    ],
    ids=["queue", "backend", "both"],
)
def test_a_check_names_what_the_relay_lacks(site, settings, words):
    """Before the first `delay`."""
    write(site, settings)
    assert re.search(f"(?s)seapost.W010.*{words}", site.manage("check"))


def test_the_worker_refuses_both_modes_at_once(site):
    """It would have no broker to publish to."""
    write(site, PAGE["transport_settings"])
    assert "remove the argument amqp=" in site.manage("seapost_worker", "--skip-checks", code=1)
