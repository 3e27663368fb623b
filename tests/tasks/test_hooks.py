"""`on_failure` is enqueued once, in the transaction in which a worker ends a call as failed."""

import asyncio
from contextvars import ContextVar
from datetime import timedelta

import psycopg
import pytest
from pydantic import BaseModel

import seapost
from seapost.errors import InvalidSetting
from seapost.runtime import Worker, load_settings
from seapost.testing import Drained, run_until_idle
from tests.kit.eventually import eventually_async

pytestmark = pytest.mark.req("TSK-06")

UNFINISHED = "select 1 from seapost.outbox_deliveries where status in ('pending', 'leased')"
ENDINGS = {
    "error": KeyError("secret"),
    "reject": seapost.Reject("Not a CSV file."),
    "retire": seapost.Retire("The user has left."),
}


class Options(BaseModel):
    """An argument with an unset field."""

    limit: int = 10


def exports(failures, **options):
    """A queue, and its task that fails as it is told."""
    jobs = seapost.Queue(**options)

    @jobs.task(atomic=True)
    def mark_failed(connection, how: str):
        found = export.result(connection, jobs.received().correlation.causation_id)
        failures.append((how, found.state, found.error))

    @jobs.task(max_attempts=1, timeout_seconds=0.3, on_failure=mark_failed)
    async def export(user: int, how: str):
        if how == "slow":
            await asyncio.sleep(60 + user)
        if how in ENDINGS:
            raise ENDINGS[how]

    return jobs, export


def claim_and_die(connection):
    """Leave the call with a lease that expires at once, as a worker does that is killed with it alone."""
    connection.execute("select * from seapost.delivery_claim_v5('queue-default', 1, 'killed', interval '0.1 s')")


async def test_each_kind_of_failure_has_one_hook(database, column):
    """Errors, refusals, timeouts and kills; but no success."""
    jobs, export = exports(failures := [])
    database.route(jobs)
    with database.connect() as connection:
        export.enqueue(connection, 1, "killed")
    claim_and_die(database.connect(autocommit=True))
    with database.connect() as connection:
        for how in *ENDINGS, "slow", "fine":
            export.enqueue(connection, 1, how)
    async with Worker(jobs, dsn=database.dsn):
        await eventually_async(lambda: not column(UNFINISHED))
    assert sorted(failures) == [
        ("error", "failed", "KeyError"),
        ("killed", "failed", "Interrupted"),
        ("reject", "failed", "Not a CSV file."),
        ("retire", "failed", "The user has left."),
        ("slow", "failed", "TimeoutError"),
    ]


async def test_a_kill_in_the_last_attempt_fails_the_call(database, column):
    """The task's own limit counts, although its queue allows more."""
    jobs, calls = seapost.Queue(), []
    mark_failed = jobs.task(name="mark_failed")(lambda: calls.append("hook"))
    export = jobs.task(name="export", max_attempts=2, on_failure=mark_failed)(lambda: calls.append("export"))
    database.route(jobs)
    with database.connect() as connection:
        job = export.enqueue(connection)
        connection.execute("update seapost.delivery_ready set failure_count = 1")
    claim_and_die(connection := database.connect(autocommit=True))
    async with Worker(jobs, dsn=database.dsn):
        await eventually_async(lambda: not column(UNFINISHED))
    assert (calls, export.result(connection, job).error) == (["hook"], "Interrupted")


async def test_a_call_that_has_its_receipt_gets_no_hook(database, column):
    """Its worker was killed between the receipt and the acknowledgement of its last attempt."""
    jobs, failures = seapost.Queue(), []
    mark_failed = jobs.task(name="mark_failed")(lambda: failures.append(1))
    export = jobs.task(name="export", max_attempts=2, on_failure=mark_failed)(lambda: None)
    database.route(jobs)
    with database.connect() as connection:
        job = export.enqueue(connection)
        connection.execute("update seapost.delivery_ready set failure_count = 1")
    claim_and_die(connection := database.connect(autocommit=True))
    connection.execute(
        "select from seapost.event, seapost.inbox_meet_and_record_v1("
        "'queue-default', array[event_id], array[digest], array['receipt'], array['{}'::bytea])"
    )
    async with Worker(jobs, dsn=database.dsn):
        await eventually_async(lambda: not column(UNFINISHED))
    assert column("select status from seapost.outbox_deliveries") == ["quarantined"]
    assert (failures, export.result(connection, job).state) == ([], "succeeded")


async def test_a_call_that_is_retired_for_its_age_has_a_hook(database, column):
    """`retire_after_seconds` ends it at a failure that is not its last."""
    jobs, failures = seapost.Queue(), []
    mark_failed = jobs.task(name="mark_failed")(lambda user: failures.append(user))  # noqa: PLW0108
    export = jobs.task(name="export", on_failure=mark_failed)(lambda user: user / 0)
    database.route(jobs)
    with database.connect() as connection:
        export.enqueue(connection, 7)
    values = {
        "database": {"dsn": database.dsn},
        "destinations": {jobs.name: {"retire_after_seconds": 1, "backoff_base_seconds": 0.1}},
    }
    async with Worker(jobs, settings=load_settings(values, environment={})):
        await eventually_async(lambda: not column(UNFINISHED))
    assert (failures, column("select status from seapost.outbox_deliveries order by event_id")) == (
        [7],
        ["retired", "acknowledged"],
    )


