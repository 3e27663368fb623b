"""How a failed Celery task is shown and retried, and what else a project meets when it moves."""

import json

import psycopg
import pytest

from tests.django_tasks import test_admin_pages as admin
from tests.django_tasks.test_celery_tasks import APP, SETTINGS

pytestmark = pytest.mark.req("DJG-03")

TASKS = """
from celery import shared_task
from django.tasks import task

@shared_task(bind=True, autoretry_for=(OSError,))
def invite(self, name, password=None, **more):
    raise KeyError

@shared_task
def wrapped(name, *args): pass

@task(takes_context=True)
def djangos(context, name, password=None, **more):
    raise KeyError
"""
TESTS = r"""
import contextlib, datetime, html, io, json, os
from unittest.mock import patch
import celery
from django.contrib.auth.models import User
from django.core.management import call_command
from django.db import connection
from django.test import TransactionTestCase
from jobs import app
from jobs.tasks import *
from seapost.model.task_names import TYPE_PREFIX
from seapost.runtime.jobs.display import job_in
from seapost.django.testing import run_until_idle

LIST = "/admin/seapost_admin/delivery/"

class Trap:
    def __reduce__(self):
        return os.mkdir, ("unpickled",)

def newest():
    with connection.cursor() as cursor:
        cursor.execute('''select event_id, event_envelope, d.status from seapost.outbox_events
            join seapost.outbox_deliveries as d using (event_id) order by 1 desc''')
        return cursor.fetchone()

def tomorrow():
    return patch("seapost.django._celery.attempt.datetime", now=lambda zone: datetime.datetime.max.replace(tzinfo=zone))

class Failures(TransactionTestCase):
    def setUp(self):
        self.client.force_login(User.objects.create_superuser("root"))

    def page(self):
        return html.unescape(self.client.get(f"{LIST}tasks-default/{newest()[0]}/").content.decode())

    def shown(self):
        with contextlib.redirect_stdout(io.StringIO()) as out:
            call_command("seapost", "event", "show", str(newest()[0]), "--payload", "--json")
        listed = job_in(TYPE_PREFIX, newest()[1], ("password",)).arguments
        return self.page(), json.dumps(json.loads(out.getvalue())["payload"]), listed

    def test_masking(self):
        for number, call in enumerate([
            lambda: invite.delay("Ada", password="hunter2"),
            lambda: invite.delay("Ada", "hunter2", odd=float("nan")),
            lambda: invite.apply_async(["Ada"], {"more": [{"Password": "hunter2"}]}, compression="gzip"),
            lambda: (invite.s("Ada") | invite.s("hunter2") | invite.si("x", "hunter2").set(argsrepr="hunter2"))(),
            lambda: invite.apply_async(["Ada"], link_error=invite.s(password="hunter2")),
            lambda: wrapped.delay("Ada", "hunter2"),
            lambda: app.send_task("another.service", ["hunter2"], {"name": "Ada"}),
            lambda: djangos.enqueue("Ada", "hunter2", odd="\ud800"),
            lambda: djangos.enqueue("Ada", more={"$json": 1, "password": "hunter2"}),
        ]):
            call()
            for text in self.shown():
                self.assertEqual(('"Ada"' in text, "hunter2" in text, "base64" in text), (True, False, False), number)

    def test_a_pickle_is_left_out(self):
        invite.apply_async([Trap(), "hunter2"], serializer="pickle")
        *whole, listed = self.shown()
        self.assertEqual(listed, "…")
        for text in whole:
            self.assertEqual(("cannot be read" in text, "hunter2" in text), (True, False))
        self.assertFalse(os.path.exists("unpickled"))

    def test_the_page(self):
        celery.chord([invite.s("Ada")] * 2, invite.s())()
        run_until_idle()
        order = r'(?s)<h1>jobs.tasks.invite.*chord.s callback.*KeyError at jobs.*invite\(\s+"Ada",\s+\)'
        self.assertRegex(self.page(), order)
        self.assertNotIn("rejected the event", self.page())
        self.assertNotIn("KeyError: KeyError", self.page())
        invite.apply_async(["Ada"], retries=2)
        run_until_idle()
        self.assertIn("Celery's retry 2", self.page())

    def test_retry_of_an_expired_task(self):
        result = invite.apply_async(["Ada"], expires=3600)
        run_until_idle()
        confirm(self.client, LIST, "retry_all")
        with tomorrow():
            run_until_idle()
        self.assertEqual((newest()[2], result.state), ("quarantined", "FAILURE"))
        self.assertContains(self.client.get(LIST), "has expired, so it did not run")

    def test_an_expired_task_that_the_worker_lacks(self):
        app.send_task("jobs.tasks.removed", expires=-1)
        self.assertIn("Retry does not run it", self.page())
        run_until_idle()
        self.assertEqual(newest()[2], "retired")
"""
CALLS = """
def call(*_, **__):
    from jobs.tasks import djangos, invite
    invite.delay("Ada"), djangos.enqueue("Ada")
"""
MIGRATION = """
from django.db import migrations
class Migration(migrations.Migration):
    run_before, operations = [("seapost", "0001_initial")], [migrations.RunPython(call)]
"""
CONFIG = """
from django.apps import AppConfig
from django.db.models.signals import post_migrate
class Jobs(AppConfig):
    name = "jobs"
    def ready(self):
        post_migrate.connect(call, sender=self)
"""
LOCKED = """
import celery, celery.bootsteps, celery_once
class Bind(celery.bootsteps.Step): pass
celery.current_app.steps["worker"].add(Bind)
@celery.shared_task(base=celery_once.QueueOnce)
def rebuild(): pass
"""


