"""The export of Django's guide does what the page says."""

import re

import pytest

from tests.kit.tree import ROOT

SETTINGS = """
INSTALLED_APPS += ["django.contrib.auth", "django.contrib.contenttypes", "django.contrib.sessions"]
MIDDLEWARE = [
    "django.contrib.sessions.middleware.SessionMiddleware", "django.contrib.auth.middleware.AuthenticationMiddleware"
]
TASKS, ROOT_URLCONF = {"default": {"BACKEND": "seapost.django.tasks.SeapostBackend"}}, "jobs.urls"
LOADER = "django.template.loaders.locmem.Loader", {"wait.html": "{{ failed }} {{ errors }}", "404.html": ""}
TEMPLATES = [{"BACKEND": "django.template.backends.django.DjangoTemplates", "OPTIONS": {"loaders": [LOADER]}}]
"""
FILES = """
tries = []

def upload_csv(user_id):
    tries.append(user_id)
    return {1: "https://files.example/1.csv"}[user_id]
"""
URLS = """
from django.urls import path
from jobs.views import button, status, stop
urlpatterns = [path("exports", button), path("exports/<result_id>", status, name="export")]
urlpatterns += [path("exports/<result_id>/stop", stop)]
"""
TESTS = """
from django.contrib.auth.models import User
from django.core import mail
from django.test import Client, TestCase
from jobs.files import tries
from seapost.django.testing import run_until_idle

def visitor(pk, name):
    (client := Client()).force_login(User.objects.create(pk=pk, username=name, email=f"{name}@example.com"))
    return client

class Export(TestCase):
    def test_clicks_results_and_mail(self):
        ada, bob = visitor(1, "ada"), visitor(2, "bob")
        first, second, failing = (one.post("/exports").url for one in (ada, ada, bob))
        self.assertEqual((first, ada.get(first).content, bob.get(first).status_code), (second, b"False 0", 404))
        run_until_idle()
        self.assertEqual((ada.get(first).url, bob.get(failing).content), ("https://files.example/1.csv", b"True 3"))
        self.assertEqual((sorted(tries), [one.to for one in mail.outbox]), ([1, 2, 2, 2], [["bob@example.com"]]))
        self.assertNotEqual(again := bob.post("/exports").url, failing)
        ada.post(f"{again}/stop")
        self.assertEqual(bob.get(again).content, b"False 0")
        self.assertEqual(bob.post(f"{again}/stop", follow=True).content, b"True 1")
        self.assertEqual(ada.get(ada.post(f"{first}/stop").url).url, "https://files.example/1.csv")
"""
IMPORT = """
from django.contrib.auth.models import User
from django.test import TestCase
from jobs.imports import load
from seapost.django.tasks import progress
from seapost.django.testing import run_until_idle

class Import(TestCase):
    def test_import(self):
        result = load.enqueue([f"user{number}" for number in range(1200)])
        self.assertEqual((run_until_idle().acknowledged, progress(load, result.id)), (1, 1200))
        self.assertEqual(User.objects.filter(username__startswith="user").count(), 1200)
"""


@pytest.mark.req("DJG-07", "DJG-08")
def test_the_export_has_one_run_for_two_clicks_and_reports_its_failure(site):
    """Only its owner sees the result, or cancels. The long import writes each row once."""
    page, modules = (ROOT / "docs" / "guides" / "django.md").read_text(), {"tasks": "", "views": "", "imports": ""}
    for name, code in re.findall(r"(?s)```python\n# exports/(\w+)\.py[^\n]*\n(.*?)```", page):
        modules[name] += code.replace("from exports.", "from jobs.")
    site.write(SETTINGS, files=FILES, urls=URLS, tests=TESTS + IMPORT, **modules)
    assert "Ran 2 tests" in site.manage("test", "jobs", "--noinput")
