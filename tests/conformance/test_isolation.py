"""An event's outcome never depends on its batch neighbours: every driver and inbox kind, in process and over HTTP."""

import asyncio
import io
from contextlib import suppress
from contextvars import ContextVar

import psycopg
import pytest
from django.db import transaction
from sqlalchemy import event as orm_events
from sqlalchemy import text
from sqlalchemy.orm import DeclarativeBase, Mapped, mapped_column, sessionmaker

from seapost import Reject
from seapost.adapters.sqlalchemy import SessionTransactions
from seapost.inbox.scheduling import running
from seapost.telemetry import logging
from tests.conformance.inbox_rig import KINDS, ids, rig_of
from tests.kit.drivers.django_drivers import add_database, connections
from tests.kit.drivers.sqlalchemy_drivers import engine_of
from tests.kit.eventually import eventually_async

pytestmark = pytest.mark.req("F32", "NEG-46")

RETRIED = "dependency_unavailable"


def sends(*statements):
    """An act that runs statements."""
    return lambda handle: handle.sql(*statements)


def swallows(*statements):
    """An act that runs statements and ignores their errors."""

    async def act(handle):
        for statement in statements:
            with suppress(Exception):
                await handle.sql(statement)

    return act


def raises(kind):
    """An act that raises an error which is its own cause."""

    async def act(_handle):
        error = kind()
        raise error from error

    return act


ACTS = {
    "commit": (sends("commit"), RETRIED),
    "commit and go on": (swallows("commit", "begin", "select 1"), RETRIED),
    "commit and chain": (swallows("commit and chain"), RETRIED),
    "commit without deferred triggers": (sends("set constraints all immediate", "commit"), RETRIED),
    "rollback and chain": (sends("rollback and chain"), RETRIED),
    "swallowed error": (swallows("select 1 / 0"), RETRIED),
    "deferred constraint": (sends("insert into public.child values (99)"), RETRIED),
    "read only": (sends("set transaction read only"), RETRIED),
    "killed backend": (sends("select pg_terminate_backend(pg_backend_pid())"), RETRIED),
    "exit": (raises(SystemExit), RETRIED),
    "interrupt": (raises(KeyboardInterrupt), RETRIED),
    "cancelled": (raises(asyncio.CancelledError), RETRIED),
    "psycopg rollback": (raises(psycopg.Rollback), RETRIED),
    "early error": (raises(LookupError), RETRIED),
    "reject": (raises(Reject), "handler_rejected"),
    "set": (sends("set search_path = acme", "set work_mem = '77MB'", "set app.tenant = 'acme'"), "applied"),
    "set local": (sends("set local search_path = acme", "select set_config('app.tenant', 'acme', true)"), "applied"),
    "set role": (sends("set role pg_monitor"), "applied"),
    "set in a function": (sends("select public.enter_tenant(false)"), "applied"),
    "set local in a function": (sends("select public.enter_tenant(true)"), "applied"),
    "table for the transaction": (sends("create temp table scratch () on commit drop"), "applied"),
    "savepoint": (lambda handle: handle.savepoint("select 1"), "applied"),
}


@pytest.fixture(params=KINDS)
async def rig(request, database, route):
    """Each driver and kind of inbox in turn."""
    options = {"prepared": route.prepared, "behind_pooler": route.dsn != database.dsn}
    async with rig_of(request.param, database, route.dsn, **options) as opened:
        opened.acts = {word: act for word, (act, _) in ACTS.items()}
        yield opened


@pytest.fixture
def log():
    """The log at level debug."""
    logging.configure("debug", stream := io.StringIO())
    yield stream
    logging.configure()


async def check(rig, words, expected, state):
    """Each acknowledged event has one effect, written with the usual settings, and a receipt; the others have none."""
    claims = [rig.claim(word) for word in words]
    assert await rig.deliver(claims) == expected, words
    applied = [claim for claim, outcome in zip(claims, expected, strict=True) if outcome == "applied"]
    assert rig.effects(claims) == rig.receipts(claims) == ids(applied), words
    assert set(rig.effects(claims, "state")) == {state}, words
    return claims


