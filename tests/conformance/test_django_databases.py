"""Django with several databases, and with many threads that run effects."""

import asyncio
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from contextvars import Context, ContextVar, copy_context
from types import SimpleNamespace

import pytest
from asgiref.sync import async_to_sync, sync_to_async
from django.db import OperationalError, transaction
from django.db.backends.signals import connection_created
from psycopg import sql

from seapost import Inbox
from seapost.inbox.receiving.receive import Receiving
from seapost.inbox.transactions.stray_writes import is_write
from seapost.model.errors import InvalidSetting
from seapost.transport.inprocess import InProcessTransport
from tests.conformance.inbox_rig import ids, rig_of
from tests.kit import consumer
from tests.kit.drivers.django_drivers import add_database, atomic, connections
from tests.kit.eventually import eventually_async

from seapost.adapters._django import lending  # isort: skip - after Django's settings
from seapost.adapters.django import DjangoTransactions, append  # isort: skip

COUNT = "update public.counter set total = total + 1 where id = 1"
SESSIONS = "select count(*) from pg_stat_activity where application_name = 'effects' and datname = current_database()"


def _run(alias, statement):
    with connections[alias].cursor() as cursor:
        cursor.execute(statement)
        return cursor.fetchone()[0] if cursor.description else None


def test_writes_are_told_from_reads():
    """Keywords in text, names and comments do not count."""
    reads = [
        'SELECT "update", "t"."into" FROM "t" WHERE note = \'; delete from t\' FOR UPDATE OF "t" NOWAIT',
        "/* insert into */ (select 1) union (select 2);",
        "with recent as (select 1 for no key update) select * from recent offset 1",
        'SAVEPOINT "s1"',
        "set local statement_timeout = 5",
        sql.SQL("select {}").format(sql.Identifier("delete from")),
    ]
    writes = [
        'INSERT INTO "t" VALUES (%s)',
        'UPDATE "t" SET "n" = 1',
        "with gone as (delete from t returning 1) select 1",
        "with one as (select 1) update t as u set n = 1",
        "select 1; truncate t",
        "select 1 into copy",
        b"call bill()",
    ]
    assert [one for one in reads + writes if is_write(one)] == writes


async def test_a_handler_writes_to_another_database_only_if_that_is_declared(database):
    """Catching the refusal does not get the event acknowledged. Reads and commit callbacks are free."""
    other = add_database(database.dsn)

    async def write(_handle):
        _run(other, COUNT)

    async def hide(handle):
        with suppress(InvalidSetting):
            await write(handle)

    async def read(_handle):
        _run(other, "select total from public.counter")

    async def later(handle):
        transaction.on_commit(lambda: _run(other, COUNT), using=handle.handed.alias)

    async with rig_of("django", database) as rig:
        rig.acts = {"write": write, "hide": hide, "read": read, "later": later}
        async with rig.started():
            claims = [rig.claim(word) for word in rig.acts]
            assert await rig.deliver(claims) == ["dependency_unavailable"] * 2 + ["applied"] * 2
        assert rig.receipts(claims) == ids(claims[2:])
        assert rig.kernel.value("select sum(total) from public.counter") == 1

        rig.transactions = DjangoTransactions(rig.driver.alias, also_writes=[other])
        async with rig.started():
            assert await rig.deliver(claims[:2]) == ["applied"] * 2
        assert rig.kernel.value("select sum(total) from public.counter") == 3


def _act(function):
    async def act(handle):
        function(handle.handed.alias)

    return act


def _count_and_close(alias):
    try:
        _run(alias, COUNT)
    finally:
        connections[alias].close()


