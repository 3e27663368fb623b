"""What a task's failures leave on the console, in the mail of `ADMINS` and in Sentry."""

import json
import re
import signal
from collections import Counter

import django
import pytest

from tests.kit.eventually import eventually_row

pytestmark = pytest.mark.req("DJG-01")

SETTINGS = """
import django
OPTIONS = {"MAX_ATTEMPTS": 3, "TIMEOUT_SECONDS": {"slow": 0.5}, "ATOMIC_QUEUES": ["once", "slow"]}
BACKEND = "seapost.django.tasks.SeapostBackend"
TASKS = {"default": {"BACKEND": BACKEND, "QUEUES": ["default", "slow", "once"], "OPTIONS": OPTIONS}}
QUICK = {f"backoff_{one}_seconds": 0.01 for one in ("min", "base", "max")}
SEAPOST = {"SETTINGS": {"destinations": {f"tasks-{one}": QUICK for one in TASKS["default"]["QUEUES"]}}}
ADMINS = [("Ops", "ops@example.com")] if django.VERSION < (6,) else ["ops@example.com"]
EMAIL_BACKEND = "jobs.mail.Backend"
CONSOLE = {"class": "logging.StreamHandler"}
MAIL = {"class": "django.utils.log.AdminEmailHandler", "level": "ERROR"}

def on_root(handler, disable=False, **loggers):
    return {
        "version": 1, "disable_existing_loggers": disable, "handlers": {"own": handler}, "loggers": loggers,
        "root": {"handlers": ["own"], "level": "WARNING"},
    }
"""
MAIL = """
from django.core.mail.backends.base import BaseEmailBackend

class Backend(BaseEmailBackend):
    def send_messages(self, messages):
        with open("mails", "a") as file:
            file.writelines(one.subject + "\\n" for one in messages)
"""
DISABLED = """
import logging
logging.getLogger("django.tasks"), logging.getLogger("django_tasks")  # as when Sentry imports them
LOGGING = on_root(CONSOLE, disable=True)
"""
SENTRY = """
import json, logging, sentry_sdk
from sentry_sdk.integrations.logging import LoggingIntegration

class ToFile(sentry_sdk.Transport):
    def capture_envelope(self, envelope):
        if event := envelope.get_event():
            with open("events", "a") as file:
                file.write(json.dumps(event, default=str) + "\\n")

sentry_sdk.init(
    "http://key@127.0.0.1/1", transport=ToFile, auto_enabling_integrations=False,
    integrations=[LoggingIntegration(event_level=logging.ERROR)],
)
"""
DETAILS = "SEAPOST['SETTINGS']['log'] = {'error_details': True}\n"
TASKS = """
import threading, seapost
from django.tasks import task

@task
def raises():
    raise KeyError("private".upper())

@task(queue_name="once")
def atomic():
    raise KeyError("private".upper())

@task(queue_name="slow")
def hangs():
    threading.Event().wait()

@task(takes_context=True)
def retries(context):
    if context.attempt < 3:
        raise seapost.Retry

@task
def rejects():
    raise seapost.Reject

@task
def retires():
    raise seapost.Retire
"""
IS_BUILT_IN = django.VERSION >= (6,)
THREE = ["error", "warning", "error"]
LEVELS = {
    "raises": THREE,
    "atomic": THREE,
    "hangs": THREE,
    "retries": ["info", "info"],
    "rejects": ["error"],
    "retires": ["info"],
}
ERRORS = {name: levels.count("error") for name, levels in LEVELS.items() if "error" in levels}
MIGRATE = "from django.core.management import call_command; call_command('migrate')\n"
ENDED = "select 1 from seapost.outbox_deliveries having not bool_or(status in ('pending', 'leased'))"


def run(site, settings, tasks=TASKS, names=tuple(LEVELS)):
    """Let a worker take each task to its end, and return what it printed."""
    site.write(SETTINGS + settings, tasks=tasks, mail=MAIL)
    site.manage("shell", "-c", MIGRATE + "from jobs.tasks import *\n" + "\n".join(f"{one}.enqueue()" for one in names))
    with site.worker(SEAPOST_DISPATCHER_DRAIN_SECONDS="1") as worker:
        eventually_row(site.database.connect(autocommit=True), ENDED, deadline_seconds=60)
        worker.signal(signal.SIGTERM)
        return worker.finish().stderr


def printed_levels(output):
    """By task, the levels of Seapost's records about its attempts, whether they are JSON or text."""
    found = {}
    for line in output.splitlines():
        if match := re.search(r"(info|warning|error)\W+(?:event\W+)?inbox\.handler_.*jobs\.tasks\.(\w+)", line):
            found.setdefault(match[2], []).append(match[1])
    return found


def lines(site, name):
    """The lines of a file that the project may have written."""
    return (site.folder / name).read_text().splitlines() if (site.folder / name).exists() else []


def by_task(texts):
    """How many of the texts name each task."""
    return Counter(re.search(r"jobs\.tasks\.(\w+)", one)[1] for one in texts)


@pytest.mark.scenario
@pytest.mark.parametrize(
    ("settings", "messages", "mails"),
    [
        pytest.param("LOGGING = on_root(CONSOLE)", 6, ERRORS, id="root-console"),
        pytest.param("", 2 if IS_BUILT_IN else 6, ERRORS, id="default"),  # Python itself prints the backport's records
        pytest.param("DEBUG = True", 6, {}, id="debug"),
        pytest.param(DETAILS + "LOGGING = on_root(CONSOLE)", 6, ERRORS, id="details"),
        pytest.param(DISABLED, 0, {}, id="disabled"),
        pytest.param(DISABLED + DETAILS, 6, {}, id="disabled-details"),
        pytest.param("LOGGING = on_root(MAIL, django={'handlers': []})", 2, ERRORS, id="root-mail"),
    ],
)
def test_the_first_and_last_failure_are_errors_and_nothing_comes_twice(site, settings, messages, mails):
    """Two tasks raise three times each. Their message is printed once for each attempt, by Django or by Seapost."""
    output = run(site, settings)
    assert printed_levels(output) == LEVELS
    assert output.count("PRIVATE") == messages
    assert by_task(one for one in lines(site, "mails") if "delivery_quarantined" not in one) == mails


