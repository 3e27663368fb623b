"""The options, keys and hooks of Django's tasks, as a project's own tests meet them."""

import pytest

pytestmark = pytest.mark.req("DJG-07", "TSK-05", "TSK-06", "TSK-07")

SETTINGS = """
OPTIONS = {"ATOMIC_QUEUES": ["atomic"], "MAX_ATTEMPTS": 4, "CORRELATION_ID": "jobs.request_id"}
BACKEND = {"BACKEND": "seapost.django.tasks.SeapostBackend"}
TASKS = {"default": BACKEND | {"QUEUES": ["default", "atomic"], "OPTIONS": OPTIONS}, "other": BACKEND}
"""
APP = "from contextvars import ContextVar\nrequest_id = ContextVar('request_id')"
TASKS = """
import asyncio
from django.tasks import task
from jobs import request_id
from seapost.django.tasks import options, received, unique

seen = []

@task
def failed(user, kind="csv"):
    call = failed.get_backend().get_result(received().correlation.causation_id)
    seen.append((user, kind, call.task.name, call.status, received().consumer))

@options(max_attempts=2, backoff_seconds=600, on_failure=failed)
@task
def export(order, user, kind="csv", **rest):
    seen.append(received().is_last_attempt)
    if order < 0:
        raise KeyError

@options(max_attempts=25)
@task
def patient():
    raise KeyError

@task
def plain(*args, **kwargs):
    raise KeyError

@options(max_attempts=1, timeout_seconds=0.01)
@task
async def scan():
    try:
        await asyncio.Event().wait()
    finally:
        seen.append("cancelled")

@task
def traced():
    seen.append(request_id.get())

@options(max_attempts=1, on_failure=traced)
@task
def tracing():
    seen.append(request_id.get())
    traced.using(queue_name="atomic").enqueue()
    raise KeyError

@task
def polling(turns):
    seen.append(turns)
    if turns:
        unique(polling, "poll").enqueue(turns - 1)
"""
TESTS = """
import json
from contextlib import suppress
from contextvars import copy_context
from django.db import connection, transaction
from django.test import TestCase, TransactionTestCase
from jobs.tasks import *
from seapost import AlreadyEnqueued
from seapost.errors import InvalidSetting
from seapost.django._tasks.options import OPTIONS_OF
from seapost.django.testing import run_until_idle
from unittest.mock import patch

def ended(result):
    result.refresh()
    return result.status, result.attempts

def payloads():
    with connection.cursor() as cursor:
        cursor.execute("select convert_from(envelope, 'UTF8') from seapost.event order by event_id")
        return [json.loads(text)["payload"] for [text] in cursor.fetchall()]

class Both:
    def setUp(self):
        seen.clear()

    def test_a_call_has_its_attempts_and_then_its_hook(self):
        for queue in ("default", "atomic"):
            seen.clear()
            result = export.using(queue_name=queue).enqueue(-1, "ada", other=1.0)
            run_until_idle()
            self.assertEqual(ended(result), ("FAILED", 2))
            self.assertEqual(seen, [False, True, ("ada", "csv", "export", "FAILED", f"tasks-{queue}")])
        self.assertRaises(InvalidSetting, received)

    def test_a_key_is_held_until_its_call_ends(self):
        first = unique(export, 7).enqueue(1, "ada")
        with self.assertRaises(AlreadyEnqueued) as caught:
            unique(export.using(priority=5), "7").enqueue(2, "bob")
        self.assertEqual(str(caught.exception.event_id), first.id)
        unique(export, 8).enqueue(1, "ada"), unique(export, None).enqueue(1, "ada"), unique(traced, 7).enqueue()
        unique(export.using(queue_name="atomic"), 7).enqueue(1, "ada")
        unique(export.using(backend="other"), 7).enqueue(1, "ada")
        self.assertEqual(run_until_idle().acknowledged, 6)
        unique(export, 7).enqueue(1, "ada")

    def test_a_refusal_leaves_the_transaction_usable_and_a_rollback_frees_the_key(self):
        with suppress(KeyError), transaction.atomic():
            unique(traced, 1).enqueue()
            self.assertRaises(AlreadyEnqueued, unique(traced, 1).enqueue)
            self.assertEqual(len(payloads()), 1)
            raise KeyError
        unique(traced, 1).enqueue()

class Committed(Both, TransactionTestCase):
    async def test_aenqueue(self):
        await unique(traced, 1).aenqueue()
        with self.assertRaises(AlreadyEnqueued):
            await unique(traced, 1).aenqueue()
        await traced.aenqueue()

class RolledBack(Both, TestCase):
    def test_a_task_may_have_more_attempts_than_its_queue(self):
        results = patient.enqueue(), plain.enqueue()
        run_until_idle()
        self.assertEqual([*map(ended, results)], [("FAILED", 25), ("FAILED", 4)])

    def test_a_call_keeps_the_options_that_it_was_enqueued_with(self):
        result = export.enqueue(-1, user="ada", kind="pdf")
        with patch.dict(OPTIONS_OF, clear=True):
            later = export.enqueue(-1, "bob")
            run_until_idle()
        self.assertEqual([*map(ended, (result, later))], [("FAILED", 2), ("FAILED", 4)])
        self.assertEqual([one[:2] for one in seen if isinstance(one, tuple)], [("ada", "pdf")])

    def test_a_call_without_options_stores_none_and_no_argument_is_taken_for_them(self):
        forged = {"task": "x", "task_options": {"attempts": 1}}
        result = plain.enqueue(forged, a=1, **forged)
        run_until_idle()
        self.assertEqual((ended(result), sorted(payloads()[0])), (("FAILED", 4), ["args", "kwargs", "task"]))

    def test_a_timeout_cancels_a_coroutine(self):
        result = scan.enqueue()
        run_until_idle()
        self.assertEqual((ended(result), seen), (("FAILED", 1), ["cancelled"]))
        self.assertIs(result.errors[0].exception_class, TimeoutError)

    def test_a_call_may_enqueue_its_successor_under_its_own_key(self):
        unique(polling, "poll").enqueue(2)
        run_until_idle()
        self.assertEqual(seen, [2, 1, 0])

    def test_the_request_id_reaches_the_task_its_child_and_its_hook(self):
        copy_context().run(lambda: (request_id.set("req-17"), tracing.enqueue()))
        run_until_idle()
        self.assertEqual((seen, request_id.get(None)), (["req-17"] * 3, None))

    def test_an_invalid_request_id_does_not_fail_the_request(self):
        result = copy_context().run(lambda: request_id.set("") and traced.enqueue())
        run_until_idle()
        self.assertEqual(seen, [result.id])
"""


def test_a_project_s_own_tests(site):
    """In a `TestCase` and with commits."""
    site.write(SETTINGS, __init__=APP, tasks=TASKS, tests=TESTS)
    assert "Ran 14 tests" in site.manage("test", "jobs", "--noinput")
