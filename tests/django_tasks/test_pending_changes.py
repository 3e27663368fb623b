"""What a deployment is told when it has yet to run `migrate`."""

import pytest

SETTINGS = "TASKS = {{'default': {{'BACKEND': 'seapost.django.tasks.SeapostBackend', 'QUEUES': {}}}}}"
TASK = "from django.tasks import task\n@task(queue_name={!r})\ndef export(): pass"
CELERY = """
import celery
from celery import shared_task

app = celery.Celery("jobs", broker_transport="seapost.django.celery:Transport")

@shared_task(queue={!r})
def export(): pass
"""


@pytest.mark.scenario
def test_the_check_notices_an_upgrade(site):
    """Releases up to 0.7.0 recorded only the first migration."""
    site.write()
    site.manage("migrate")
    site.database.connect(autocommit=True).execute(
        "delete from django_migrations where app = 'seapost' and name <> '0001_initial'"
    )
    site.manage("migrate", "--check", code=1)
    site.manage("migrate")
    site.manage("migrate", "--check")


@pytest.mark.scenario
@pytest.mark.req("SET-40")
@pytest.mark.parametrize("call", ["enqueue", "delay"])
def test_a_queue_that_is_not_stored_asks_for_migrate(site, call):
    """Before the first `migrate`, and after a queue was added."""
    if call == "delay":
        pytest.importorskip("celery")

    def release(*queues):
        site.write(SETTINGS.format(list(queues)), tasks=(CELERY if call == "delay" else TASK).format(queues[0]))

    def send(code):
        return site.manage("shell", "-c", f"from jobs.tasks import export; export.{call}()", code=code)

    release("default")
    assert send(1).endswith(": no task queue is stored in this database yet; run `manage.py migrate`\n")
    site.manage("migrate")
    release("slow", "default")
    said = send(1).splitlines()[-1]
    assert ": the task queue 'slow' is not stored in this database yet; run `manage.py migrate`" in said
    assert "route" not in said
    site.manage("migrate")
    send(0)