UNHEARD = """
from copy import deepcopy
from django.utils.log import DEFAULT_LOGGING
ADMINS, LOGGING = [], deepcopy(DEFAULT_LOGGING)
LOGGING["loggers"]["django_tasks"] = LOGGING["loggers"]["django"]  # the backport gets Django 6's default handlers
LOGGING["handlers"]["null"] = {"class": "logging.NullHandler"}
LOGGING["handlers"]["file"] = {"class": "logging.FileHandler", "filename": "own"}
"""
SILENCED = """
for name in ("django.tasks", "django_tasks"):
    LOGGING["loggers"][name] = {"handlers": ["null"], "propagate": False}
"""


@pytest.mark.slow
@pytest.mark.scenario(cases=1)
@pytest.mark.parametrize(
    ("settings", "calls", "messages"),
    [
        pytest.param("", 1, 3, id="default"),
        pytest.param("LOGGING['root'] = {'handlers': ['file']}", 1, 0, id="file"),
        pytest.param(SILENCED, 1, 0, id="silenced"),
        pytest.param("ADMINS, OPTIONS['MAX_ATTEMPTS'] = ADDRESSES, 1", 12, 2, id="beyond-ten-mails"),
    ],
)
def test_a_message_that_no_handler_gets_is_printed_and_not_stored(site, settings, calls, messages):
    """Django's default handlers write nothing without `DEBUG` and `ADMINS`."""
    serial = "ADDRESSES, OPTIONS['CONCURRENCY'] = ADMINS, 1"
    assert run(site, serial + UNHEARD + settings, names=["raises"] * calls).count("PRIVATE") == messages
    stored = site.database.connect(autocommit=True).execute("select * from seapost.outbox_delivery_errors")
    assert "PRIVATE" not in str(stored.fetchall())


@pytest.mark.scenario
def test_djangos_record_is_printed_if_seaposts_is_not(site):
    """The level hides Seapost's warning."""
    settings = "SEAPOST['SETTINGS']['log'] = {'error_details': True, 'level': 'error'}\nLOGGING = on_root(CONSOLE)"
    assert run(site, settings, names=["raises"]).count("PRIVATE") == 3


@pytest.mark.scenario
@pytest.mark.parametrize("details", ["", DETAILS], ids=["default", "details"])
def test_sentry_hears_of_the_first_and_last_failure_and_tells_tasks_apart(site, details):
    """With cookiecutter-django's logging. Sentry groups events by their stack, or else by their fingerprint."""
    pytest.importorskip("sentry_sdk")
    run(site, SENTRY + DISABLED + details)
    events = [json.loads(one) for one in lines(site, "events")]
    failures = [one for one in events if "logger" not in one]
    assert by_task(one["tags"]["seapost.task"] for one in failures) == ERRORS
    assert by_task(one["logentry"]["message"] for one in events if one not in failures) == dict.fromkeys(ERRORS, 1)
    stacks = [one["exception"]["values"][-1].get("stacktrace") for one in failures]
    raised = Counter(one["frames"][-1]["function"] for one in stacks if one)
    assert raised == {"raises": 2, "atomic": 2, "rejects": 1}
    assert by_task(one["fingerprint"][-1] for one in failures if "fingerprint" in one) == {"hangs": 2}


@pytest.mark.scenario
def test_the_first_failure_after_a_deployment_is_an_error(site):
    """The stop has used up the first attempt."""
    tasks = TASKS + "@task(takes_context=True)\ndef late(context):\n    context.attempt > 1 or hangs.call()\n    1 / 0"
    site.write(SETTINGS, tasks=tasks)
    site.manage("shell", "-c", MIGRATE + "from jobs.tasks import *; late.enqueue()")
    with site.worker(SEAPOST_DISPATCHER_DRAIN_SECONDS="1") as worker:
        eventually_row(site.database.connect(autocommit=True), "select 1 from seapost.inbox_owner", deadline_seconds=60)
        worker.signal(signal.SIGTERM)
        worker.finish()
    assert printed_levels(run(site, "OPTIONS['MAX_ATTEMPTS'] = 5", tasks, names=[]))["late"][:2] == ["error", "warning"]


@pytest.mark.scenario
@pytest.mark.parametrize("settings", ["", "LOGGING = on_root(MAIL, django={'handlers': []})"], ids=["default", "root"])
def test_admins_get_ten_mails_about_one_function(site, settings):
    """The log has every failure, and another function has mails of its own."""
    output = run(site, settings, names=["rejects"] * 15 + ["raises"])
    assert printed_levels(output) == {"rejects": ["error"] * 15, "raises": THREE}
    assert by_task(lines(site, "mails")) == {"rejects": 10, "raises": 3 if settings else 2}


@pytest.mark.scenario
def test_admins_hear_of_a_failed_commit_callback(site):
    """The task has succeeded, so nothing else reports it."""
    tasks = (
        "from django.db.transaction import on_commit\n@task(queue_name='once')\ndef late(): on_commit(lambda: 1 / 0)"
    )
    run(site, "", TASKS + tasks, names=["late"])
    assert by_task(lines(site, "mails")) == {"late": 1}
