"""An inbox says which failed attempts may have been applied, so that `destination retire` can name them."""

import asyncio

import pytest

from seapost.model.causes import is_in_doubt
from tests.conformance.inbox_rig import ids, rig_of
from tests.kit.consumer import claim, consumer, request_of
from tests.kit.eventually import eventually_async

pytestmark = pytest.mark.req("RTY-07")

AT_COMMIT = """
create function public.at_commit() returns trigger language plpgsql security definer as $$begin {}; return null; end$$;
create constraint trigger at_commit after insert on public.effect initially deferred
for each row execute function public.at_commit()"""
WAIT = "while not pg_try_advisory_xact_lock(7) loop perform pg_sleep(0.02); end loop"
DISCONNECT = "perform pg_terminate_backend(pg_backend_pid()); perform pg_sleep(30)"


@pytest.fixture(params=["psycopg", "psycopg-async", "sqlalchemy", "django"])
async def rig(request, database):
    """A consumer of each driver."""
    async with rig_of(request.param, database) as opened:
        yield opened


async def doubts(rig, claims, seconds=30):
    """Whether each claim's failure is in doubt."""
    return [is_in_doubt(one) for one in await rig.transport.deliver(claims, timeout_seconds=seconds)]


async def test_only_the_events_of_a_transaction_that_outlives_the_call_are_in_doubt(rig):
    """The other event waits for the only connection, and never starts."""
    async with rig.started(concurrency=1, batch=True):
        await rig.warm_up()
        rig.kernel.connection.execute(AT_COMMIT.format(WAIT) + "; select pg_advisory_lock(7)")
        claims, unstarted = [rig.claim() for _ in range(3)], [rig.claim()]
        call = asyncio.create_task(doubts(rig, claims, seconds=2))
        await eventually_async(lambda: rig.batches[-1] == ids(claims))
        assert await doubts(rig, unstarted, seconds=0.5) == [False]
        assert await call == [True] * 3
        rig.kernel.rows("select pg_advisory_unlock(7)")
        assert await eventually_async(lambda: rig.effects(claims + unstarted)) == ids(claims)


@pytest.mark.scenario(cases=10)
@pytest.mark.parametrize(("fault", "is_doubted"), [(DISCONNECT, True), ("raise check_violation", False)])
@pytest.mark.parametrize("count", [1, 3])
async def test_a_commit_without_a_response_is_in_doubt(rig, fault, is_doubted, count):
    """The inbox cannot tell how far the server got, unless the server refused."""
    async with rig.started(concurrency=1):
        await rig.warm_up()
        rig.kernel.connection.execute(AT_COMMIT.format(fault))
        assert await doubts(rig, [rig.claim() for _ in range(count)]) == [is_doubted] * count


async def test_an_unconfirmed_commit_stays_in_doubt_when_its_repeat_fails(rig):
    """The database error of the repeat does not replace it."""
    async with rig.started(concurrency=1):
        await rig.warm_up()
        rig.kernel.connection.execute("create sequence public.commits; grant all on public.commits to public")
        fault = f"if nextval('public.commits') = 1 then {DISCONNECT}; end if; raise check_violation"
        rig.kernel.connection.execute(AT_COMMIT.format(fault))
        assert any(await doubts(rig, [rig.claim(), rig.claim()]))


@pytest.mark.parametrize(
    ("statement", "is_doubted"),
    [
        ("select 1 / 0", False),
        ("commit", False),
        ("savepoint a; rollback to a; select 1 / 0", False),
        ("rollback", True),
        ("rollback; begin read write; commit; select 1 / 0", True),
    ],
)
async def test_a_handler_s_failure_is_in_doubt_only_if_it_left_its_transaction(database, statement, is_doubted):
    """The database refuses its commit. After its rollback, it could have written outside the transaction."""
    async with consumer(database) as running:
        running.script.sync["run"] = lambda transaction, _event: transaction.execute(statement)
        [outcome] = await running.receiving.receive(request_of([claim(do="run")]))
        assert (is_in_doubt(outcome), running.effects()) == (is_doubted, [])
