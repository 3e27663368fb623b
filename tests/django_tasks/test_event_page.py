"""The manual's handler and effect for Django, in a project without tasks."""

import pytest

from tests.kit.documents import DOCS, blocks_of
from tests.kit.eventually import eventually

SETTINGS = """
INSTALLED_APPS = ["django.contrib.auth", "django.contrib.contenttypes", "seapost.django", "jobs"]
TASKS, EMAIL_BACKEND = {}, "django.core.mail.backends.console.EmailBackend"
"""
MODELS = """
from django.db import models
class Account(models.Model):
    user_id, cents = models.IntegerField(primary_key=True), models.IntegerField()
"""
SIGN_UP = """
from django.db.transaction import atomic
from seapost.adapters.django import append
from jobs.inbox import SignedUp, User
with atomic():
    append(SignedUp(user_id=User.objects.create(username="ada", email="ada@example.com").pk))
"""


@pytest.mark.slow
def test_a_sign_up_opens_an_account_and_sends_a_mail(site, database):
    """The worker finds both in the app's `inbox.py`."""
    [inbox] = (one.text for one in blocks_of(DOCS / "events/handle.md") if one.tab == "Django")
    site.write(SETTINGS, models=MODELS, inbox=inbox.replace("accounts.models", "jobs.models"), sign_up=SIGN_UP)
    site.manage("migrate", "--run-syncdb")
    site.manage("shell", "-c", "import jobs.sign_up")
    connection = database.connect(autocommit=True)
    with site.worker() as worker:
        worker.printed(lambda line: "To: ada@example.com" in line)
        accounts = eventually(lambda: connection.execute("select cents from jobs_account").fetchall(), what="a row")
    assert accounts == [(500,)]
