"""Another service's `Queue` shares a database with Django's queues."""

import pytest

import seapost
from seapost.testing import run_until_idle
from tests.django_tasks import test_admin_pages as admin

pytestmark = pytest.mark.req("TSK-01")

SETTINGS = admin.SETTINGS + 'TASKS = {"default": {"BACKEND": "seapost.django.tasks.SeapostBackend"}}'
TASKS = """
from django.tasks import task

@task
def send(user):
    print("Django sent", user)
"""
SCRIPT = """
from django.contrib.auth.models import User
from django.test import Client, override_settings
from jobs.tasks import send
from seapost.django.testing import run_until_idle
send.enqueue("Bob")
run_until_idle()
(client := Client()).force_login(User.objects.create(username="ada", is_staff=True, is_superuser=True))
with override_settings(ALLOWED_HOSTS=["*"]):
    page = client.get("/admin/seapost_admin/delivery/queue-default/{}/")
print(page.status_code, "Ada" in page.text)
"""


@pytest.mark.scenario
def test_each_runs_only_its_own_tasks(site, database):
    """Both queues and both tasks have the same name. Django's admin shows the other service's task."""
    jobs, seen = seapost.Queue(), []
    send = jobs.task(name="send")(lambda user: seen.extend([user]))
    database.route(jobs)
    site.write(SETTINGS, urls=admin.URLS, tasks=TASKS)
    site.manage("migrate")
    with database.connect() as connection:
        event_id = send.enqueue(connection, "Ada")
    said = site.manage("shell", "-v0", "-c", SCRIPT.format(event_id))
    assert said.splitlines()[:2] == ["Django sent Bob", "200 True"]
    run_until_idle(database, jobs)
    assert seen == ["Ada"]


def test_a_check_tells_a_django_project_to_use_tasks(site):
    """Its worker would never run the queue."""
    site.write(inbox="import seapost\njobs = seapost.Queue()")
    said = site.manage("check")
    assert ("seapost.W013" in said, "in TASKS" in said) == (True, True)
