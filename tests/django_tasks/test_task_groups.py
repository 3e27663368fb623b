"""Groups of Django's tasks."""

import pytest

from tests.django_tasks.test_task_results import SETTINGS

pytestmark = pytest.mark.req("TSK-34", "TSK-35", "TSK-36", "TSK-37")

TESTS = """
from datetime import timedelta
from functools import partial
from django.db import connection, transaction
from django.tasks import task
from django.tasks.signals import task_enqueued
from django.test import TestCase, TransactionTestCase, override_settings
from django.utils import timezone
from seapost.django.tasks import *
from seapost.django.testing import run_until_idle
from seapost.errors import InvalidSetting

@options(max_attempts=1)
@task
def invert(number):
    return 1 / number

@task(queue_name="Once")
def summary():
    results = [invert.get_result(one) for one in group(received().event_id).member_ids]
    return [one.return_value if one.status == "SUCCESSFUL" else one.status for one in results]

def members(*numbers):
    return (partial(invert.enqueue, number) for number in numbers)

def stored():
    with connection.cursor() as cursor:
        cursor.execute("select (select count(*) from seapost.event), count(*) from seapost.task_group")
        return cursor.fetchone()

class Groups(TestCase):
    def test_a_follow_up_in_another_queue_reads_its_members(self):
        heard = []
        def hear(task_result, **_):
            heard.append(task_result.task.get_result(task_result.id).id)
        task_enqueued.connect(hear)
        group_id = enqueue_all(members(1, 0, 4), on_end=partial(summary.enqueue))
        task_enqueued.disconnect(hear)
        self.assertEqual(heard, [*map(str, group(group_id).member_ids), group_id])
        run_until_idle()
        self.assertEqual(summary.get_result(group_id).return_value, [1, "FAILED", 0.25])

    def test_a_delayed_member_holds_the_follow_up_until_it_is_cancelled(self):
        tomorrow = invert.using(run_after=timezone.now() + timedelta(days=1), priority=5)
        group_id = enqueue_all([*members(2), partial(tomorrow.enqueue, number=5)], on_end=partial(summary.enqueue))
        run_until_idle()
        self.assertEqual((summary.get_result(group_id).status, cancel_group(group_id)), ("READY", 1))
        run_until_idle()
        self.assertEqual((summary.get_result(group_id).return_value, group(group_id).cancelled), ([0.5, "FAILED"], 1))

    async def test_in_a_coroutine(self):
        group_id = await aenqueue_all(members(1, 2))
        self.assertEqual((await acancel_group(group_id), (await agroup(group_id)).cancelled), (2, 2))
        self.assertEqual((await acancel_group("nonsense"), await agroup("nonsense")), (0, None))

    def test_a_mistake_stores_nothing_and_leaves_the_transaction_usable(self):
        before = stored()
        for wrong in invert, invert.enqueue, partial(invert.func, 1), partial(unique(invert, 1).enqueue, 1):
            self.assertRaisesRegex(InvalidSetting, "^jobs: ", enqueue_all, [*members(1), wrong])
            self.assertRaisesRegex(InvalidSetting, "^on_end: ", enqueue_all, members(1), on_end=wrong)
        self.assertRaises(TypeError, enqueue_all, members(1, object()))
        with override_settings(TASKS={"default": {"BACKEND": "django.tasks.backends.immediate.ImmediateBackend"}}):
            self.assertRaisesRegex(InvalidSetting, "needs SeapostBackend", enqueue_all, members(1))
        self.assertEqual(stored(), before)

class Transactions(TransactionTestCase):
    def test_a_group_commits_by_itself_or_with_the_caller(self):
        with transaction.atomic():
            dropped = enqueue_all(members(1))
            transaction.set_rollback(True)
        kept, empty = enqueue_all(members(1, 2)), enqueue_all([])
        connection.close()
        self.assertEqual((group(dropped), group(kept).waiting, group(empty).total), (None, 2, 0))
"""


@pytest.mark.slow
def test_groups_in_a_project_s_own_tests(site):
    """In both kinds of test case."""
    site.write(SETTINGS, tests=TESTS)
    assert "Ran 5 tests" in site.manage("test", "jobs")
