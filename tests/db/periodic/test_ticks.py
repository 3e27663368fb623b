"""Each tick of a periodic event is appended once, or `status` says why not."""

import asyncio
from contextlib import AsyncExitStack
from datetime import UTC, datetime, timedelta

import psycopg
import pytest

import seapost
from seapost.errors import ContractError
from seapost.outbox.cron import Cron
from seapost.runtime import Operator, Worker, apply_routes_async, load_settings
from seapost.testing import FakeConsumer, run_until_idle
from tests.kit import commands
from tests.kit.clock import START, Clock
from tests.kit.eventually import eventually_async

pytestmark = pytest.mark.req("PER-01")

HOUR = 3600


class Due(seapost.Event, type="report.due@1", producer="shop"):
    """What the schedules append."""

    label: str = ""


def shop(cron: str | None = "0 * * * *", event=None, **options) -> seapost.Application:
    """By default an hourly tick."""
    application = seapost.Application("shop")
    if cron:
        application.periodic("report", cron, event or Due(), **options)
    application.route(Due, "reports")
    return application


def inbox(seen: list[datetime]) -> seapost.Inbox:
    """Collects the ticks."""
    built = seapost.Inbox("reports")

    @built.consumer(Due)
    async def report(_transaction, _event, received):
        seen.append(received.occurred_at)

    return built


def appended(database) -> list[float]:
    """The stored ticks, in hours after the start."""
    with database.connect() as connection:
        rows = connection.execute("select occurred_at from seapost.event order by 1").fetchall()
    return [(at - START).total_seconds() / HOUR for (at,) in rows]


async def run(database, *applications: seapost.Application, until=lambda one: one.overdue_seconds == 0) -> None:
    """Run a worker for each application until nothing is due."""
    operator = Operator(database.dsn)

    async def is_done() -> bool:
        return all(
            one.is_running and until(one) for one in (await operator.status()).schedules or [pytest.fail("none")]
        )

    async with AsyncExitStack() as stack:
        workers = [Worker(one, inbox([]), dsn=database.dsn) for one in applications]
        await asyncio.gather(*map(stack.enter_async_context, workers))
        await eventually_async(is_done)


@pytest.fixture
def clock(database) -> Clock:
    """At noon, and one second."""
    held = Clock(database.connect(autocommit=True))
    held.advance(1)
    return held


@pytest.mark.parametrize(("missed", "hours"), [("all", list(range(1, 31))), ("latest", [30])])
async def test_three_workers_append_each_missed_tick_once(database, clock, missed, hours):
    """Ticks count from the deployment, although no worker ran."""
    database.route(shop(missed=missed))
    clock.advance(30 * HOUR)
    await run(database, *(shop(missed=missed) for _ in range(3)))
    assert appended(database) == hours


async def test_status_names_a_tick_that_no_worker_runs(database, clock, tmp_path):
    """Until the code without the schedule is applied. When it returns, its absence is not made up for."""
    database.route(shop())
    [before] = (await Operator(database.dsn).status()).schedules
    assert (before.next_at, before.is_late) == (START + timedelta(hours=1), False)
    clock.advance(2 * HOUR)
    said = commands.seapost("status", "--dsn", database.dsn, folder=tmp_path).stdout
    assert "1h 0m" in said
    assert "shop/report: No process runs it" in said
    database.route(shop(None))
    assert not (await Operator(database.dsn).status()).schedules
    database.route(shop())
    clock.advance(HOUR)
    await run(database, shop())
    assert appended(database) == [3]


@pytest.mark.scenario
async def test_a_new_expression_starts_after_the_ticks_that_were_due(database, clock):
    """Without an apply. It adds no ticks to the past, and old code that returns catches up by its own expression."""
    database.route(shop())
    clock.advance(2 * HOUR)
    await run(database, shop("*/30 * * * *"), until=lambda one: one.cron != "0 * * * *")
    assert appended(database) == [1, 2]
    clock.advance(HOUR)
    await run(database, shop(), until=lambda one: one.cron == "0 * * * *" and one.overdue_seconds == 0)
    assert appended(database) == [1, 2, 3]


async def test_an_old_worker_appends_no_tick_of_the_new_expression(database, clock):
    """If no new worker does either, it goes on with its own, and the new code catches up once it runs alone."""
    [old], [new] = shop("@monthly").schedules, shop("*/15 * * * *").schedules
    connection = await database.connect_async(autocommit=True)
    database.route(shop("@monthly"))
    await new.declare(connection, "apply")
    clock.advance(900)
    for occasion in ("run", "start"):
        assert (await old.declare(connection, occasion)).seconds > 0
    clock.advance(61)
    assert (await old.declare(connection, "run")).next_at == datetime(2026, 4, 1, tzinfo=UTC)
    clock.advance(61)
    await run(database, shop("*/15 * * * *"), until=lambda one: one.last_at)
    assert appended(database) == [0.25]


