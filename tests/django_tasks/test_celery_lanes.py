"""The relay gives each of Celery's queues and priorities a lane, and shows no lane as a tenant."""

import pytest

from tests.brokers.servers import redis
from tests.django_tasks.test_celery_relay import APP, SETTINGS, TASKS
from tests.django_tasks.test_celery_workers import ENQUEUE
from tests.django_tasks.test_task_logs import ENDED
from tests.kit.eventually import eventually_row
from tests.kit.serving import free_port

pytestmark = pytest.mark.req("DJG-05")

BACKLOG = 400
CALLS = f"""
from django.db import connection

def backlog(**options):
    with transaction.atomic():
        for number in range({BACKLOG}):
            note.apply_async(["ran", number], **options)

connection.cursor().execute("select seapost.destination_set_fair_lanes_v1('tasks-celery', 1, 'release 0.9.0')")
backlog()
call_command("migrate")
backlog(queue="bulk", priority=9)
for options in {{}}, {{"queue": "mail", "priority": 9}}, {{"queue": "bulk", "priority": 0}}:
    note.apply_async(["ran", "x" * 100_000], **options)
"""
AHEAD_OF_THE_LAST_THREE = """
    with claimed as (select event_id, min(started_at) as at from seapost.delivery_attempt_start group by 1)
    select (select count(*) from claimed as other where other.at <= own.at)
    from claimed as own order by event_id desc limit 3"""
# By their hashes alone, "mail" and "webhooks" would share their lanes.
QUEUES = """
from kombu import Queue
CELERY_TASK_QUEUES = [Queue("reports"), Queue("mail")]
CELERY_TASK_ROUTES = {"a": {"queue": "webhooks"}, "b.*": "bulk", "c": {"exchange": "feeds", "routing_key": "feed"}}
"""
EACH_PRIORITY = """
for name, queue in ("x", None), ("x", "reports"), ("x", "mail"), ("a", None), ("b.1", None), ("c", None):
    for priority in range(10):
        app.send_task(name, priority=priority, **{"queue": queue} if queue else {})
"""


def store(site, calls, settings):
    """Migrate, and make the calls while no worker runs."""
    site.write(SETTINGS + settings, __init__=APP, tasks=TASKS)
    site.manage("shell", "-c", ENQUEUE + calls)


@pytest.mark.slow
def test_a_backlog_holds_up_no_other_queue_or_priority(site, tmp_path):
    """Nor does one from before the upgrade. All of them reach the broker."""
    with redis(tmp_path, port := free_port()):
        store(site, CALLS, f"CELERY_BROKER_URL = 'redis://:hunter2@127.0.0.1:{port}/0'\n")
        with site.worker():
            eventually_row(connection := site.database.connect(autocommit=True), ENDED, deadline_seconds=90)
    assert max(count for (count,) in connection.execute(AHEAD_OF_THE_LAST_THREE)) < BACKLOG
    states = connection.execute("select status, count(*) from seapost.outbox_deliveries group by 1")
    assert states.fetchall() == [("acknowledged", 2 * BACKLOG + 3)]


@pytest.mark.scenario
def test_the_queues_of_the_settings_share_no_lane_and_are_no_tenants(site):
    """Six queues have ten priorities each."""
    store(site, EACH_PRIORITY, "CELERY_BROKER_URL = 'memory://'\n" + QUEUES)
    connection = site.database.connect(autocommit=True)
    assert connection.execute("select count(distinct lane) from seapost.delivery_ready").fetchone() == (60,)
    events = connection.execute("select tenant_id, event_id::text from seapost.outbox_events").fetchall()
    assert {tenant for tenant, _ in events} == {"default"}
    status, event = site.manage("seapost", "status"), site.manage("seapost", "event", "show", events[0][1], "--payload")
    assert ("tasks-celery" in status, "tenant" in status) == (True, False)
    assert ("celery:x" in event, "lane" in event) == (True, False)
