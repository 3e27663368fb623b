"""A queue is renamed, and the rename rolled back."""

import json

import pytest

from tests.django_tasks.test_task_workers import ACKNOWLEDGED
from tests.kit.eventually import eventually_row

pytest.importorskip("django.tasks")
pytestmark = pytest.mark.req("SET-40")

SETTINGS = "TASKS = {{'default': {{'BACKEND': 'seapost.django.tasks.SeapostBackend', 'QUEUES': {}}}}}"
TASK = "from django.tasks import task\n@task(queue_name={!r})\ndef export(): pass"


@pytest.mark.slow
def test_a_queue_that_has_left_the_settings_needs_attention_only_for_its_backlog(site):
    """The newer site still enqueues after the rollback. Its task runs once the queue is listed again."""

    def release(*queues):
        site.write(SETTINGS.format(list(queues)), tasks=TASK.format(queues[0]))

    def status():
        found = json.loads(site.manage("seapost", "status", "--destination", "tasks-heavy", "--json"))
        return found["destinations"][0]["diagnosis"]["severity"], [one["events"] for one in found["routeNotes"]]

    for queues in (["heavy", "slow"], ["slow"]):
        release(*queues)
        site.manage("migrate")
    assert status() == ("ok", [])
    release("heavy", "slow")
    site.manage("shell", "-c", "from jobs.tasks import export; export.enqueue()")
    assert status() == ("error", [1])
    release("slow", "heavy")
    with site.worker():
        eventually_row(site.database.connect(autocommit=True), ACKNOWLEDGED, [1], deadline_seconds=60)
