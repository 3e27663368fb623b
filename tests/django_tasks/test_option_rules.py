"""What a hook of Django's gets, which options are refused, and what other backends make of them."""

import pytest

from tests.django_tasks.test_task_options import APP, SETTINGS

pytestmark = pytest.mark.req("DJG-07", "TSK-06")

TASKS = """
from functools import wraps
from django.db import transaction
from django.tasks import task
from seapost.django.tasks import options, received, unique

seen = []

def with_client(function):
    @wraps(function)
    def wrapper(*args, **kwargs):
        return function("client", *args, **kwargs)
    return wrapper

def with_shop(function):
    @wraps(function)
    def wrapper(user, order):
        return function("shop", user, order)
    return wrapper

@task
@transaction.atomic
def note(user):
    seen.append(user)

@task(priority=-5)
def tidy(**given):
    seen.append(given)

@options(max_attempts=1, on_failure=note)
@task
@with_client
def ship(client, user, order): raise KeyError

@options(max_attempts=1, on_failure=note)
@task
@with_shop
def bill(shop, user, order): raise KeyError

@options(max_attempts=1, on_failure=tidy)
@task(takes_context=True)
def pack(context, order, /, user, *more, **rest): raise KeyError

@options(max_attempts=2, on_failure=note)
@task
def fragile(user):
    seen.append("fragile")
    raise KeyError

@options(max_attempts=1, on_failure=fragile)
@task
def first(user): raise KeyError

@task
def alert():
    call = alert.get_backend().get_result(received().correlation.causation_id)
    seen.append((call.id, call.status, call.errors[-1].exception_class))

@options(on_failure=alert)
@task
def poll(): raise ConnectionError

@task
def librarys(): raise ConnectionError

@options(timeout_seconds=5)
@task(queue_name="atomic")
def recount(): ...

@options(max_attempts=1, on_failure=alert)
@task(queue_name="atomic")
def charge(): raise KeyError

@options(resumable=True)
@task
def in_steps(): ...

@task
def by_position(user, /): ...

@task
def all_positions(*args): ...

@task
def with_default(user="ada"): ...

@task
def free(user): raise KeyError
"""
READY = """
from django.apps import AppConfig

class Jobs(AppConfig):
    name = "jobs"

    def ready(self):
        from jobs.tasks import alert, librarys, options
        options(on_failure=alert)(librarys)
"""
TESTS = """
import asyncio, warnings
from unittest.mock import Mock
from django.test import TestCase
from jobs.tasks import *
from seapost.django.testing import run_until_idle
from seapost.errors import InvalidSetting

def warns(call):
    with warnings.catch_warnings(record=True) as found:
        warnings.simplefilter("always")
        call()
    return any("run_until_idle" in str(one.message) for one in found)

class Rules(TestCase):
    def setUp(self):
        seen.clear()

    def test_a_hook_never_gets_the_value_of_another_argument(self):
        self.assertRaisesRegex(TypeError, "pass the others by name", ship.enqueue, "ada", 1)
        ship.enqueue(user="ada", order=1), bill.enqueue("bob", 2)
        pack.enqueue(2**63, "eve", "unnamed", weight=1.0)
        run_until_idle()
        self.assertEqual(repr(seen), repr(["ada", "bob", {"order": 2**63, "user": "eve", "weight": 1.0}]))

    def test_a_hook_has_the_priority_of_its_call_or_its_own(self):
        note.enqueue("backlog"), pack.using(priority=20).enqueue(1, "own")
        bill.using(priority=10).enqueue("urgent", 1)
        run_until_idle()
        self.assertEqual(seen, ["urgent", "backlog", {"order": 1, "user": "own"}])

    def test_a_task_of_another_queue_can_share_a_hook(self):
        result = charge.enqueue()
        run_until_idle()
        self.assertEqual(seen, [(result.id, "FAILED", KeyError)])

    def test_a_hook_has_its_own_options(self):
        first.enqueue(user := {"task": "x", "task_options": {"attempts": 9}})
        run_until_idle()
        self.assertEqual(seen, ["fragile", "fragile", user])

    def test_each_retired_tick_gets_one_hook(self):
        for _ in range(3):
            self.assertEqual(run_until_idle(advance="tick", attempts_max=1).waiting, 2)
        self.assertEqual([one[1:] for one in {*seen}], [("FAILED", ConnectionError)] * 4)
        self.assertEqual(len(seen), 4)

    def test_mistakes_are_refused(self):
        for text, mistake in {
            "max_attempts: must be an integer": lambda: options(max_attempts=0),
            "backoff_seconds: must be": lambda: options(backoff_seconds="5"),
            "timeout_seconds: must be": lambda: options(timeout_seconds=0),
            "must stand above": lambda: options(max_attempts=3)(free.func),
            "already has others": lambda: options(max_attempts=3)(first),
            "cannot stop free": lambda: options(timeout_seconds=5)(free),
            "cannot stop recount": recount.using(queue_name="default").enqueue,
            "must be a task, made by": lambda: options(on_failure=note.func)(free),
            "in_steps is in an atomic queue": lambda: options(on_failure=in_steps)(free.using(queue_name="atomic")),
            "not atomic.*pass recount.using.queue_name='default'": lambda: options(on_failure=recount)(free),
            "Pass note.using.backend='other'": lambda: options(on_failure=note)(free.using(backend="other")),
            "by_position gets its arguments by name": lambda: options(on_failure=by_position)(free),
            "all_positions gets its arguments by name": lambda: options(on_failure=all_positions)(free),
            "takes `user`, which alert does not": lambda: options(on_failure=note)(alert),
            "needs the default": lambda: options(on_failure=note)(with_default),
            "unique: must be a string": lambda: unique(free, [1]),
        }.items():
            with self.subTest(text):
                self.assertRaisesRegex(InvalidSetting, text, mistake)

    def test_other_backends_warn_where_they_differ(self):
        calls = {
            "key": lambda: unique(note, 1).enqueue("ada"),
            "awaited key": lambda: asyncio.run(unique(recount, 2).aenqueue()),
            "no key": lambda: unique(note, None).enqueue("ada"),
            "mock": lambda: unique(Mock(), 1).enqueue("ada"),
            "success": recount.enqueue,
            "failure": lambda: first.enqueue("ada"),
            "no options": lambda: free.enqueue("ada"),
        }
        for backend, expected in {
            "django.tasks.backends.immediate.ImmediateBackend": ["key", "awaited key", "failure"],
            "django.tasks.backends.dummy.DummyBackend": ["key", "awaited key"],
        }.items():
            with self.settings(TASKS={"default": {"BACKEND": backend, "QUEUES": ["default", "atomic"]}}):
                self.assertEqual([name for name, call in calls.items() if warns(call)], expected)
        self.assertFalse(warns(lambda: (unique(first, 1).enqueue("ada"), run_until_idle())))
"""


@pytest.mark.scenario
def test_hooks_mistakes_and_other_backends(site):
    """One of the scheduled tasks gets its options only in an app's `ready()`."""
    schedules = "OPTIONS['SCHEDULES'] = dict.fromkeys(['jobs.tasks.poll', 'jobs.tasks.librarys'], '@daily')"
    site.write(SETTINGS + schedules, __init__=APP, apps=READY, tasks=TASKS, tests=TESTS)
    assert "Ran 7 tests" in site.manage("test", "jobs", "--noinput")


@pytest.mark.parametrize(
    ("path", "problem"), [("jobs.missing", "does not define"), ("jobs.__name__", "not of a str"), (7, "valid string")]
)
@pytest.mark.scenario(cases=1)
def test_a_wrong_correlation_id_stops_the_start(site, path, problem):
    """Not only the first `enqueue`."""
    site.write(SETTINGS + f"OPTIONS['CORRELATION_ID'] = {path!r}")
    last = site.manage("check", code=1).splitlines()[-1]
    assert "TASKS['default']['OPTIONS']['CORRELATION_ID']" in last
    assert problem in last
