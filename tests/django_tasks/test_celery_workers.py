"""Celery's tasks on real workers, with beat, Sentry and the manual's page."""

import json
import re
import signal
import sys
from pathlib import Path

import psycopg
import pytest

from tests.django_tasks import test_admin_pages
from tests.django_tasks.test_celery_tasks import APP, SETTINGS
from tests.django_tasks.test_returned_tasks import CUT
from tests.django_tasks.test_task_logs import ENDED, MIGRATE, SENTRY, lines
from tests.kit.commands import Running, forked
from tests.kit.eventually import eventually, eventually_row
from tests.kit.tree import ROOT

pytestmark = pytest.mark.req("DJG-03")

TASKS = """
import os, time
from celery import shared_task, signals
from django.db import Error
from examples.django_shop.models import Invoice

def record(name):
    with open(name, "a") as file:
        file.write("x\\n")

@shared_task(soft_time_limit=5, queue="reports")
def broken():
    record("broken")
    return os.path.exists("fixed") or {}["address"]

@shared_task(autoretry_for=(Error,), default_retry_delay=0, ignore_result=True)
def write():
    record("started")
    while not os.path.exists("go"):
        time.sleep(0.01)
    Invoice.objects.create(order_id="written", cents=1)

@shared_task
def mail():
    record("mails")
    while not os.path.exists("go"):
        time.sleep(0.01)
    return "sent"

@shared_task(ignore_result=True)
def tick():
    record("ticks")

@signals.worker_process_init.connect
def prepare(**_):
    pass
"""
IGNORED = """
CELERY_TASK_TIME_LIMIT, CELERY_WORKER_CONCURRENCY = 60, 8
CELERY_TASK_ROUTES = {"a.*": {"queue": "routed"}, "b.*": {"queue": "mail"}}
"""
ENQUEUE = MIGRATE + "from jobs.tasks import *\n"
CELERY = f"""
import sys
from celery.__main__ import main
sys.path.append({str(ROOT)!r})
sys.argv[1:1] = ["-A", "jobs"]
main()
"""
WITH_ADMIN = test_admin_pages.SETTINGS + "INSTALLED_APPS = INSTALLED_APPS[1:-1]\ndel ROOT_URLCONF\n"
"""A project before it follows the page."""
PAGES = "".join((ROOT / "docs" / part / "celery.md").read_text() for part in ("start", "reference"))
PAGE = dict(re.findall(r"(?s)<!-- file: (\w+).py -->\n```python\n(.*?)```", PAGES))
"""The files that the guide and the reference show, by name."""


@pytest.mark.scenario
def test_a_failure_is_one_event_and_shows_its_task_exception_and_line(site):
    """In Sentry, the log and the commands. The worker first names what it ignores, and a retry runs the task again."""
    pytest.importorskip("sentry_sdk")
    sentry = SENTRY.replace("auto_enabling_integrations=False,", "")
    site.write(SETTINGS + IGNORED + sentry, __init__=APP, tasks=TASKS)
    site.manage("shell", "-c", ENQUEUE + "broken.apply_async(priority=3)")
    connection = site.database.connect(autocommit=True)
    with site.worker() as worker:
        worker.logged("dispatcher.delivery_quarantined")
        failure = worker.logged("inbox.handler_rejected")
        assert (failure["task"], failure["error"][0]["type"]) == ("jobs.tasks.broken", "builtins.KeyError")
        assert [(failure["celery_id"],)] == [
            *connection.execute("select task_id from django_celery_results_taskresult")
        ]
        assert failure["error"][0]["frames"][-1] == "jobs.tasks:broken:14"
        assert re.search(r"(?s)KeyError at jobs/tasks.py:14.*jobs.tasks.broken", site.manage("seapost", "status"))
        assert "KeyError at jobs/tasks.py:14" in site.manage("seapost", "delivery", "list")
        (site.folder / "fixed").touch()
        site.manage("seapost", "quarantine", "redeliver", "--destination", "tasks-default", "--case", "fix", "--yes")
        eventually_row(connection, "select 1 from seapost.outbox_deliveries where status = 'acknowledged'")
        worker.signal(signal.SIGTERM)
        records = [json.loads(one) for one in worker.finish().stderr.splitlines() if "celery.ignored" in one]
    assert sorted(one["ignored"] for one in records) == [
        "priority of jobs.tasks.broken",
        "soft_time_limit of jobs.tasks.broken",
        "task_send_sent_event",
        "task_time_limit",
        "the receiver of worker_process_init in jobs.tasks",
        "the route to the queue reports",
        "the route to the queue routed",
        "worker_concurrency",
    ]
    [event] = map(json.loads, lines(site, "events"))
    assert event["exception"]["values"][-1]["stacktrace"]["frames"][-1]["function"] == "broken"
    assert len(lines(site, "broken")) == 2


