"""The tabs "Django" of the front page and of the part Tasks do what their pages say. Each page is one module."""

import pytest

from tests.kit.documents import ROOT, blocks_of

PAGES = {page.stem.replace("-", "_"): page for page in [ROOT / "docs/index.md", *ROOT.glob("docs/tasks/*.md")]}
SETTINGS = """
INSTALLED_APPS += ["django.contrib.auth", "django.contrib.contenttypes"]
QUEUES, OPTIONS = set(), {}
"""
MERGE = """
QUEUES |= set(TASKS["default"].get("QUEUES", ()))
OPTIONS |= TASKS["default"]["OPTIONS"]
TASKS["default"] |= {"QUEUES": sorted(QUEUES), "OPTIONS": OPTIONS}
"""
MODELS = """
from django.db import models
class Account(models.Model):
    user_id, cents = models.IntegerField(), models.IntegerField()
"""
OUTSIDE = """
from unittest.mock import Mock
from jobs.models import Account
world = Mock()
bank, payments, notify, upload_csv = world.bank, world.payments, world.notify, world.upload_csv
delete_old_exports, render_page, join_pages = world.delete_old_exports, world.render_page, world.join_pages
"""
TESTS = """
import json
from datetime import timedelta
from types import SimpleNamespace
from unittest.mock import DEFAULT, call, patch
from django.contrib.auth.models import User
from django.core import mail
from django.http import Http404
from django.test import TestCase
from jobs import atomic, define, groups, index, limits, long_tasks, results, retries, scheduling, timeouts, unique
from jobs.outside import *
from seapost import Retire
from seapost.django.tasks import cancel_group
from seapost.django.testing import run_until_idle

ada, bob = (SimpleNamespace(user=User(pk=pk)) for pk in (1, 2))

def read(response):
    return [*json.loads(response.content).values()]

class Pages(TestCase):
    def setUp(self):
        world.reset_mock(return_value=True, side_effect=True)

    def test_a_sign_up_sends_its_mail(self):
        index.sign_up("ada", "ada@example.com")
        define.sign_up("bob", "bob@example.com")
        run_until_idle()
        self.assertCountEqual([one.to for one in mail.outbox], [["ada@example.com"], ["bob@example.com"]])

    def test_attempts_share_an_idempotency_key_and_another_queue_runs(self):
        payments.charge.side_effect = [OSError, None]
        define.charge.enqueue(17)
        define.build_report.enqueue("May")
        self.assertEqual(run_until_idle().acknowledged, 2)
        first, second = payments.charge.call_args_list
        self.assertEqual(first, second)

    def test_the_failure_task_follows_five_attempts(self):
        upload_csv.side_effect = OSError
        retries.export.enqueue(1)
        self.assertEqual((run_until_idle().quarantined, upload_csv.call_count), (1, 5))
        notify.assert_called_once_with(1, "Your export has failed.")

    def test_only_its_owner_reads_or_cancels_a_job(self):
        upload_csv.return_value = "1.csv"
        [kept], [dropped] = read(results.start_export(ada)), read(results.start_export(ada))
        self.assertRaises(Http404, results.stop_export, bob, kept)
        self.assertEqual(read(results.export_status(ada, kept)), ["READY", None])
        self.assertEqual(read(results.stop_export(ada, dropped)), ["FAILED", None])
        self.assertIs(results.export.get_result(dropped).errors[-1].exception_class, Retire)
        run_until_idle()
        self.assertEqual(read(results.stop_export(ada, kept)), ["SUCCESSFUL", "1.csv"])

    def test_two_clicks_start_one_export(self):
        first, second, other = map(unique.start_export, (1, 1, 2))
        self.assertEqual((first, run_until_idle().acknowledged), (second, 2))
        self.assertNotIn(unique.start_export(1), (first, other))

    def test_schedule_delay_and_priority(self):
        scheduling.start_trial(1)
        scheduling.remind.enqueue(2)
        scheduling.send_login_code.enqueue(3)
        run_until_idle(advance=timedelta(days=1))
        delete_old_exports.assert_called_once()
        self.assertEqual([one.args[0] for one in notify.call_args_list], [3, 2])
        run_until_idle(advance=timedelta(days=2))
        notify.assert_called_with(1, "Your trial ends soon.")

    def test_a_failed_atomic_attempt_leaves_no_credit(self):
        Account.objects.create(user_id=1, cents=0)
        atomic.add_credit.enqueue(1, 500)
        announce = atomic.announce_credit
        with patch.object(atomic, "announce_credit", wraps=announce, **{"enqueue.side_effect": [OSError, DEFAULT]}):
            self.assertEqual(run_until_idle().retried, 1)
        self.assertEqual((Account.objects.get().cents, notify.call_count), (500, 1))

    def test_the_long_task_reaches_every_row(self):
        users = User.objects.bulk_create(User(username=str(n), email="ADA@example.com") for n in range(1001))
        job_id = long_tasks.lower_emails.enqueue().id
        self.assertIsNone(long_tasks.last_id_done(job_id))
        self.assertEqual((run_until_idle().acknowledged, long_tasks.last_id_done(job_id)), (1, users[-1].pk))
        self.assertEqual(User.objects.filter(email="ada@example.com").count(), 1001)

    def test_mocks_apply_to_a_task_with_a_process(self):
        timeouts.recognize.enqueue(7)
        with patch("subprocess.run", side_effect=[TimeoutError, None]):
            result = run_until_idle()
        self.assertEqual((result.retried, result.acknowledged), (1, 1))

    def test_limit_and_snooze(self):
        bank.has_statement.side_effect = [False, True]
        limits.synchronize.enqueue(1)
        limits.synchronize.enqueue(1)
        limits.fetch_statement.enqueue(2)
        self.assertEqual((run_until_idle().waiting, bank.import_statement.call_args_list), (1, [call(1)] * 2))
        run_until_idle(advance=timedelta(seconds=31))
        bank.import_statement.assert_called_with(2)

    def test_only_a_whole_group_is_merged(self):
        whole, cancelled = groups.convert(7, 3), groups.convert(8, 3)
        cancel_group(cancelled)
        run_until_idle()
        render_page.side_effect = OSError
        failed = groups.convert(9, 1)
        run_until_idle()
        join_pages.assert_called_once_with(7)
        found = [groups.merge.get_result(one).status for one in (whole, cancelled, failed)]
        self.assertEqual(found, ["SUCCESSFUL", "SUCCESSFUL", "FAILED"])
"""


@pytest.mark.slow
@pytest.mark.req("DJG-07", "DJG-08")
def test_each_example_does_what_its_page_says(site):
    """In one project, whose settings combine those of all pages."""
    settings, modules = SETTINGS, dict.fromkeys(PAGES, "from jobs.outside import *\n")
    for name, page in PAGES.items():
        for block in blocks_of(page, tab="Django"):
            if block.order == "file: settings.py":
                settings += block.text.replace("accounts.tasks", f"jobs.{name}") + MERGE
            else:
                modules[name] += block.text
    site.write(settings, models=MODELS, outside=OUTSIDE, tests=TESTS, **modules)
    assert "Ran 11 tests" in site.manage("test", "jobs", "--noinput")
