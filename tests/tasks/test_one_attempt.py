"""A plain task or an effect with one attempt starts at most once, and fails only if it may have started."""

import asyncio
import signal
import threading

import psycopg
import pytest

import seapost
from seapost.runtime import Worker, load_settings
from seapost.store import delivery
from tests.kit import commands
from tests.kit.eventually import eventually, eventually_async
from tests.kit.fleet import WAYS

pytestmark = pytest.mark.req("DLV-27")

PAYMENTS = """
jobs = seapost.Queue({queue})

@jobs.task
def alert(order: int):
    note("alert", order)

@jobs.task(on_failure=alert, {task})
def charge(order: int):
    note("charge", order)
    wait("deployed")

@jobs.task(max_attempts=2)
def export(order: int):
    note("export", order)
    wait("deployed")

@jobs.task(max_attempts=1, atomic=True)
def book(connection, order: int):
    note("book", order)
    wait("deployed")
"""
OWN_LIMIT = PAYMENTS.format(queue="", task="max_attempts=1")
STATES = "select status from seapost.outbox_deliveries order by event_id"
UNFINISHED = "select 1 from seapost.delivery_queue"
MARKS = "select failure_count from seapost.delivery_lease order by event_id"
EXPIRE = "update seapost.delivery_lease set expires_at = now()"


class Paid(seapost.Event, type="once.paid@1"):
    """An event."""


def kill(fleet, worker):
    """End it, and skip the time until its leases expire."""
    worker.signal(signal.SIGKILL)
    worker.finish()
    fleet.connection.execute(EXPIRE)
    fleet.connection.execute("delete from seapost.inbox_owner")


def errors(fleet, calls):
    """Of these calls of `charge`."""
    return [fleet.names["charge"].result(fleet.connection, one).error for one in calls]


def queue_of(database, function, calls=1, **options):
    """A queue with calls of one task."""
    jobs = seapost.Queue(**({"max_attempts": 1} | options))
    task = jobs.task(name="task")(function)
    database.route(jobs)
    with database.connect() as connection:
        for _ in range(calls):
            task.enqueue(connection)
    return jobs, task


@pytest.mark.slow
@pytest.mark.parametrize("fleet", WAYS, indirect=True)
def test_a_kill_repeats_no_call_and_fails_only_those_that_had_started(fleet, tmp_path):
    """They get their hooks, and an operator's redelivery starts them again."""
    fleet.deploy(OWN_LIMIT)
    calls, doomed = fleet.enqueue("charge", *range(6)), fleet.worker()
    started = [int(one[-1]) for one in fleet.notes(4)]
    kill(fleet, doomed)
    fleet.open("deployed")
    fleet.worker()
    fleet.finish()
    assert fleet.notes() == [f"alert {one}" for one in started] + [f"charge {one}" for one in range(6)]
    assert errors(fleet, calls) == ["Interrupted" if one in started else None for one in range(6)]
    for line in ("delivery list", f"delivery show {calls[started[0]]} queue-default"):
        assert "not started again" in commands.seapost(*line.split(), folder=tmp_path, env=fleet.env).stdout
    line = "quarantine redeliver --type charge --case checked --yes"
    assert commands.seapost(*line.split(), folder=tmp_path, env=fleet.env).code == 0
    fleet.finish()
    assert (errors(fleet, calls), len(fleet.notes())) == ([None] * 6, 14)


@pytest.mark.scenario(cases=1)
@pytest.mark.parametrize(
    ("fleet", "queue", "task", "settings"),
    [
        ("direct", "", "max_attempts=1", ""),
        ("pooler", "max_attempts=1", "", ""),
        ("undeclared pooler", "", "", "max_attempts = 1"),
    ],
    indirect=["fleet"],
)
def test_a_deployment_repeats_only_atomic_tasks_and_those_with_more_attempts(fleet, queue, task, settings):
    """The limit is the task's, the queue's or the settings'."""
    fleet.deploy(PAYMENTS.format(queue=queue, task=task), settings)
    calls = [*fleet.enqueue("charge", 1), *fleet.enqueue("export", 1), *fleet.enqueue("book", 1)]
    old = fleet.worker(SEAPOST_DISPATCHER_DRAIN_SECONDS="0")
    fleet.notes(3)
    old.signal(signal.SIGTERM)
    old.finish()
    fleet.open("deployed")
    fleet.worker()
    fleet.finish()
    assert fleet.notes() == ["alert 1", "book 1", "book 1", "charge 1", "export 1", "export 1"]
    assert errors(fleet, calls[:1]) == ["Interrupted"]