@pytest.mark.scenario(cases=3)
async def test_each_act_affects_only_its_own_event(rig):
    """The act occurs twice in what would be one transaction; later events find the connections unchanged."""
    for word, (_, outcome) in ACTS.items():
        async with rig.started():
            state = await rig.warm_up()
            assert "acme" not in state, word
            await check(rig, ["apply", word] * 2 + ["apply"], ["applied", outcome] * 2 + ["applied"], state)


@pytest.mark.scenario(cases=4)
async def test_all_acts_in_one_request_over_http(rig):
    """The outcomes are those that each act has in process."""
    async with rig.started(http=True):
        words = [word for act in ACTS for word in ("apply", act)]
        await check(rig, words, [ACTS.get(word, ("", "applied"))[1] for word in words], await rig.warm_up())


@pytest.mark.parametrize("kind", KINDS)
async def test_session_state_does_not_outlive_its_event(kind, database):
    """A temporary table would collide with the next event's; a session lock would be held for ever."""
    async with rig_of(kind, database) as rig, rig.started(concurrency=1):
        rig.acts["leak"] = sends("create temp table scratch ()", "select pg_advisory_lock(7)")
        await check(rig, ["leak"] * 6, ["applied"] * 6, await rig.warm_up())


@pytest.mark.scenario(cases=6)
@pytest.mark.parametrize("act", [lambda handle: handle.hang(), sends("select pg_sleep(60)")], ids=["python", "server"])
async def test_a_hanging_handler_holds_back_no_neighbour(rig, act, monkeypatch):
    """Its neighbours commit while it hangs, and closing the inbox ends the call without a receipt for it."""
    monkeypatch.setattr(running, "STALL_SECONDS", 0.1)
    monkeypatch.setattr("seapost.inbox.receiving.receive.CLOSE_SECONDS", 0.01)
    rig.acts["hang"] = act
    async with rig.started():
        await rig.warm_up()
        before, hanging, after = claims = [rig.claim(word) for word in ("apply", "hang", "apply")]
        call = asyncio.create_task(rig.deliver(claims))
        await eventually_async(lambda: rig.receipts(claims) == ids([before, after]), what="the neighbours")
        assert await rig.deliver([before, after]) == ["applied"] * 2
        await rig.receiving.aclose()
        assert (await call)[1] == "deferred"
    assert rig.effects(claims) == ids([before, after])
    assert rig.receipts([hanging]) == []


async def test_an_error_that_does_not_recur_is_still_logged(rig, log):
    """Splitting a transaction swallows nothing."""

    async def once(_handle):
        del rig.acts["once"]
        raise LookupError("only the first time")

    async with rig.started():
        await rig.warm_up()
        rig.acts["once"] = once
        await rig.deliver([rig.claim(word) for word in ("apply", "once", "apply")])
    assert "only the first time" in log.getvalue()


@pytest.mark.parametrize("rig", [kind for kind in KINDS if kind.startswith(("django", "sqlalchemy"))], indirect=True)
async def test_a_failing_commit_callback_affects_no_other_event(rig, log):
    """The other callbacks run once, the error is logged, and the callback of a failed handler never runs."""
    called = []

    def registers(callback, *, then_fail=False):
        async def act(handle):
            if rig.kind.startswith("django"):
                transaction.on_commit(callback, using=handle.handed.alias)
            else:
                session = getattr(handle.handed, "sync_session", handle.handed)
                orm_events.listen(session, "after_commit", lambda _session: callback())
            if then_fail:
                raise LookupError

        return act

    rig.acts["good"] = registers(lambda: called.append("good"))
    rig.acts["bad"] = registers(lambda: 1 / 0)
    rig.acts["early"] = registers(lambda: called.append("failed"), then_fail=True)
    for word, outcome in (("bad", "applied"), ("early", RETRIED)):
        async with rig.started():
            await check(rig, ["apply", word, "good"], ["applied", outcome, "applied"], await rig.warm_up())
    assert called == ["good", "good"]
    assert any("inbox.callback_failed" in line and "ZeroDivisionError" in line for line in log.getvalue().splitlines())


