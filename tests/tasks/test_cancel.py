"""`task.cancel` ends a call without a hook, a quarantine or an error, whatever the call does next."""

import asyncio
import threading
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from uuid import uuid4

import psycopg
import pytest

import seapost
from seapost.runtime import Operator, Worker
from seapost.testing import run_until_idle, run_until_idle_async
from tests.kit.clock import Clock
from tests.kit.eventually import eventually_async
from tests.kit.redelivery import Jobs
from tests.tasks.test_steps import NOTES, note, results

pytestmark = [pytest.mark.req("TSK-11"), pytest.mark.usefixtures("sessions")]

DEFECTS = "select defect from seapost.audit_places"
STATES = """select status from seapost.outbox_deliveries union select state from seapost.outbox_event_summaries
    union select 'listed as retired' from seapost.delivery_retired union select 'held' from seapost.outbox_quarantine"""


def counted(database):
    """The cancellations of the last day, as `status` counts them."""
    return asyncio.run(Operator(database.dsn).status()).cancelled


async def test_a_waiting_call_ends_at_once(database, column):
    """Also one that waits for a retry, and is not resumable. Its key is free, and no replay revives it."""
    jobs, connection = seapost.Queue(), database.connect()
    other = jobs.task(name="other")(lambda: None)

    @jobs.task(on_failure=other)
    def export():
        raise seapost.Retry(after_seconds=3_000)

    database.route(jobs)
    calls = [export.using(unique=1).enqueue(connection), export.using(not_before=timedelta(1)).enqueue(connection)]
    connection.commit()
    await run_until_idle_async(database, jobs)
    assert [export.cancel(connection, one) for one in calls] == [True, True]
    connection.rollback()
    assert column(STATES) == ["pending"]
    assert [other.cancel(connection, calls[0]), *(export.cancel(connection, one) for one in ("x", uuid4()))] == [
        False
    ] * 3
    assert [export.cancel(connection, str(one)) for one in calls * 2] == [True] * 4
    connection.commit()
    found = [export.result(connection, one) for one in calls]
    assert [(one.state, one.error) for one in found] == [("cancelled", None)] * 2
    assert (column(STATES), column(DEFECTS)) == (["cancelled"], [])
    selection = {"destination": "queue-default", "undelivered": True, "withdrawn": True}
    assert (await (await Jobs.open(database)).preview("replay", **selection)).total == 0
    assert await asyncio.to_thread(counted, database) == 2
    Clock(database.connect(autocommit=True)).set(datetime.now(UTC) + timedelta(hours=25))
    assert await asyncio.to_thread(counted, database) == 0
    export.using(unique=1).enqueue(connection)


@pytest.mark.scenario(cases=2)
@pytest.mark.parametrize("then", ["goes on", "raises", "rejects", "skips", "raises after the step", "has closed"])
def test_a_running_call_ends_after_its_step(database, sessions, column, caplog, then):
    """The button may also delete the task's input. It locks the row that the step writes, and waits for no step."""
    jobs, button, hooks = seapost.Queue(), database.connect(), []

    def press():
        assert load.cancel(button, jobs.received().event_id)
        button.commit()
        if then != "goes on":
            raise seapost.Reject if then == "rejects" else FileNotFoundError

    @jobs.task(resumable=True, on_failure=jobs.task(name="sorry")(lambda: hooks.append(1)))
    def load(items: int):
        with psycopg.connect(database.dsn) if then == "has closed" else sessions() as session:
            for item in range(jobs.resume(session, 0), items):
                if item == 2 and then in {"raises after the step", "has closed"}:
                    press()
                try:
                    with jobs.step(session, item + 1):
                        note(session, item)
                        if item == 2:
                            press()
                except FileNotFoundError:
                    if then != "skips":
                        raise

    [found] = results(database, jobs, load, 5)
    done = 3 if then == "goes on" else 2
    assert (found.state, found.error, found.progress, column(NOTES)) == ("cancelled", None, done, [*range(done)])
    assert (hooks, column(STATES), column(DEFECTS)) == ([], ["cancelled"], [])
    assert column("select attempt_count from seapost.outbox_deliveries") == [1]
    assert then != "goes on" or counted(database) == 1
    assert then == "has closed" or [one.getMessage() for one in caplog.records if one.levelno > 20] == []


@pytest.mark.parametrize("is_resumable", [False, True])
def test_a_call_that_has_no_further_step_succeeds(database, is_resumable):
    """Only a resumable one can be asked, and none after its end."""
    jobs, button, answers = seapost.Queue(), database.connect(autocommit=True), []

    @jobs.task(resumable=is_resumable)
    def export():
        answers.append(export.cancel(button, jobs.received().event_id))

    database.route(jobs)
    with button.transaction():
        call = export.enqueue(button)
    run_until_idle(database, jobs)
    assert (export.result(button, call).state, answers, export.cancel(button, call)) == (
        "succeeded",
        [is_resumable],
        False,
    )
    assert counted(database) == 0


def test_a_call_that_is_cancelled_in_its_last_step_keeps_its_key_until_it_ends(database, sessions):
    """The step commits, and the code after it does not run."""
    jobs, button, seen = seapost.Queue(), database.connect(), []

    @jobs.task(resumable=True)
    def load():
        with sessions() as session:
            jobs.resume(session, 0)
            with jobs.step(session, 1), ThreadPoolExecutor() as view:
                seen.append(view.submit(cancel_and_repeat).exception())
        seen.append("after the step")

    def cancel_and_repeat():
        with button.transaction():
            load.cancel(button, call)
        seen.append(counted(database))
        with button.transaction():
            load.using(unique=1).enqueue(button)

    database.route(jobs)
    with button.transaction():
        call = load.using(unique=1).enqueue(button)
    run_until_idle(database, jobs)
    found, [count, refusal] = load.result(button, call), seen
    assert (found.state, found.progress, count, refusal.event_id) == ("cancelled", 1, 0, call)
    assert load.using(unique=1).enqueue(button) != call


@pytest.mark.parametrize("level", list(psycopg.IsolationLevel)[1:])
async def test_an_open_cancellation_blocks_no_step(database, column, level):
    """The call ends once it commits, here on an asynchronous connection."""
    jobs, done = seapost.Queue(max_attempts=1), threading.Event()

    @jobs.task(resumable=True)
    def load():
        with psycopg.connect(database.dsn) as own:
            own.isolation_level = level
            item = jobs.resume(own, 0)
            while not done.is_set():
                with jobs.step(own, item := item + 1):
                    note(own, item)

    database.route(jobs)
    async with await psycopg.AsyncConnection.connect(database.dsn) as button, Worker(jobs, dsn=database.dsn):
        try:
            call = await load.enqueue_async(button)
            await button.commit()
            await eventually_async(lambda: column(NOTES), deadline_seconds=30)
            assert await load.cancel_async(button, call)
            before = len(column(NOTES))
            await eventually_async(lambda: len(column(NOTES)) > before + 2, deadline_seconds=30)
            await button.commit()
            await eventually_async(lambda: column(STATES) == ["cancelled"], deadline_seconds=30)
        finally:
            done.set()
