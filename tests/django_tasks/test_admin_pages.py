"""Deliveries in Django's admin, on every supported Django."""

import pytest

SETTINGS = """
INSTALLED_APPS += [f"django.contrib.{one}" for one in ("admin", "auth", "contenttypes", "sessions", "messages")]
INSTALLED_APPS += ["seapost.django.admin"]
MIDDLEWARE = [
    "django.contrib.sessions.middleware.SessionMiddleware",
    "django.contrib.auth.middleware.AuthenticationMiddleware",
    "django.contrib.messages.middleware.MessageMiddleware",
]
TEMPLATES = [{"BACKEND": "django.template.backends.django.DjangoTemplates", "APP_DIRS": True, "OPTIONS": {
    "context_processors": [
        "django.template.context_processors.request",
        "django.contrib.auth.context_processors.auth",
        "django.contrib.messages.context_processors.messages",
    ],
}}]
ROOT_URLCONF, STATIC_URL = "jobs.urls", "/static/"
"""
CONFIRM = r"""
import html, re

def form_of(preview):
    form = {}
    for name, value in re.findall(r'type="(?:hidden|submit)" name="(\w+)" value="(.*?)"', preview.content.decode()):
        form.setdefault(name, []).append(html.unescape(value))
    return form

def confirm(client, page, button, **fields):
    return client.post(page, form_of(client.post(page, {button: ""})) | fields, follow=True)
"""
URLS = """
from django.contrib import admin
from django.urls import path
urlpatterns = [path("admin/", admin.site.urls)]
"""
INBOX = """
import seapost
from seapost.adapters.django import DjangoTransactions, append

class Due(seapost.Event, type="job.due@1"):
    kind: str
    text: str = "<b>private"
    password: str = "hunter2"

jobs, application = seapost.Inbox("jobs", transactions=DjangoTransactions()), seapost.Application("jobs")
application.route(Due, jobs)

@jobs.effect(Due)
def fail(event):
    raise (seapost.Reject if event.kind == "quarantined" else KeyError)(event.text)
"""
TESTS = """
from unittest.mock import patch
from django.contrib.auth.models import Permission, User
from django.db import connection, transaction
from django.test import Client, TransactionTestCase
from jobs.inbox import *
from seapost.django.testing import run_until_idle

LIST = "/admin/seapost_admin/delivery/"

def audited():
    with connection.cursor() as cursor:
        cursor.execute("select action from seapost.audit_records where actor = 'ada'")
        return [action for (action,) in cursor.fetchall()]

class Admin(TransactionTestCase):
    def setUp(self):
        add = transaction.atomic(lambda kind: f"jobs/{append(Due(kind=kind))}")
        self.rows = {kind: add(kind) for kind in ("quarantined", "failing")}
        run_until_idle(attempts_max=1)
        self.rows["waiting"] = add("waiting")
        self.user = User.objects.create(username="ada", is_staff=True)
        self.client.force_login(self.user)

    def allow(self, *names):
        self.user.user_permissions.set(Permission.objects.filter(codename__in=names))

    def post(self, action, **fields):
        return self.client.post(LIST, {action: "1", "delivery": [*self.rows.values()], **fields}, follow=True)

    def test_permissions(self):
        pages = [LIST, f"{LIST}{self.rows['failing']}/", f"{LIST}{self.rows['quarantined']}/"]
        self.assertEqual({Client().get(page).status_code for page in pages}, {302})
        self.assertEqual({self.client.get(page).status_code for page in pages}, {403})
        self.assertNotContains(self.client.get("/admin/"), LIST)
        for action, other in (("retry", "retire_delivery"), ("retire", "retry_delivery")):
            for names in ((), ("view_delivery", other)):
                self.allow(*names)
                self.assertEqual(self.post(action, reason="x").status_code, 403)
        strict = Client(enforce_csrf_checks=True)
        strict.force_login(self.user)
        self.assertEqual(strict.post(LIST, {"delivery": self.rows["failing"]}).status_code, 403)
        self.assertEqual(audited(), [])
        self.assertContains(self.client.get("/admin/"), LIST)
        for schema, code in (("public", 200), ("north", 403)):  # as django-tenants sets it
            with patch.object(connection, "schema_name", schema, create=True):
                self.assertEqual({self.client.get(page).status_code for page in pages}, {code})
                self.assertEqual(LIST in self.client.get("/admin/").content.decode(), code == 200)
        self.assertContains(self.client.get(LIST), "KeyError at jobs/inbox.py")
        for page in pages:
            self.allow("view_delivery")
            self.assertNotContains(self.client.get(page), "private")
            self.allow("view_delivery", "view_payload")
            self.assertContains(shown := self.client.get(page), "&lt;b&gt;private")
            self.assertNotContains(shown, "hunter2")

    def test_actions(self):
        self.allow("view_delivery", "retry_delivery", "retire_delivery")
        for state, row in self.rows.items():
            text = self.client.get(LIST, {"state": state.replace("failing", "retrying")}).content.decode()
            self.assertEqual([one for one in self.rows.values() if one in text], [row])
        self.assertContains(self.client.get(LIST, {"state": "x"}), "must be a list of", status_code=400)
        self.assertContains(self.post("retire"), "Give up 3 deliveries?")
        self.assertEqual(self.post("retire", reason="x", delivery=[self.rows["failing"], "x"]).status_code, 400)
        self.assertEqual(audited(), [])
        self.assertContains(self.post("retry"), "2 of 3 queued")
        self.assertIn("destination.retry_now", before := audited())
        done = run_until_idle(attempts_max=1)
        self.assertEqual((done.quarantined, done.retried), (1, 2))
        self.assertContains(retired := self.post("retire", reason="Not needed, says José"), "3 of 3 retired")
        self.assertContains(retired, "No deliveries match")
        self.assertGreater(len(audited()), len(before))
        self.assertContains(self.post("retry"), "0 of 3 queued for another attempt. 3 already retired.")
"""


def test_staff_see_and_change_only_what_they_are_permitted_to(site):
    """The list, the page of a delivery, and both actions with their audit records."""
    site.write(SETTINGS, urls=URLS, inbox=INBOX, tests=TESTS)
    (site.folder / "seapost.toml").write_text("[display]\nmasked_fields = ['password']")
    assert "Ran 2 tests" in site.manage("test", "jobs")


@pytest.mark.scenario
def test_the_projects_commands_are_unaffected(site):
    """The model has no table."""
    site.write(SETTINGS, urls=URLS)
    assert "makemigrations" not in site.manage("migrate")
    assert site.manage("makemigrations", "--check") == "No changes detected\n"
    for options in ((), ("--all",)):
        assert '"seapost_admin.delivery"' not in site.manage("dumpdata", *options)
