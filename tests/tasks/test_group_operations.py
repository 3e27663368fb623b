"""What operators and retention make of a group."""

import asyncio
from datetime import UTC, datetime, timedelta
from types import SimpleNamespace

import pytest

import seapost
from seapost.model.deliveries import DeliveryFilter
from seapost.runtime import Operator
from seapost.testing import run_until_idle
from tests.db.retention.test_deletion import DAY, run_pass
from tests.kit import commands
from tests.kit.clock import Clock
from tests.kit.redelivery import Jobs
from tests.tasks.test_groups import DEFECTS, STORED, counts

pytestmark = pytest.mark.req("TSK-38")

REPORT = "select seapost.dispatcher_report_v1('queue-default', 'w', 'host', 1, 1, 'running', %s, 0, %s::uuid[], null)"


@pytest.fixture
def waiting(database, tmp_path):
    """A group whose first member has succeeded, and whose second waits in a queue that has not run yet."""
    jobs, slow, connection = seapost.Queue(), seapost.Queue("slow"), database.connect(autocommit=True)
    quick, late = jobs.task(name="quick")(lambda: None), slow.task(name="late")(lambda: None)

    @jobs.task
    def summary():
        if made.rejects:
            raise seapost.Reject
        made.ran += 1

    def command(*words):
        return commands.seapost(*words, "--dsn", database.dsn, folder=tmp_path)

    database.route(jobs)
    database.route(slow)
    with connection.transaction():
        group_id = jobs.enqueue_all(connection, [quick.event(), late.event()], on_end=summary.event())
    made = SimpleNamespace(jobs=jobs, slow=slow, quick=quick, late=late, connection=connection, id=group_id)
    made.command, made.ran, made.rejects = command, 0, False
    run_until_idle(database, jobs)
    return made


def test_a_waiting_follow_up_is_healthy_and_has_no_due_time(database, waiting):
    """A delayed job beside it keeps its own words and time."""
    waiting.connection.execute(REPORT, [0, []])
    [queue] = waiting.command("status", "--destination=queue-default", "--json").document["destinations"]
    assert [queue[one] for one in ("pending", "scheduled", "waitingFollowUps", "nextAvailableAt")] == [0, 1, 1, None]
    assert queue["diagnosis"]["severity"] == "ok"
    assert queue["diagnosis"]["message"] == "Nothing is due now: 1 waits for its group."
    with waiting.connection.transaction():
        other = waiting.quick.using(not_before=timedelta(days=2)).enqueue(waiting.connection)
    assert "queue-default: 1 scheduled for later; 1 waits for its group" in waiting.command("status").stdout

    shown = waiting.command("event", "show", str(waiting.id), "--json").document
    assert (shown["call"]["waitsForGroup"], shown["deliveries"][0]["availableAt"]) == (True, None)
    assert shown["call"]["notes"] == ["It waits for its group. Members that have not ended: 1."]
    member = waiting.jobs.group(waiting.connection, waiting.id).member_ids[1]
    shown = waiting.command("event", "show", str(member), "--json").document["call"]
    assert (shown["group"], shown["waitsForGroup"]) == (str(waiting.id), False)

    listed = asyncio.run(Operator(database.dsn).deliveries(DeliveryFilter(states=["scheduled"]))).items
    seen = [(one.event_id, one.waits_for_group, one.since < datetime.now(UTC)) for one in listed]
    assert seen == [(waiting.id, True, True), (other, False, False)]
    with database.connect("auditor") as auditor:
        found = [auditor.execute("select seapost.task_group_of_v1(%s)", [one]).fetchone()[0] for one in (member, other)]
    assert found == [waiting.id, None]


def test_the_wait_of_a_follow_up_is_no_latency(database, waiting, column):
    """The clock stands still while it runs, three hours after it was enqueued."""
    Clock(waiting.connection).set(datetime.now(UTC) + timedelta(hours=3))
    run_until_idle(database, waiting.slow, waiting.jobs)
    waiting.connection.execute(REPORT, [1, [waiting.id]])
    assert column("select latency from seapost.destination_activity") == [{"0": 1}]


@pytest.mark.slow
def test_retention_keeps_the_members_until_their_follow_up_has_ended(database, waiting, column):
    """Also while it is in quarantine. A group without a follow-up keeps them while one waits."""
    clock, connection, jobs = Clock(waiting.connection), waiting.connection, waiting.jobs
    with connection.transaction():
        bare = jobs.enqueue_all(connection, [waiting.quick.event(), waiting.late.event()])
        ended = [jobs.enqueue_all(connection, [waiting.quick.event()] * size) for size in (0, 2)]
    run_until_idle(database, jobs)

    def after_ten_days(*group_ids):
        clock.advance(10 * DAY)
        run_pass(database)
        return [(found := jobs.group(connection, one)) and counts(found) for one in group_ids]

    clock.set(datetime.now(UTC))
    assert after_ten_days(waiting.id, bare, *ended) == [{"waiting": 1, "succeeded": 1}] * 2 + [None] * 2
    waiting.rejects = True
    run_until_idle(database, waiting.slow)
    assert after_ten_days(waiting.id, bare) == [{"succeeded": 2}, None]
    run_until_idle(database, jobs)
    assert after_ten_days(waiting.id) == [{"succeeded": 2}]

    async def redeliver():
        return await (await Jobs.open(database)).run(destination="queue-default")

    waiting.rejects = False
    assert asyncio.run(redeliver()) == 1
    run_until_idle(database, jobs)
    assert (waiting.ran, after_ten_days(waiting.id), column(STORED)) == (1, [None], [])


@pytest.mark.req("TSK-36")
def test_a_group_that_has_lost_a_member_is_unknown(database):
    """Its first member stays in quarantine, and the counts would be wrong without the second."""
    jobs, connection = seapost.Queue(max_attempts=1), database.connect(autocommit=True)
    invert = jobs.task(name="invert")(lambda number: 1 / number)
    database.route(jobs)
    with connection.transaction():
        group_id = jobs.enqueue_all(connection, map(invert.event, range(2)))
    run_until_idle(database, jobs)
    [failed] = jobs.group(connection, group_id).failed_ids
    Clock(connection).set(datetime.now(UTC) + timedelta(days=10))
    run_pass(database)
    assert (invert.result(connection, failed).state, jobs.group(connection, group_id)) == ("failed", None)


def test_a_restored_copy_abandons_the_follow_up(database, waiting, column):
    """Its members have ended by the same command."""
    assert waiting.command("restored", "copy", "--yes").code == 0
    run_until_idle(database, waiting.jobs, waiting.slow, advance=timedelta(hours=2))
    assert (waiting.ran, column("select 1 from seapost.task_group_wait"), column(DEFECTS)) == (0, [], [])