@pytest.mark.slow
def test_calls_whose_receipts_are_unwritten_keep_their_places(fleet, database):
    """A kill among quick calls fails at most `concurrency`. Those that have a receipt are acknowledged."""
    fleet.deploy(OWN_LIMIT)
    fleet.open("deployed")
    fleet.connection.execute("""
        create function hold() returns trigger language plpgsql as $$
        begin
            if tg_argv[0] = 'always' or (select count(*) from seapost.inbox_receipt) >= 8 then
                perform pg_advisory_xact_lock_shared(1);
                raise 'held';
            end if;
            return new;
        end $$;
        create trigger hold before insert on seapost.inbox_receipt for each row execute function hold('later');
        create trigger hold before insert on seapost.delivery_acknowledgement for each row
            execute function hold('always')""")
    with database.connect() as locker:
        locker.execute("select pg_advisory_xact_lock(1)")
        calls = fleet.enqueue("charge", *range(40))
        doomed = fleet.worker(SEAPOST_DISPATCHER_LOCK_TIMEOUT_SECONDS="0.1")
        returned = "select 1 from seapost.delivery_attempt_finish where error_code = 'deferred'"
        eventually(lambda: fleet.column(returned) or len(fleet.notes()) == 40)
        kill(fleet, doomed)
    fleet.connection.execute("drop function hold cascade")
    fleet.worker()
    fleet.finish()
    assert [one for one in fleet.notes() if one.startswith("charge")] == sorted(f"charge {one}" for one in range(40))
    assert errors(fleet, calls).count("Interrupted") == fleet.column(STATES).count("quarantined") == 4


async def test_a_call_with_a_mark_and_a_receipt_is_acknowledged(database, column):
    """Its lease was lost between the receipt and the acknowledgement."""
    jobs, _ = queue_of(database, lambda: starts.append(1))
    starts, connection = [], database.connect(autocommit=True)
    connection.execute("""
        create function lose() returns trigger language plpgsql as $$
        begin
            update seapost.delivery_lease set token = gen_random_uuid(), expires_at = now();
            return new;
        end $$;
        create trigger lose before insert on seapost.inbox_receipt for each row execute function lose()""")
    async with Worker(jobs, dsn=database.dsn):
        await eventually_async(lambda: not column(UNFINISHED))
    assert (starts, column(STATES)) == ([1], ["acknowledged"])
    assert column("select attempt_count from seapost.outbox_deliveries") == [2]


async def test_a_lost_lease_spares_a_lone_call_that_waits_for_a_place(database, column):
    """Without a mark, such a loss counts as a failure. Quick calls come first, so that the worker claims ahead."""
    gate, starts = threading.Event(), []
    gate.set()
    jobs, task = queue_of(database, lambda: (starts.append(1), gate.wait(60)), calls=8, concurrency=1)
    connection = database.connect(autocommit=True)
    values = {"database": {"dsn": database.dsn}, "destinations": {jobs.name: {"batch_size": 1}}}
    async with Worker(jobs, settings=load_settings(values, environment={})):
        await eventually_async(lambda: not column(UNFINISHED))
        gate.clear()
        with connection.transaction():
            _, waiting = task.enqueue(connection), task.enqueue(connection)
        await eventually_async(lambda: column("select company from seapost.delivery_lease") == [2, 2])
        with connection.transaction():
            connection.execute(f"{EXPIRE} where event_id = %s", [waiting])
            connection.execute("select seapost.delivery_recover_v2(10, '0', null)")
        gate.set()
        await eventually_async(lambda: not column(UNFINISHED))
    assert (len(starts), set(column(STATES))) == (10, {"acknowledged"})


@pytest.mark.parametrize("trouble", ["refused", "answer lost", "lease lost"])
async def test_a_call_whose_mark_fails_starts_later(database, column, monkeypatch, trouble):
    """Once, and with its mark."""
    seen, troubles, mark = [], [trouble], delivery.record_start
    jobs, _ = queue_of(database, lambda: seen.append(column(MARKS)), calls=2)

    async def troubled(connection, **arguments):
        match troubles and troubles.pop():
            case "refused":
                raise psycopg.errors.DiskFull
            case "answer lost":
                await mark(connection, **arguments)
                raise psycopg.OperationalError
            case "lease lost":
                query = "update seapost.delivery_lease set token = gen_random_uuid(), expires_at = now()"
                database.connect(autocommit=True).execute(f"{query} where event_id = %s", arguments["fence"][:1])
        return await mark(connection, **arguments)

    monkeypatch.setattr(delivery, "record_start", troubled)
    async with Worker(jobs, dsn=database.dsn):
        await eventually_async(lambda: not column(UNFINISHED))
    assert (len(seen), seen[-1], column(STATES)) == (2, [1], ["acknowledged"] * 2)
    assert sum(column("select attempt_count from seapost.outbox_deliveries")) == 3


