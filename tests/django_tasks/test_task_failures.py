"""How often a broken task is tried, mailed and printed."""

import json

import pytest

from tests.django_tasks.test_task_results import SETTINGS, TASKS

pytestmark = pytest.mark.req("DJG-01")

RETRIES = {  # the destination's settings; the attempts and longest delay that result
    "default": ({}, [20, 3600]),
    "unrelated": ({"rate_per_second": 5}, [20, 3600]),
    "option": ({}, [20, 300]),
    "attempts": ({"max_attempts": 4}, [4, 300]),
    "longest": ({"backoff_max_seconds": 300}, [10, 300]),
    "first": ({"backoff_base_seconds": 2}, [10, 300]),
}
SHOW = """
import json
from seapost.django import project
from seapost.runtime.assembly import chosen_destinations
found = chosen_destinations(project.settings(), names=(), inboxes=project.discover().inboxes)
print(json.dumps({name[6:]: [one.worker.max_attempts, one.worker.backoff_max_seconds] for name, one in found.items()}))
"""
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


def test_only_a_queue_without_retry_settings_gets_the_long_default(site):
    """The others keep the attempts and delays of release 0.6.0."""
    destinations = {f"tasks-{name}": given for name, (given, _) in RETRIES.items()}
    entry = {"QUEUES": [*RETRIES], "OPTIONS": {"MAX_ATTEMPTS": {"option": 20}}}
    own = {"SETTINGS": {"destinations": destinations}}
    site.write(SETTINGS + f"TASKS = dict(default=BACKEND | {entry})\nSEAPOST = {own}")
    found = json.loads(site.manage("shell", "-c", SHOW).splitlines()[-1])
    assert {name: found[name] for name in RETRIES} == {name: limits for name, (_, limits) in RETRIES.items()}


def test_the_admins_hear_of_the_first_and_last_failure_and_each_is_printed_once(site):
    """With both handlers on the root logger, where Django's records meet Seapost's."""
    site.write(SETTINGS + LOGGING, tasks=TASKS, tests=TESTS)
    output = site.manage("test", "jobs")
    assert output.count("SMTPException: PRIVATE") == output.count("task=jobs.tasks.flaky attempt=") == 20 + 3