async def test_a_handler_cannot_write_on_the_connection_of_another_thread(database):
    """Code that is not the handler's writes meanwhile, in the same thread; so does its own after the commit."""
    other, contexts = add_database(database.dsn), []
    count = sync_to_async(_count_and_close)

    def beside(alias):
        contexts.append(copy_context())
        with ThreadPoolExecutor(1) as shared:
            shared.submit(int).result()  # the handler's task starts the pool's thread
            Context().run(shared.submit, lambda: asyncio.run(count(alias))).result()

    acts = {
        "run": lambda alias: asyncio.run(count(alias)),
        "other": lambda _: asyncio.run(count(other)),
        "thread": lambda alias: asyncio.run(asyncio.to_thread(_count_and_close, alias)),
        "caught": lambda alias: pool.submit(copy_context().run, _count_and_close, alias).exception(),
        "same": async_to_sync(sync_to_async(lambda alias: _run(alias, COUNT))),
        "beside": beside,
    }
    with ThreadPoolExecutor(1) as pool:
        async with rig_of("django", database) as rig:
            rig.acts = {word: _act(function) for word, function in acts.items()}
            async with rig.started():
                claims = [rig.claim(word) for word in acts]
                answers = [(await rig.deliver([claim]))[0] for claim in claims]
            assert answers == ["dependency_unavailable"] * 4 + ["applied"] * 2
            assert rig.receipts(claims) == ids(claims[4:])
            assert not any(hasattr(one, "__wrapped__") for one in (threading.Thread.start, ThreadPoolExecutor.submit))
            pool.submit(contexts[0].run, _count_and_close, other).result()
            assert rig.kernel.value("select sum(total) from public.counter") == 3

            rig.transactions = DjangoTransactions(rig.driver.alias, also_writes=[rig.driver.alias])
            async with rig.started():
                assert await rig.deliver(claims[:1]) == ["applied"]
            assert rig.kernel.value("select sum(total) from public.counter") == 4


async def test_callproc_copy_and_append_do_not_write_to_another_database(database):
    """Calls and copies that only read are allowed, and leave the surrounding transaction writable."""
    other = add_database(database.dsn)

    def call(alias, name="bump"):
        with connections[alias].cursor() as cursor:
            cursor.callproc(name)
            return cursor.fetchone()[0]

    def copy(statement):
        with connections[other].cursor() as cursor, cursor.copy(statement) as rows:
            return list(rows) if "stdout" in statement else rows.write_row([1])

    def emit(_alias):
        with atomic(other):
            append(consumer.Ordered(do="apply"), key="a", revision=1, using=other)

    def read(_alias):
        assert call(other, "current_database") == database.name
        assert copy("copy (select 1 from pg_database limit 1) to stdout")
        with atomic(other):
            assert call(other, "current_database") == database.name
            assert _run(other, "show transaction_read_only") == "off"

    acts = {
        "call": lambda _: call(other),
        "copy": lambda _: copy("copy public.counter (total) from stdin"),
        "returning": lambda _: copy(f"copy ({COUNT} returning 1) to stdout"),
        "emit": emit,
        "read": read,
        "own": call,
    }
    async with rig_of("django", database) as rig:
        with database.connect() as owner:
            owner.execute(f"create function public.bump() returns void language sql as '{COUNT}'")
        rig.acts = {word: _act(function) for word, function in acts.items()}
        async with rig.started():
            claims = [rig.claim(word) for word in acts]
            assert await rig.deliver(claims) == ["dependency_unavailable"] * 4 + ["applied"] * 2
        assert rig.kernel.value("select sum(total) from public.counter") == 1


@pytest.mark.parametrize(
    "options", [{}, {"pool": {"min_size": 0, "max_size": 2, "max_idle": 1}}], ids=["plain", "pool"]
)
async def test_effects_share_a_few_connections_and_still_run_at_once(database, options):
    """All 24 calls are in the other service at the same time, after a query and a transaction each."""
    if options:
        pytest.importorskip("django", minversion="5.1")
    alias, count, seen = add_database(database.dsn), 24, set()
    connections.settings[alias]["OPTIONS"] = {"application_name": "effects", **options}
    inbox = Inbox(consumer.NAME, transactions=DjangoTransactions(alias, threads=2))
    service = threading.Barrier(count, timeout=30)

    @inbox.effect(consumer.Ordered, concurrency=count)
    def send(event):
        seen.add(_run(alias, "select pg_backend_pid()"))
        with atomic(alias):
            first = _run(alias, "select pg_current_xact_id()::text")
            _run(alias, COUNT)
            assert _run(alias, "select pg_current_xact_id()::text") == first
        assert _run(alias, SESSIONS) <= 2, event
        service.wait()
        _run(alias, COUNT)

    async with rig_of("psycopg-async", database) as rig:
        async with Receiving(inbox, *rig.pools) as receiving:
            rig.transport = InProcessTransport(receiving.receive)
            assert await rig.deliver([rig.claim() for _ in range(count)], seconds=60) == ["applied"] * count
            assert len(seen) <= 2
            if options:
                connections[alias].close_pool()
            await eventually_async(lambda: rig.kernel.value(SESSIONS) == 0, what="closing the idle connections")
        assert rig.kernel.value("select sum(total) from public.counter") == 2 * count