async def test_a_running_old_worker_keeps_off_the_new_expression_while_that_is_in_use(database, clock):
    """And takes over a minute after the last new worker, as after a rollback."""
    [old], [new] = shop().schedules, shop("30 * * * *").schedules
    connection = await database.connect_async("dispatcher", autocommit=True)
    await old.declare(connection, "start")
    await new.declare(connection, "start")
    for occasion in ("run", "start"):
        assert (await old.declare(connection, occasion)).cron == "30 * * * *"
    clock.advance(61)
    assert (await old.declare(connection, "run")).cron == "0 * * * *"
    await new.declare(await database.connect_async("operator", autocommit=True), "apply")
    clock.advance(600)  # no new worker has started yet
    assert (await old.declare(connection, "start")).cron == "30 * * * *"


@pytest.mark.parametrize("occasion", ["run", "apply"])
async def test_a_failed_deployment_skips_no_tick(database, clock, occasion):
    """The old worker takes over, or its code is applied again, after its tick has passed."""
    [old], [new] = shop("30 12 * * *").schedules, shop("30 14 * * *").schedules
    connection = await database.connect_async(autocommit=True)
    await old.declare(connection, "start")
    await new.declare(connection, "apply")
    clock.advance(HOUR + 1)
    assert (await old.declare(connection, occasion)).next_at == START + timedelta(minutes=30)


async def test_a_rollback_after_a_tick_of_the_new_expression_adds_none(database, clock):
    """That day has had its tick."""
    [old], [new] = shop("30 12 * * *").schedules, shop("45 12 * * *").schedules
    connection = await database.connect_async(autocommit=True)
    database.route(shop("30 12 * * *"))
    await new.declare(connection, "apply")
    clock.advance(HOUR + 1)
    await new.append(connection, await new.declare(connection, "start"), Due())
    clock.advance(61)
    assert (await old.declare(connection, "run")).next_at == START + timedelta(days=1, minutes=30)
    assert appended(database) == [0.75]


async def test_an_old_workers_restart_does_not_undo_a_removal(database, clock):
    """The plan names the removal, which is no cause for alarm."""
    [old] = shop().schedules
    await apply_routes_async(shop(), database.dsn)
    plan = await apply_routes_async(shop(None), database.dsn)
    assert plan.schedules == ("schedule shop/report: from 0 * * * * UTC to none",)
    await old.declare(await database.connect_async("dispatcher", autocommit=True), "start")
    [listed] = (await Operator(database.dsn).status()).schedules
    assert (listed.is_removed, listed.needs_attention) == (True, False)
    clock.advance(61)
    assert not (await Operator(database.dsn).status()).schedules


async def test_a_failing_function_loses_no_tick(database, clock):
    """`status` shows the failure without its text."""

    def broken(_tick):
        raise KeyError("ann@example.com")

    database.route(shop())
    clock.advance(HOUR)
    await run(database, shop(event=broken), until=lambda one: one.is_late)
    [late] = (await Operator(database.dsn).status()).schedules
    assert "KeyError" in late.advice
    assert "ann@" not in late.advice
    await run(database, shop(), until=lambda one: not one.is_late)
    assert appended(database) == [1]


async def test_a_tick_beyond_the_horizon_is_still_appended(database, clock):
    """An ID of its own time would be refused for ever."""
    database.route(shop())
    connection = database.connect(autocommit=True)
    connection.execute("insert into seapost.outbox_horizon (event_id) select seapost.archive_border('2026-03-02')")
    connection.execute(
        "create or replace trigger recognise before insert on seapost.event_0001"
        " for each row execute function seapost.retention_recognise()"
    )
    clock.advance(HOUR)
    await run(database, shop())
    assert appended(database) == [1]


async def test_a_worker_without_the_producers_role_is_refused(database):
    """It could never append."""
    database.route(shop())
    values = {"database": {"dsn": database.dsn, "role": "seapost_dispatcher"}, "consumer": {"role": "seapost_consumer"}}
    with pytest.raises(psycopg.errors.InsufficientPrivilege, match="seapost_producer"):
        async with Worker(shop(), inbox([]), settings=load_settings(values, environment={})):
            pass


