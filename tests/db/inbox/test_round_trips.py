"""A transaction of one event sends BEGIN with its first statement and COMMIT with its last, and keeps its guards."""

from contextlib import asynccontextmanager

import psycopg
import pytest

from seapost.contracts.events import Event
from seapost.database.durability import AsyncDurableConnection, DurableConnection
from seapost.database.pool import open_pool, open_sync_pool
from seapost.dispatcher.claim import Claimer
from seapost.inbox.inbox import Inbox
from seapost.inbox.receiving.receive import Receiving
from seapost.model.outcome import Acknowledged, Retryable
from seapost.transport.inprocess import InProcessTransport
from tests.kit.builders import BILLING, PLACED, consumer_of
from tests.kit.dispatching import QUICK, open_context

pytestmark = pytest.mark.req("DLV-14")

INSERT = "insert into effects default values"
TABLES = """
create table effects (
    n serial, search_path text default current_setting('search_path'),
    once int unique deferrable initially deferred);
create table commits (synchronous_commit text);
create function note_commit() returns trigger language plpgsql
as $$ begin insert into public.commits values (current_setting('synchronous_commit')); return null; end $$;
create constraint trigger noted after insert on effects initially deferred for each row execute function note_commit();
create function meddle() returns text language plpgsql as $$ begin
    perform set_config('synchronous_commit', 'local', true);
    return set_config('search_path', 'public, pg_temp', false);
end $$;
"""


class Placed(Event, type=PLACED):
    """The event that the kernel's tests append."""

    total: str


@pytest.fixture(params=["sync", "async"])
def handling(request, database, lean_kernel):
    """Opens an inbox on one connection. Yields a function that delivers one event, and one that borrows the pool."""
    script = []
    inbox = Inbox(consumer_of(BILLING), destination=BILLING)

    def blocking(transaction, _event):
        for step in script:
            step(transaction) if callable(step) else transaction.execute(step)

    async def awaiting(transaction, _event):
        for step in script:
            await (step(transaction) if callable(step) else transaction.execute(step))

    inbox.consumer(Placed)(blocking if request.param == "sync" else awaiting)
    with psycopg.connect(database.dsn) as connection:
        connection.execute(TABLES)

    @asynccontextmanager
    async def opened():
        with open_sync_pool(database.dsn, part="threads", size_max=1) as threads:
            async with (
                open_context(database) as context,
                open_pool(database.dsn, part="inbox", size_max=1) as pool,
                Receiving(inbox, pool, threads) as receiving,
            ):

                async def deliver(*steps):
                    script[:] = steps
                    lean_kernel.append_new()
                    batch = await Claimer(context, QUICK.resolved()).run_once(1)
                    return (await InProcessTransport(receiving.receive).deliver(batch.claims, timeout_seconds=60))[0]

                async def elsewhere(statement):
                    with threads.connection() as connection:
                        connection.execute(statement)
                    async with pool.connection() as connection:
                        await connection.execute(statement)

                yield deliver, elsewhere

    return opened


async def test_a_handler_with_one_statement_takes_three_round_trips(handling, lean_kernel, monkeypatch):
    """Counted as libpq's requests for an answer, on the handler's connection."""
    waits = []

    def count(kind):
        wait = kind.wait

        def counted(self, *arguments, **options):
            if self.info.get_parameters().get("application_name") in ("seapost-inbox", "seapost-threads"):
                waits.append(arguments)
            return wait(self, *arguments, **options)

        monkeypatch.setattr(kind, "wait", counted)

    monkeypatch.setattr("seapost.database.checkout.FREEZE_CHECK_SECONDS", 3_600)
    async with handling() as (deliver, _):
        assert isinstance(await deliver(INSERT), Acknowledged)
        count(DurableConnection)
        count(AsyncDurableConnection)
        assert isinstance(await deliver(INSERT), Acknowledged)
        assert len(waits) == 3
    assert lean_kernel.value("select count(*) from public.effects") == lean_kernel.count("inbox_receipt") == 2


async def test_a_refused_commit_and_a_commit_by_the_handler_leave_nothing(handling, lean_kernel):
    """The next event uses the same connection."""
    async with handling() as (deliver, _):
        for steps in (
            ["insert into effects (once) values (1), (1)"],
            [INSERT, lambda transaction: transaction.commit()],
            [INSERT, lambda transaction: transaction.rollback(), INSERT],
            [INSERT, "commit"],
        ):
            assert isinstance(await deliver(*steps), Retryable)
        assert isinstance(await deliver(INSERT), Acknowledged)
    assert lean_kernel.value("select count(*) from public.effects") == lean_kernel.count("inbox_receipt") == 1


async def test_a_function_that_changes_parameters_weakens_no_commit_and_reaches_no_other_event(handling, lean_kernel):
    """The first change is found only after the commit, and later ones before it."""
    async with handling() as (deliver, _):
        for steps in ([INSERT], [INSERT, "select meddle()"], [INSERT, "select meddle()"], [INSERT]):
            assert isinstance(await deliver(*steps), Acknowledged)
    assert lean_kernel.value("select count(distinct search_path) from public.effects") == 1
    assert lean_kernel.value("select array_agg(synchronous_commit) from public.commits") == ["on"] * 4


async def test_statements_that_another_user_of_the_pool_deallocated_are_prepared_again(handling, lean_kernel):
    """After any rollback, psycopg deallocates all statements."""
    async with handling() as (deliver, elsewhere):
        for _ in range(3):
            assert isinstance(await deliver(INSERT), Acknowledged)
            await elsewhere("deallocate all")
    assert lean_kernel.count("inbox_receipt") == 3


async def test_an_audit_trigger_costs_no_connection_and_a_replaced_one_no_warning(handling, lean_kernel, caplog):
    """A function that sets a custom parameter is known beforehand. A temporary table needs a new connection."""
    lean_kernel.run(
        "create table public.backends (pid int default pg_backend_pid());"
        "create function public.audit() returns text language sql as $$ select set_config('app.actor', 'a', true) $$"
    )
    note = "insert into backends default values"
    async with handling() as (deliver, _):
        for steps in ([note, "select audit()"], [note, "create temporary table scratch ()"], [note]):
            assert isinstance(await deliver(*steps), Acknowledged)
    assert lean_kernel.value("select count(distinct pid) from public.backends") == 2
    assert [record.getMessage() for record in caplog.records if record.name == "psycopg.pool"] == []