async def test_a_stop_that_overtakes_the_mark_starts_nothing(database, column, monkeypatch):
    """The dispatcher removes the mark and releases the call before the inbox learns that it was stored."""
    starts, mark = [], delivery.record_start
    jobs, _ = queue_of(database, lambda: starts.append(1))

    async def late(connection, **arguments):
        is_held = await mark(connection, **arguments)
        if arguments["is_started"]:
            await eventually_async(lambda: column(STATES) == ["pending"])
        return is_held

    monkeypatch.setattr(delivery, "record_start", late)
    values = {"database": {"dsn": database.dsn}, "dispatcher": {"drain_seconds": 0}}
    async with Worker(jobs, settings=load_settings(values, environment={})):
        await eventually_async(lambda: column(MARKS) == [1])
    assert (starts, column("select failure_count from seapost.delivery_ready")) == ([], [0])


@pytest.mark.parametrize(
    ("error", "starts", "state"),
    [(seapost.Retry(code="deferred"), 2, "acknowledged"), (seapost.Retry(), 1, "quarantined")],
    ids=["uncounted", "counted"],
)
async def test_an_effect_starts_again_only_after_a_retry_that_uses_no_attempt(database, column, error, starts, state):
    """An inbox's effects have marks too."""
    shop, inbox, seen = seapost.Application("shop"), seapost.Inbox("pay", max_attempts=1), []

    @inbox.effect(Paid)
    async def pay(_event):
        await asyncio.sleep(0)
        seen.append(column(MARKS))
        if len(seen) == 1:
            raise error

    shop.route(Paid, inbox)
    database.route(shop)
    with database.connect() as connection:
        seapost.append(connection, Paid())
    async with Worker(inbox, dsn=database.dsn):
        await eventually_async(lambda: not column(UNFINISHED))
    assert (seen, column(STATES)) == ([[1]] * starts, [state])


async def test_a_call_keeps_its_attempt_in_a_worker_that_lacks_its_task(database, column):
    """As during a rollout."""
    starts, old = [], seapost.Queue(max_attempts=1)
    old.task(name="other")(lambda: None)
    jobs, _ = queue_of(database, lambda: starts.append(1))
    async with Worker(old, dsn=database.dsn):
        await eventually_async(lambda: column("select 1 from seapost.delivery_attempt_finish"))
    async with Worker(jobs, dsn=database.dsn):
        await eventually_async(lambda: not column(UNFINISHED))
    assert (starts, column(STATES)) == ([1], ["acknowledged"])


async def test_a_task_with_several_attempts_has_no_mark(database, column):
    """It does not pay for the commit."""
    seen = []
    jobs, _ = queue_of(database, lambda: seen.append(column(MARKS)), max_attempts=2)
    async with Worker(jobs, dsn=database.dsn):
        await eventually_async(lambda: not column(UNFINISHED))
    assert seen == [[0]]


async def test_an_atomic_task_that_kills_its_worker_does_not_start_again(database, column):
    """It has no mark, so the lost lease uses the attempt."""
    jobs, starts = seapost.Queue(max_attempts=1), []
    task = jobs.task(name="task", atomic=True)(lambda _connection: starts.append(1))
    database.route(jobs)
    with database.connect() as connection:
        task.enqueue(connection)
        connection.execute("select seapost.delivery_claim_v5('queue-default', 1, 'killed', interval '0.1 s')")
    async with Worker(jobs, dsn=database.dsn):
        await eventually_async(lambda: not column(UNFINISHED))
    assert (starts, column(STATES)) == ([], ["quarantined"])


async def test_an_outage_before_an_atomic_task_starts_uses_no_attempt(database, column):
    """A lock holds the transaction's first statement, until its session ends as at a restart."""
    jobs, starts = seapost.Queue(max_attempts=1), []
    task = jobs.task(name="task", atomic=True)(lambda _connection, number: starts.append(number))
    end_blocked = """select pg_terminate_backend(pid) from pg_locks
    where not granted and relation = 'seapost.inbox_receipt'::regclass
      and database = (select oid from pg_database where datname = current_database())"""
    database.route(jobs)
    async with Worker(jobs, dsn=database.dsn):
        with database.connect() as connection:
            task.enqueue(connection, 1)
        await eventually_async(lambda: not column(UNFINISHED))
        with database.connect() as blocker:
            blocker.execute("lock table seapost.inbox_receipt")
            with database.connect() as connection:
                task.enqueue(connection, 2)
            await eventually_async(lambda: column(end_blocked))
        await eventually_async(lambda: not column(UNFINISHED))
    assert (starts, column(STATES)) == ([1, 2], ["acknowledged"] * 2)