@pytest.mark.req("DLV-25")
async def test_context_variables_last_through_commit_callbacks_and_no_longer(rig):
    """As in a direct call inside a transaction. Only the ORMs have callbacks."""
    tenant, inherited, called = ContextVar("tenant", default=None), set(), []
    has_callbacks = rig.kind.startswith(("django", "sqlalchemy"))

    def chooses(name):
        async def act(handle):
            inherited.add(tenant.get())
            tenant.set(name)
            if name != "quiet" and rig.kind.startswith("django"):
                transaction.on_commit(lambda: called.append(tenant.get()), using=handle.handed.alias)
            elif name != "quiet" and has_callbacks:
                session = getattr(handle.handed, "sync_session", handle.handed)
                orm_events.listen(session, "after_commit", lambda _session: called.append(tenant.get()))

        return act

    rig.acts = {name: chooses(name) for name in ("quiet", "acme", "globex")}
    async with rig.started(concurrency=1):
        state = await rig.warm_up()
        for words in (["quiet", "acme", "quiet", "globex"], ["acme"], ["quiet"]):
            await check(rig, words, ["applied"] * len(words), state)
    assert inherited == {None}
    assert called == ["acme", "globex", "acme"] * has_callbacks


@pytest.mark.parametrize("rig", ["django", "sqlalchemy"], indirect=True)
async def test_work_on_another_connection_is_not_repeated_for_a_neighbour(rig, database):
    """That work commits by itself, so no later failure may roll the handler back."""
    alias, statement = add_database(database.dsn), "update public.counter set total = total + 1 where id = 1"

    async def elsewhere(handle):
        if rig.kind == "django":
            connections[alias].cursor().execute(statement)
        else:
            with handle.handed.get_bind().begin() as other:
                other.execute(text(statement))

    rig.acts["elsewhere"] = elsewhere
    if rig.kind == "django":
        rig.transactions.also_writes = {alias}
    async with rig.started():
        await check(rig, ["elsewhere", "exit"], ["applied", RETRIED], await rig.warm_up())
    assert rig.kernel.value("select sum(total) from public.counter") == 1


class Base(DeclarativeBase):
    """Of the mapped class."""


class Counter(Base):
    """A row of the rig's table."""

    __tablename__ = "counter"
    id: Mapped[int] = mapped_column(primary_key=True)


@pytest.mark.parametrize("has_listener", [False, True])
async def test_a_session_commits_only_the_objects_of_handlers_that_returned(database, has_listener):
    """The failed handler has sent nothing. The application's own commit listener can still read the objects."""
    engine, added, seen = engine_of(database.dsn, prepared=True, pool_size=2), [], set()
    sessions = sessionmaker(engine, expire_on_commit=False)
    if has_listener:
        orm_events.listen(sessions, "after_commit", lambda _session: seen.update(one.id for one in added))

    async def fails(handle):
        handle.handed.add(Counter(id=7))
        raise LookupError

    async def returns(handle):
        added.append(Counter(id=8))
        handle.handed.add(added[-1])

    async with rig_of("sqlalchemy", database) as rig:
        rig.transactions, rig.acts = SessionTransactions(sessions), {"early": fails, "add": returns}
        async with rig.started():
            await check(rig, ["early", "add"], [RETRIED, "applied"], await rig.warm_up())
        assert rig.kernel.rows("select id from public.counter where id > 2") == [(8,)]
    engine.dispose()
    assert seen == ({8} if has_listener else set())
