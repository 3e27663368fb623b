"""Stored calls outlive changes to their code."""

import asyncio

import pytest
from pydantic import BaseModel, computed_field, create_model

import seapost
from seapost.runtime import Worker
from seapost.testing import run_until_idle
from tests.kit import commands
from tests.kit.eventually import eventually_async

pytestmark = pytest.mark.req("TSK-04")


class Mail(BaseModel):
    """An argument of the first release."""

    to: str


NewMail = create_model("Mail", __base__=Mail, copy_to=(str | None, None))


def first_release(seen):
    """Its tasks by name, and its queue."""
    jobs = seapost.Queue()

    def send(mail: Mail):
        seen.append(("send", mail.to))

    def counted(name):
        return jobs.task(name=name)(lambda n: seen.append((name, n)))

    return {name: counted(name) for name in ("moved", "widened", "narrowed", "removed")} | {
        "send": jobs.task(send)
    }, jobs


def second_release(seen):
    """One task has a new name and kind, two have other parameters, one is gone and one is new."""
    jobs = seapost.Queue()

    @jobs.task(name="moved", atomic=True)
    async def renamed(_connection, n: int):
        seen.append(("moved", n))

    def widened(first: str = "default", n: int = 0):
        seen.append(("widened", first, n))

    def narrowed(account: int | None = None):
        seen.append(("narrowed", account))

    def send(mail: NewMail):
        seen.append(("send", mail.to, mail.copy_to))

    def added():
        seen.append(("added",))

    return {one.__name__: jobs.task(one) for one in (widened, narrowed, send, added)}, jobs


async def test_a_deployment_and_its_rollback_lose_nothing(database, column):
    """What a release cannot run waits without using attempts."""
    seen = []
    (old, first), (new, second) = first_release(seen), second_release(seen)
    database.route(first)

    async def run(jobs, waiting):
        query = "select status from seapost.outbox_deliveries where status <> 'acknowledged' and last_error_ref is"
        async with Worker(jobs, dsn=database.dsn):
            await eventually_async(lambda: len(column(query + " not null")) == waiting and not column(query + " null"))

    with database.connect() as connection:
        for name in "moved", "widened", "narrowed", "removed":
            old[name].enqueue(connection, 7)
        old["send"].enqueue(connection, Mail(to="Ada"))
    await run(second, waiting=2)
    assert sorted(seen) == [("moved", 7), ("send", "Ada", None), ("widened", "default", 7)]

    seen.clear()
    with database.connect() as connection:
        new["widened"].enqueue(connection, n=1)
        new["widened"].enqueue(connection, "given", 2)
        new["send"].enqueue(connection, NewMail(to="Bob"))
        new["send"].enqueue(connection, NewMail(to="Eve", copy_to="Max"))
        new["added"].enqueue(connection)
        connection.execute("update seapost.delivery_ready set available_at = now()")
    await run(first, waiting=3)
    assert sorted(seen) == [("narrowed", 7), ("removed", 7), ("send", "Bob"), ("widened", 1)]
    assert column("select max(failure_count) from seapost.outbox_deliveries") == [0]

    seen.clear()
    with database.connect() as connection:
        connection.execute("update seapost.delivery_ready set available_at = now()")
    await run(second, waiting=0)
    assert sorted(seen) == [("added",), ("send", "Eve", "Max"), ("widened", "given", 2)]


@pytest.mark.parametrize(("task", "said"), [("narrowed", "arguments do not fit"), ("removed", "have the task removed")])
async def test_status_says_why_a_task_waits(database, column, tmp_path, task, said):
    """The stored reason names the parameter or the task."""
    (old, first), (_, second) = first_release([]), second_release([])
    database.route(first)
    with database.connect() as connection:
        event_id = old[task].enqueue(connection, 7)

    def output(*words):
        return asyncio.to_thread(lambda: commands.seapost(*words, "--dsn", database.dsn, folder=tmp_path).stdout)

    async def is_said():
        return said in await output("status")

    async with Worker(second, dsn=database.dsn):
        await eventually_async(lambda: column("select 1 from seapost.outbox_deliveries where last_error_ref <> ''"))
        await eventually_async(is_said)
    reason = "`n` does not fit the task narrowed" if task == "narrowed" else "has no task removed"
    assert reason in await output("delivery", "show", str(event_id), first.name)


def test_a_call_is_stored_by_name(database, column):
    """Later releases must read this form."""
    tasks, jobs = second_release(seen := [])
    database.route(jobs)
    with database.connect() as connection:
        tasks["widened"].enqueue(connection, "a", n=1)
    [event] = column("select convert_from(event_envelope, 'utf8')::json from seapost.outbox_events")
    assert event["eventType"] == "seapost.tasks.default@1"
    assert event["payload"] == {"task": "widened", "args": [], "kwargs": {"first": "a", "n": 1}}
    run_until_idle(database, jobs)
    assert seen == [("widened", "a", 1)]


class Initialized(BaseModel):
    """Validates through its own `__init__`, as SQLModel does."""

    def __init__(self, **values):
        super().__init__(**values)


class Computed(BaseModel):
    """Writes a key that it does not read."""

    @computed_field
    @property
    def kind(self) -> str:
        """Always the same."""
        return "order"


@pytest.mark.parametrize("base", [BaseModel, Initialized, Computed])
def test_no_kind_of_model_drops_a_stored_field(database, base):
    """A call that does not use the renamed field runs."""
    seen, releases = [], []
    for name in "discount", "rebate":
        jobs, order = seapost.Queue(), create_model("Order", __base__=base, cents=int, **{name: (int, 0)})

        def charge(orders: list[order]):
            seen.extend(one.cents for one in orders)

        releases.append((jobs, jobs.task(charge), order))
    (old, task, order), (new, _, _) = releases
    database.route(old)
    with database.connect() as connection:
        task.enqueue(connection, [order(cents=1), order(cents=2, discount=300)])
        task.enqueue(connection, [order(cents=3)])
    assert (run_until_idle(database, new).quarantined, seen) == (1, [3])
