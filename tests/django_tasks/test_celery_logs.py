"""Celery's own worker is the oracle for what a task prints and mails."""

import re
import signal

import pytest

from tests.django_tasks.test_celery_brokers import celerys
from tests.django_tasks.test_celery_tasks import APP
from tests.django_tasks.test_celery_workers import ENQUEUE
from tests.django_tasks.test_task_logs import DETAILS, DISABLED, ENDED, MAIL, SETTINGS, lines
from tests.kit.eventually import eventually, eventually_row

pytestmark = pytest.mark.req("DJG-03")

TASKS = """
import logging
from celery import exceptions, shared_task, signals
from celery.utils.log import get_task_logger

LOGGERS = {"task": get_task_logger(__name__ + ".own"), "module": logging.getLogger("plain")}
LOGGERS["django"] = logging.getLogger("django.own")

@shared_task
def talks():
    print("said_print".upper())
    for name, logger in LOGGERS.items():
        for level in ("info", "warning", "error"):
            getattr(logger, level)(f"said_{name}_{level}".upper())

@shared_task
def raises():
    raise KeyError("private".upper())

@shared_task
def rejects():
    raise exceptions.Reject

@shared_task
def ends():
    open("ended", "w").close()

@signals.worker_ready.connect
def send(**_):
    talks.delay(), raises.delay(), rejects.delay(), ends.delay()
"""
ROOT_MAIL = "LOGGING = on_root(MAIL, django={'handlers': []})\n"
RECEIVER = "import celery.signals; celery.signals.setup_logging.connect(lambda **_: None, weak=False)"
SET_UPS = {
    "default": "",
    "root-console": "LOGGING = on_root(CONSOLE)",
    "debug": "DEBUG = True",
    "details": DETAILS + "LOGGING = on_root(CONSOLE)",
    "disabled": DISABLED,
    "disabled-details": DISABLED + DETAILS,
    "root-mail": ROOT_MAIL,
    "root-mail-kept": ROOT_MAIL + "CELERY_WORKER_HIJACK_ROOT_LOGGER = False",
    "root-mail-own-set-up": ROOT_MAIL + RECEIVER,
    "quiet-root-file": "LOGGING = on_root({'class': 'logging.FileHandler', 'filename': 'log'})\n"
    "LOGGING['root']['level'] = 50",
}


def observed(site, worker):
    """The printed messages, and the mails without IDs."""
    mails = sorted(re.sub(r"\[[\w-]{36}\]", "", one) for one in lines(site, "mails"))
    (site.folder / "mails").unlink(missing_ok=True)
    return re.findall(r"SAID_\w+|(?<!\(')PRIVATE", "".join(worker.stdout + worker.stderr)), mails


@pytest.mark.scenario
@pytest.mark.parametrize("name", SET_UPS)
def test_our_worker_prints_and_mails_what_celerys_does(site, name):
    """Each message once, also where Celery prints it twice."""
    settings = SETTINGS + SET_UPS[name]
    site.write(f"{settings}\nCELERY_BROKER_URL = 'memory://'", __init__=APP, tasks=TASKS, mail=MAIL)
    with celerys(site, "worker", "-Psolo") as worker:
        eventually((site.folder / "ended").exists, deadline_seconds=60)
    expected, expected_mails = observed(site, worker)
    site.write(f"{settings}\nCELERY_BROKER_URL = 'seapost://'", __init__=APP)
    site.manage("shell", "-c", ENQUEUE + "send()")
    with site.worker(PYTHONUNBUFFERED="") as worker:
        eventually_row(site.database.connect(autocommit=True), ENDED, deadline_seconds=60)
        worker.printed(lambda line: "SAID_PRINT" in line)
        worker.signal(signal.SIGTERM)
        worker.finish()
    printed, mails = observed(site, worker)
    assert expected
    assert sorted(one for one in printed if one in expected) == sorted({*expected})
    assert mails == expected_mails