@pytest.fixture
def lender(database, monkeypatch):
    """One connection, and a function that tries a query in another thread."""

    def give_up(_caller):
        raise OperationalError("Other effects held all 1 connections")

    monkeypatch.setattr(lending.Caller, "waiting", give_up)
    alias, made = add_database(database.dsn), lending.Lender(1)

    def elsewhere(statement="select 1"):
        def call():
            with made.lending([connections[alias]]):
                try:
                    answers.append(_run(alias, statement))
                except OperationalError as error:
                    answers.append(str(error))

        answers, thread = [], threading.Thread(target=call)
        thread.start()
        thread.join()
        return answers[0]

    yield SimpleNamespace(alias=alias, lending=lambda: made.lending([connections[alias]]), elsewhere=elsewhere)
    made.pause()


def test_an_effect_keeps_its_connection_while_it_has_state_on_it(lender):
    """No other effect sees its cursor, transaction or settings, also not after it has ended."""
    held = "Other effects held all 1 connections"
    with lender.lending(), connections[lender.alias].chunked_cursor() as cursor:
        cursor.execute("select 1")
        _run(lender.alias, "select 2")
        assert held in lender.elsewhere()
        assert cursor.fetchall() == [(1,)]
    with lender.lending():
        with atomic(lender.alias):
            assert held in lender.elsewhere()
        assert lender.elsewhere() == 1
        _run(lender.alias, "set search_path = tenant")
        assert held in lender.elsewhere()
        assert _run(lender.alias, "show search_path") == "tenant"
    assert "public" in lender.elsewhere("show search_path")


def test_a_closed_broken_or_forgotten_connection_frees_its_place(lender, database):
    """So does one that could not be opened."""
    wrapper = connections[lender.alias]
    with lender.lending():
        wrapper.cursor().execute("select 1")
    assert lender.elsewhere() == 1
    with lender.lending():
        wrapper.ensure_connection()
        wrapper.close()
        assert lender.elsewhere() == 1
        with pytest.raises(OperationalError):
            _run(lender.alias, "select pg_terminate_backend(pg_backend_pid())")
        wrapper.settings_dict["NAME"] = "missing"
        with pytest.raises(OperationalError, match="does not exist"):
            _run(lender.alias, "select 1")
        wrapper.settings_dict["NAME"] = database.name
        assert lender.elsewhere() == 1


def test_a_call_sets_up_its_connection_again_only_after_another_call_has_used_it(lender):
    """A receiver of `connection_created` may set what differs between calls, such as the tenant."""
    tenant, set_up = ContextVar("tenant", default="other"), []

    def receiver(connection, **_):
        set_up.append(tenant.get())
        _run(connection.alias, f"set app.tenant = '{tenant.get()}'")

    def call():
        tenant.set("own")
        with lender.lending():
            assert {_run(lender.alias, "show app.tenant") for _ in range(20)} == {"own"}
            with atomic(lender.alias):
                _run(lender.alias, "select 1")
            assert set_up == ["own"]
            assert lender.elsewhere("show app.tenant") == "other"
            assert {_run(lender.alias, "show app.tenant") for _ in range(20)} == {"own"}

    connection_created.connect(receiver)
    try:
        copy_context().run(call)
    finally:
        connection_created.disconnect(receiver)
    assert set_up == ["own", "other", "own"]


def test_an_effect_does_not_use_the_connection_of_its_threads_handlers(lender):
    """Its role would pass to the next handler."""
    session = "select current_user || pg_backend_pid()"
    handlers = _run(lender.alias, session)
    with lender.lending():
        _run(lender.alias, "set role pg_monitor")
    assert _run(lender.alias, session) == handlers
    connections[lender.alias].close()


def test_a_reset_keeps_the_connection_unless_it_has_a_custom_parameter(lender):
    """A policy of row security may tell a missing parameter from an empty one."""
    first = lender.elsewhere("select pg_backend_pid()")
    lender.elsewhere("set role pg_monitor")
    assert lender.elsewhere("select pg_backend_pid()") == first
    lender.elsewhere("set app.tenant = '1'")
    assert lender.elsewhere("select current_setting('app.tenant', true) is null")