def test_a_hook_gets_the_arguments_that_it_names(database):
    """With the call's defaults, unset fields and request ID, also in a test that is rolled back."""
    request_id, seen = ContextVar("request_id"), []
    jobs = seapost.Queue(correlation_id=request_id)

    @jobs.task
    def report(options: Options, kind: str = "csv", why: str = "failed"):
        seen.append((options.model_fields_set, kind, why, request_id.get()))

    @jobs.task(on_failure=report)
    def export(user: int, options: Options, kind: str = "csv"):
        raise seapost.Reject(f"{user} {options} {kind}")

    database.route(jobs)
    token = request_id.set("request-1")
    export.enqueue(connection := database.connect(), 1, Options())
    request_id.reset(token)
    assert run_until_idle(connection, jobs) == Drained(acknowledged=1, quarantined=1)
    assert seen == [(set(), "csv", "failed", "request-1")]


def test_backpressure_only_delays_a_hook(database, column):
    """The failure is stored all the same."""
    jobs, export = exports(failures := [])
    database.route(jobs)
    with database.connect() as connection:
        export.enqueue(connection, 1, "reject")
        export.enqueue(connection, 1, "reject")
        connection.execute("select seapost.backpressure_set_v1('queue-default', 1, 'refuse', 0, 'test')")
    assert run_until_idle(database, jobs).quarantined == 2
    assert column("select count(*) from seapost.event") == [4]
    run_until_idle(database, jobs, advance=timedelta(seconds=5))
    assert len(failures) == 2


def test_a_stale_worker_enqueues_no_hook_and_none_appends_another_event(database, column):
    """The dispatcher's role is no producer."""
    jobs, export = exports([])
    database.route(jobs)
    with database.connect() as connection:
        export.enqueue(connection, 1, "reject")
    connection, hook = database.connect(autocommit=True), seapost.prepare(export.event(1, "fine")).envelope
    event_id, attempt_id, token = connection.execute(
        "select event_id, attempt_id, token from seapost.delivery_claim_v5('queue-default', 1, 'w', interval '1 hour')"
    ).fetchone()

    def quarantine(token, hook):
        return connection.execute(
            "select result from seapost.delivery_quarantine_v4('queue-default', array[%s], array[%s::bigint], "
            "array[%s], '{handler_rejected}', '{null}', null, null, null, array[%s])",
            [event_id, attempt_id, token, hook],
        ).fetchall()

    with pytest.raises(psycopg.Error, match="a failure task must be a task of the queue"):
        quarantine(token, hook.replace(b"seapost.tasks.default", b"order.paid"))
    assert quarantine(token, hook) == []
    assert quarantine(token, seapost.prepare(export.event(2, "fine")).envelope) == [("stale",)]
    assert column("select count(*) from seapost.event") == [2]


@pytest.mark.parametrize(
    ("hook", "problem"),
    [
        (lambda _: print, "must be a task of the same queue"),
        (lambda _: seapost.Queue("other").task(name="hook")(lambda user: user), "must be a task of the same queue"),
        (lambda jobs: jobs.task(name="hook")(lambda account: account), "hook takes `account`, which export does not"),
        (lambda jobs: jobs.task(name="hook")(lambda kind: kind), "`kind` of hook needs the default that export has"),
    ],
)
def test_a_hook_that_could_not_run_is_refused(hook, problem):
    """At its declaration, and not at the first failure."""
    jobs = seapost.Queue()
    with pytest.raises(InvalidSetting, match=f"on_failure: {problem}"):
        jobs.task(name="export", on_failure=hook(jobs))(lambda user, kind="csv": (user, kind))


@pytest.mark.parametrize(("own", "order"), [(None, ["hook", "backlog"]), (0, ["backlog", "hook"])])
def test_a_hook_is_as_urgent_as_its_call_unless_it_has_a_priority(database, own, order):
    """Also if only that one call was urgent."""
    jobs, runs = seapost.Queue(), []
    backlog = jobs.task(name="backlog", priority=5)(lambda: runs.append("backlog"))
    hook = jobs.task(name="hook", priority=own)(lambda: runs.append("hook"))

    @jobs.task(on_failure=hook)
    def export():
        raise seapost.Reject

    database.route(jobs)
    with database.connect() as connection:
        backlog.enqueue(connection)
        export.using(priority=10).enqueue(connection)
    run_until_idle(database, jobs)
    assert runs == order


@pytest.mark.req("PER-01")
def test_a_failed_tick_that_the_next_one_retires_gets_its_hook(database):
    """Once, and the hook can read its error."""
    jobs, hooks = seapost.Queue(), []

    @jobs.task
    def alert():
        hooks.append(jobs.received().correlation.causation_id)

    @jobs.task(cron="@hourly", on_failure=alert)
    def poll():
        raise ConnectionError

    database.route(jobs)
    for _ in range(3):
        assert run_until_idle(database, jobs, advance="tick", attempts_max=1).waiting == 1
    with database.connect() as connection:
        results = [poll.result(connection, one) for one in {*hooks}]
    assert (len(hooks), [(one.state, one.error) for one in results]) == (2, [("failed", "ConnectionError")] * 2)