async def test_a_restore_to_before_a_change_invents_no_ticks(database, database_server):
    """The schedule stops, until a worker with the old expression catches up."""
    with psycopg.connect(database.dsn, autocommit=True) as connection:
        Clock(connection)
    database.route(shop())
    restored = database_server.copy(database)
    try:
        restored.connect(autocommit=True).execute("update public.test_clock set moment = moment + interval '2 hours'")
        await run(restored, shop("30 * * * *"), until=lambda one: one.failure)
        [held] = (await Operator(restored.dsn).status()).schedules
        assert "restored to when this schedule was 0 * * * * UTC" in held.advice
        assert not appended(restored)
        await run(restored, shop())
        assert appended(restored) == [1, 2]
    finally:
        database_server.drop(restored)


def test_a_consumer_applies_a_tick_once_although_the_producer_was_restored(database, database_server):
    """The restored producer appends it again, under the same ID."""
    database.route(shop())
    restored, consumer, seen = database_server.copy(database), database_server.copy(database), []
    try:
        restored.route(shop())
        restored.connect(autocommit=True).execute(  # as a reconciliation does
            "insert into seapost.revision_floor (revision) values (1000)"
        )
        for producer in (database, restored):
            assert run_until_idle(producer, inbox(seen), consumer_database=consumer, advance="tick").acknowledged == 1
        assert len(seen) == 1
    finally:
        database_server.drop(restored)
        database_server.drop(consumer)


@pytest.mark.usefixtures("clock")
def test_the_testing_kit_advances_to_ticks(database):
    """Advances add up, and the function gets the tick in its time zone."""
    database.route(shop("0 9 * * *", lambda tick: Due(label=f"{tick:%d %H:%M %Z}"), timezone="Europe/Berlin"))
    fake = FakeConsumer("reports")
    steps = [None, "tick", timedelta(hours=13), timedelta(hours=13), timedelta(days=2)]
    assert [run_until_idle(database, fake, advance=one).acknowledged for one in steps] == [0, 1, 0, 1, 2]
    query = "select convert_from(envelope, 'UTF8')::jsonb #>> '{payload,label}' from seapost.event"
    rows = database.connect().execute(f"{query} order by aggregate_revision").fetchall()
    assert rows == [(f"0{day} 09:00 CET",) for day in (2, 3, 4, 5)]


def test_an_event_without_a_route_is_refused_when_applied(database):
    """The routes stay as they were."""
    application = seapost.Application("shop")
    application.route(Due, "reports")

    class Other(seapost.Event, type="report.other@1"):
        pass

    application.periodic("other", "0 0 * * *", Other())
    with pytest.raises(ContractError, match="which shop does not route"):
        database.route(application)
    assert database.connect().execute("select count(*) from seapost.delivery_set_version").fetchone() == (0,)


def test_clock_changes_neither_drop_nor_double_a_daily_tick():
    """Berlin skips 02:30 on 29 March 2026, and has it twice on 25 October. Hourly ticks follow elapsed time."""

    def ticks(expression: str, start: str, number: int) -> list[str]:
        found = [datetime.fromisoformat(start).replace(tzinfo=UTC)]
        for _ in range(number):
            found.append(Cron(expression, "Europe/Berlin").after(found[-1]))
        return [f"{one:%d %H:%M}" for one in found[1:]]

    assert ticks("30 2 * * *", "2026-03-28", 3) == ["28 01:30", "29 01:00", "30 00:30"]
    assert ticks("30 2 * * *", "2026-10-24", 3) == ["24 00:30", "25 00:30", "26 01:30"]
    assert ticks("30 2 * * *", "2026-10-25 01:10", 1) == ["26 01:30"]
    assert ticks("30 * * * *", "2026-10-25", 3) == ["25 00:30", "25 01:30", "25 02:30"]
    due, now = datetime(2026, 10, 20, 0, 30, tzinfo=UTC), datetime(2026, 10, 25, 1, 10, tzinfo=UTC)
    assert Cron("30 2 * * *", "Europe/Berlin").latest(due, now) == datetime(2026, 10, 25, 0, 30, tzinfo=UTC)


def test_bad_declarations_name_their_argument():
    """At import, not at the first tick."""

    async def later(_tick):
        return Due()

    good = {"name": "other", "cron": "0 0 * * *", "event": Due()}
    bad = {
        "name": ["Daily report", "report"],
        "cron": ["@reboot", "0 0 0 * * *", "61 * * * *", "0 0 30 2 *", "* * */20 * 1L", None],
        "event": [Due, later, "due"],
        "timezone": ["CEST", "../etc", "Europe", None],
        "missed": ["none"],
        "overlap": ["no", None],
    }
    for field, values in bad.items():
        for value in values:
            with pytest.raises(ContractError) as refused:
                shop().periodic(**good | {field: value})
            assert refused.value.pointer == f"/{field}", value