@pytest.mark.scenario
def test_a_task_is_shown_as_a_masked_call_and_retry_tells_the_truth(site):
    """In the admin, `event show` and the console's preview."""
    site.write(admin.SETTINGS + SETTINGS, __init__=APP, urls=admin.URLS, tasks=TASKS, tests=admin.CONFIRM + TESTS)
    assert "Ran 5 tests" in site.manage("test", "jobs")


NAMED = """
from celery import shared_task

@shared_task(name="accounts.{0}")
def reset(user, password): pass
"""


@pytest.mark.slow
def test_masking_needs_no_import_by_the_tasks_name(site):
    """The command has imported neither module. Without `masked_fields`, an unknown task shows its arguments."""
    modules = {"tasks": NAMED.format("discovered"), "more": NAMED.format("listed")}
    site.write(f"{SETTINGS}\nCELERY_IMPORTS = ['jobs.more']", __init__=APP, **modules)
    site.manage("migrate")
    send = "app.send_task(f'accounts.{name}', ['Ada', 'hunter2'])"
    site.manage("shell", "-c", f"from jobs import app\nfor name in ('discovered', 'listed', 'unknown'): {send}")
    with psycopg.connect(site.database.dsn) as connection:
        ids = [one for (one,) in connection.execute("select event_id::text from seapost.outbox_events order by 1")]

    def shown(event_id):
        call = json.loads(site.manage("seapost", "event", "show", event_id, "--payload", "--json"))["payload"]
        return call["args"], call.get("unnamed_arguments_omitted")

    assert [*map(shown, ids)] == [(["Ada", "***"], None), (["Ada", "***"], None), ([], 2)]
    (site.folder / "seapost.toml").write_text("[display]\nmasked_fields = []")
    assert shown(ids[2]) == (["Ada", "hunter2"], None)


@pytest.mark.scenario
def test_tasks_can_be_called_during_the_first_migrate(site, empty_database):
    """From a migration and a receiver that both precede Seapost's."""
    site.env["DJANGO_SHOP_DSN"] = empty_database.dsn
    (site.folder / "jobs/migrations").mkdir()
    files = {"migrations/__init__": "", "migrations/0001_old": CALLS + MIGRATION, "apps": CALLS + CONFIG, "models": ""}
    site.write(SETTINGS + "INSTALLED_APPS.reverse()", __init__=APP, tasks=TASKS, **files)
    site.manage("migrate")
    listed = json.loads(site.manage("seapost", "status", "--json"))["tasks"]
    assert {one["task"]: one["count"] for one in listed} == {"jobs.tasks.invite": 2, "jobs.tasks.djangos": 2}


@pytest.mark.scenario
@pytest.mark.parametrize("has_relay", [False, True])
def test_the_worker_warns_of_locks_and_boot_steps(site, has_relay):
    """With the relay, Celery's workers run the steps."""
    (site.folder / "celery_once.py").write_text("import celery\nclass QueueOnce(celery.Task): pass")
    app = APP.replace('"jobs"', '"jobs", amqp="seapost.django.celery:Relay"') if has_relay else APP
    site.write(SETTINGS + "del CELERY_BROKER_TRANSPORT" * has_relay, __init__=app, tasks=LOCKED)
    with site.worker() as worker:
        worker.logged("dispatcher.started")
    assert "the lock of jobs.tasks.rebuild" in "".join(worker.stderr)
    assert ("the boot step jobs.tasks.Bind" in "".join(worker.stderr)) != has_relay