@pytest.mark.scenario
def test_a_retry_a_result_and_a_tick_wait_for_the_database(site, database_server):
    """The task fails in the outage, which outlasts the queue's timeout. Beat sends each tick once."""
    more = "OPTIONS['TIMEOUT_SECONDS'] = 1\nCELERY_BEAT_SCHEDULE = {'t': {'task': 'jobs.tasks.tick', 'schedule': 1}}"
    site.write(SETTINGS + more, __init__=APP, tasks=TASKS)
    site.manage("shell", "-c", ENQUEUE + "write.delay(), mail.delay()")
    options = {"folder": site.folder, "env": site.env, "program": Path(sys.executable)}
    with site.worker() as worker, psycopg.connect(database_server.dsn(), autocommit=True) as admin:
        with Running("-c", CELERY, "beat", "--loglevel=info", **options) as beat:
            eventually(
                lambda: all(lines(site, one) for one in ("started", "mails", "ticks")),
                what="a tick",
                deadline_seconds=60,
            )
            worker.logged("inbox.function_overdue")
            eventually(lambda: " after 1 s; " in site.manage("seapost", "status"), deadline_seconds=90)
            admin.execute(f'alter database "{site.database.name}" allow_connections false')
            admin.execute(CUT, [site.database.name])
            (site.folder / "go").touch()
            eventually(lambda: "".join(beat.stderr + beat.stdout).count("inbox.unavailable") > 2, what="beat's wait")
            admin.execute(f'alter database "{site.database.name}" allow_connections true')
            before = len(lines(site, "ticks"))
            eventually(lambda: len(lines(site, "ticks")) > before + 1, what="more ticks", deadline_seconds=60)
            beat.signal(signal.SIGTERM)
            done = beat.finish()
        connection = site.database.connect(autocommit=True)
        eventually_row(connection, ENDED, deadline_seconds=90)
    assert "Message Error" not in done.stdout + done.stderr
    assert (done.stdout + done.stderr).count("Sending due task") - len(lines(site, "ticks")) in (0, 1)  # at the stop
    assert connection.execute("select order_id from django_shop_invoice").fetchall() == [("written",)]
    assert (len(lines(site, "started")), len(lines(site, "mails"))) == (2, 1)
    assert connection.execute("select result from django_celery_results_taskresult").fetchall() == [('"sent"',)]
    assert not connection.execute("select from seapost.outbox_deliveries where status = 'quarantined'").rowcount


@pytest.mark.parametrize(
    ("settings", "words"),
    [("CELERY_RESULT_BACKEND = 'rpc://'", "django-db"), ("CELERY_BROKER_URL = 'memory+x://'", "not in effect")],
)
def test_the_worker_refuses_settings_that_cannot_work(site, settings, words):
    """A URL with a plus sign names a transport of its own."""
    site.write(SETTINGS + settings, __init__=APP)
    assert words in site.manage("seapost_worker", code=1)


@pytest.mark.scenario
def test_an_app_that_reads_only_the_url(site):
    """It does not see `CELERY_BROKER_TRANSPORT`."""
    app = "import celery\nfrom django.conf import settings\napp = celery.Celery(broker=settings.CELERY_BROKER_URL)"
    site.write(SETTINGS + "CELERY_BROKER_URL = 'seapost://'", __init__="", tasks=app + TASKS)
    site.manage("shell", "-c", ENQUEUE + "tick.delay()")
    assert "jobs.tasks.tick" in site.manage("seapost", "status")


def test_celerys_worker_names_the_command_to_use(site):
    """It ends, instead of waiting for tasks that it would never get."""
    site.write(SETTINGS, __init__=APP)
    done = forked(["-c", CELERY, "worker", "--pool=solo"], folder=site.folder, env=site.env)
    assert (done.code, "manage.py seapost_worker" in done.stdout + done.stderr) == (1, True)


@pytest.mark.scenario
def test_the_page_moves_a_project_and_goes_back(site):
    """Its settings and its atomic task. Without the transport, a worker still finishes what is stored."""
    settings = WITH_ADMIN + PAGE["seapost_settings"]
    settings += PAGE["transport_settings"] + PAGE["atomic_settings"]
    model = "from examples.django_shop.models import Invoice as Account"
    tasks = PAGE["tasks"].replace("from accounts.models import Account", model).replace("user_id=", "pk=")
    site.write(settings, __init__=APP, tasks=tasks)
    site.manage("shell", "-c", ENQUEUE + "Account.objects.create(pk='ada', cents=0)\nadd_credit.delay('ada', 500)")
    assert "jobs.tasks.add_credit" in site.manage("seapost", "status")
    site.write(settings + "del CELERY_BROKER_TRANSPORT", __init__=APP, tasks=tasks)
    with site.worker():
        credited = "select 1 from django_shop_invoice where cents = 500"
        assert eventually_row(site.database.connect(autocommit=True), credited, deadline_seconds=60)
