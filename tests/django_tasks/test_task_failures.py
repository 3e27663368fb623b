"""How often a broken task is tried, mailed and printed."""

import pytest

from tests.django_tasks.test_task_results import SETTINGS, TASKS

pytestmark = pytest.mark.req("DJG-01")

LOGGING = """
ADMINS = [("Ops", "ops@example.com")] if __import__("django").VERSION < (6,) else ["ops@example.com"]
LOGGING = {
    "version": 1, "disable_existing_loggers": False, "root": {"handlers": ["console", "mail"]},
    "loggers": {"django": {"handlers": []}},
    "handlers": {
        "console": {"class": "logging.StreamHandler"},
        "mail": {"class": "django.utils.log.AdminEmailHandler", "level": "ERROR"},
    },
}
"""
TESTS = """
from django.core import mail
from django.test import TestCase
from jobs.tasks import *
from seapost.django.testing import run_until_idle

class Mails(TestCase):
    def test_mails(self):
        first, last = "(will be retried)", "(last attempt)"
        for one, argument, mails in [
            (flaky, 99, [first, last]), (flaky, 3, [first]), (refuse, "Retry", []), (refuse, "Reject", [last]),
        ]:
            mail.outbox.clear()
            one.enqueue(argument)
            run_until_idle()
            subjects = [one.subject for one in mail.outbox if "delivery_quarantined" not in one.subject]
            self.assertEqual([one.partition("FAILED ")[2] for one in subjects], mails)
"""


@pytest.mark.scenario
def test_the_admins_hear_of_the_first_and_last_failure_and_each_is_printed_once(site):
    """With both handlers on the root logger, where Django's records meet Seapost's."""
    site.write(SETTINGS + LOGGING, tasks=TASKS, tests=TESTS)
    output = site.manage("test", "jobs")
    assert output.count("SMTPException: PRIVATE") == output.count("task=jobs.tasks.flaky attempt=") == 20 + 3
