"""`Snooze` waits without failing, and not for ever."""

import asyncio
from datetime import timedelta

import pytest

import seapost
from seapost.errors import InvalidSetting
from seapost.runtime import Operator
from seapost.testing import run_until_idle
from tests.kit import commands
from tests.kit.eventually import eventually

pytestmark = pytest.mark.req("TSK-32")

MINUTE = timedelta(minutes=1)
WAIT = "select round(extract(epoch from available_at - finished_at)) from seapost.delivery_ready, (%s) as f"
WAIT %= "select max(finished_at) as finished_at from seapost.delivery_attempt_finish"
HEARTBEAT = "select seapost.dispatcher_report_v1('queue-default', 'w', 'host', 1, 1, 'running', 0, 0, '{}', null)"
POLL = """
jobs = seapost.Queue()

@jobs.task(max_attempts=1, {})
def poll(name: str):
    note(name)
    wait("asked")
    if len(open("notes").readlines()) < 3:
        raise seapost.Snooze("not ready", after_seconds=0.01)
"""
LATER = """
jobs = seapost.Queue()

@jobs.task
def poll(name: str):
    note(name)
    wait("asked")
    raise seapost.Snooze(after_seconds=3600)
"""


class Provider:
    """A queue with one job, which snoozes until the provider is ready."""

    def __init__(self, database, seconds=30, **options):
        self.jobs, self.looks, self.failures, self.is_ready = seapost.Queue(), 0, [], False
        gave_up = self.jobs.task(name="gave_up")(lambda: self.failures.append(None))

        def poll(connection=None):
            self.looks += 1
            if connection:
                connection.execute("insert into note values ('polled')")
            if not self.is_ready:
                raise seapost.Snooze("not ready", after_seconds=seconds)

        self.poll = self.jobs.task(max_attempts=1, on_failure=gave_up, **options)(poll)
        database.route(self.jobs)
        self.connection = database.connect(autocommit=True)

    def enqueue(self):
        """With a unique key."""
        with self.connection.transaction():
            return self.poll.using(unique=1).enqueue(self.connection)

    def result(self, job):
        """Its state and error."""
        found = self.poll.result(self.connection, job)
        return found.state, found.error


@pytest.mark.scenario(cases=1)
@pytest.mark.usefixtures("sessions")
@pytest.mark.parametrize("is_atomic", [False, True])
def test_a_snooze_waits_as_asked_and_uses_no_attempt(database, column, is_atomic):
    """The job keeps its unique key, and an atomic one's writes are rolled back."""
    provider = Provider(database, atomic=is_atomic)
    job = provider.enqueue()
    for _ in range(5):
        run_until_idle(database, provider.jobs, advance=MINUTE)
        assert (column(WAIT), provider.result(job)) == ([30], ("waiting", None))
    with pytest.raises(seapost.AlreadyEnqueued):
        provider.enqueue()
    provider.is_ready = True
    run_until_idle(database, provider.jobs, advance=MINUTE)
    assert (provider.looks, provider.failures, provider.result(job)) == (6, [], ("succeeded", None))
    assert column("select text from note") == ["polled"] * is_atomic


@pytest.mark.scenario
def test_snoozing_slows_down_and_then_ends(database, column):
    """The test sets the number of starts. A wait that has passed already is no mistake."""
    provider = Provider(database, seconds=-1)
    job = provider.enqueue()
    provider.connection.execute("update seapost.delivery_ready set attempt_count = 997")
    run_until_idle(database, provider.jobs)
    assert (provider.looks, column(WAIT), provider.result(job)) == (3, [90], ("waiting", None))
    provider.connection.execute("update seapost.delivery_ready set attempt_count = 1999")
    run_until_idle(database, provider.jobs, advance=2 * MINUTE)
    reason = "It still snoozes after 2,000 starts. not ready"
    assert (provider.result(job), len(provider.failures)) == (("failed", reason), 1)


@pytest.mark.parametrize("seconds", [None, "30", MINUTE, float("nan")])
def test_a_wait_must_be_a_number(seconds):
    """The error names the argument."""
    with pytest.raises(InvalidSetting, match="after_seconds: must be a number of seconds"):
        seapost.Snooze(after_seconds=seconds)


@pytest.mark.req("PER-01")
def test_the_next_scheduled_run_does_not_retire_one_that_snoozes(database, column):
    """Both finish."""
    provider = Provider(database, seconds=7_200, cron="@hourly")
    for _ in range(2):
        run_until_idle(database, provider.jobs, advance="tick")
    assert column("select status from seapost.outbox_deliveries") == ["pending", "pending"]
    provider.is_ready = True
    run_until_idle(database, provider.jobs, advance=timedelta(hours=2))
    assert (set(column("select status from seapost.outbox_deliveries")), provider.failures) == ({"acknowledged"}, [])


@pytest.mark.slow
@pytest.mark.req("TSK-33")
def test_a_snoozing_job_is_neither_late_nor_failed(database, tmp_path):
    """However long ago it was enqueued."""
    provider = Provider(database, seconds=3_600)
    job = provider.enqueue()
    provider.connection.execute("update seapost.delivery_ready set created_at = created_at - interval '1 day'")
    run_until_idle(database, provider.jobs)
    provider.connection.execute(HEARTBEAT)
    status = asyncio.run(Operator(database.dsn).status())
    [queue], [diagnosis] = status.destinations, status.diagnoses.values()
    assert diagnosis.message == "Nothing is due now: 1 pending until later, as after a snooze."
    shown, listed = (
        commands.seapost(*words, "--json", "--dsn", database.dsn, folder=tmp_path).stdout
        for words in (["event", "show", str(job)], ["delivery", "list", "--state", "pending"])
    )
    assert (queue.oldest_seconds, str(job) in listed) == (0, True)
    assert ('"snoozes": 1' in shown, "That is no failure" in shown) == (True, True), shown


@pytest.mark.req("DLV-27")
@pytest.mark.parametrize("options", ["", "process=True"])
def test_a_worker_starts_a_job_with_one_attempt_again(fleet, options):
    """Also if the job has a process of its own."""
    fleet.deploy(POLL.format(options))
    [job] = fleet.enqueue("poll", "a")
    fleet.open("asked"), fleet.worker(), fleet.finish()
    assert (fleet.notes(), fleet.names["poll"].result(fleet.connection, job).state) == (["a"] * 3, "succeeded")


@pytest.mark.scenario
def test_a_job_that_has_outlasted_its_request_snoozes_too(fleet):
    """Its outcome must not be taken for that of a job that has not started."""
    fleet.deploy(LATER, settings="timeout_seconds = 1")
    fleet.enqueue("poll", "a")
    fleet.worker()
    eventually(lambda: fleet.column("select 1 from seapost.inbox_owner"), deadline_seconds=60)
    fleet.open("asked")
    eventually(lambda: fleet.column(WAIT) == [3_600])
    assert fleet.notes() == ["a"]
