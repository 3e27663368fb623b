"""A SQLAlchemy handler chooses its tenant as a request does. The oracle is a direct call on a new connection."""

import asyncio
import re
import subprocess
import sys
from contextlib import AsyncExitStack, suppress
from contextvars import ContextVar, copy_context
from inspect import isawaitable

import pytest
from sqlalchemy import Integer, NullPool, Text, create_engine, event, select, text
from sqlalchemy.ext.asyncio import async_sessionmaker
from sqlalchemy.orm import DeclarativeBase, Session, mapped_column, scoped_session, sessionmaker, with_loader_criteria

import seapost
from seapost.adapters.sqlalchemy import AsyncSessionTransactions, SessionTransactions, append
from seapost.testing import Drained, run_until_idle
from tests.conformance.inbox_rig import rig_of
from tests.kit.drivers.sqlalchemy_drivers import async_engine_of, engine_of
from tests.kit.eventually import eventually_async
from tests.kit.tree import ROOT

pytestmark = pytest.mark.req("DLV-25")

KINDS = ["sqlalchemy", "sqlalchemy-async-asyncpg", "sqlalchemy-async-psycopg"]
TENANT = ContextVar("tenant", default=None)
TABLES = """
create table plans as select unnest(array['acme', 'globex']) as name;
create table notes (id serial primary key, tenant text, setting text default current_setting('app.tenant', true));
create schema acme; create table acme.plans as select 'of acme' as name;
create table acme.notes (like notes including all);
create schema globex; create table globex.plans as select 'of globex' as name;
create table globex.notes (like notes including all)"""
SETTINGS = """select current_user, current_setting('transaction_isolation'),
coalesce(current_setting('app.tenant', true), ''), coalesce(current_setting('app.bypass', true), '')"""
TAKE_NOTES = """
with a as (delete from notes returning *), b as (delete from acme.notes returning *),
c as (delete from globex.notes returning *)
select place, tenant, coalesce(setting, '')
from (select 'public' as place, * from a union select 'acme', * from b union select 'globex', * from c) as all_notes"""


class Base(DeclarativeBase):
    """Of the mapped classes."""


class Plan(Base):
    """What a handler reads."""

    __tablename__ = "plans"
    name = mapped_column(Text, primary_key=True)


class Note(Base):
    """What the flush after a handler writes."""

    __tablename__ = "notes"
    id = mapped_column(Integer, primary_key=True)
    tenant = mapped_column(Text, default=lambda _context: TENANT.get())


def set_tenant(connection, tenant):
    """As an application with row security does."""
    if tenant:
        connection.execute(text("select set_config('app.tenant', :tenant, true)"), {"tenant": tenant})


def on_begin(listener):
    """Adds a listener of the engine, which takes the connection."""
    return lambda engine, _kind: event.listen(engine, "begin", listener)


def after_begin(listener):
    """Adds a listener of the session's class, which takes the session and the connection."""
    return lambda _engine, kind: event.listen(kind, "after_begin", lambda one, _, connection: listener(one, connection))


def on_cursor(engine, _kind):
    """Sends a statement that fires no event."""

    @event.listens_for(engine, "before_cursor_execute")
    def _(_connection, cursor, *_arguments):
        if tenant := TENANT.get():
            cursor.execute(f"set local app.tenant = '{tenant}'")


def after_commit(_engine, kind):
    """Reports the tenant that each commit sees."""
    event.listen(kind, "after_commit", lambda _: TENANT.get() and kind.committed.append(TENANT.get()))


def privileged(_session, connection):
    """Work without a tenant may see every row."""
    if not TENANT.get():
        connection.exec_driver_sql("set local app.bypass = 'on'")
        connection.exec_driver_sql("set local role seapost_consumer")
    set_tenant(connection, TENANT.get())


def required():
    """The tenant, which there must be."""
    return TENANT.get() or 1 / 0


def variable(_handed, _session, tenant):
    """Chooses by a context variable."""
    TENANT.set(tenant)


def options(_handed, session, tenant):
    """Chooses a schema, as SQLAlchemy's manual does."""
    session.connection(execution_options={"schema_translate_map": {None: tenant}})


def criteria(_handed, session, tenant):
    """Filters the queries of this session."""

    @event.listens_for(session, "do_orm_execute")
    def _(state):
        if state.is_orm_statement:
            state.statement = state.statement.options(with_loader_criteria(Plan, Plan.name == tenant))


def in_savepoint(_handed, session, tenant):
    """The first use is a savepoint."""
    TENANT.set(tenant)
    with session.begin_nested():
        session.execute(text("select 1"))


def after_an_error(_handed, session, tenant):
    """The first use fails for want of a tenant."""
    with suppress(ZeroDivisionError):
        session.connection()
    TENANT.set(tenant)


FROM_VARIABLE = after_begin(lambda _, connection: set_tenant(connection, TENANT.get()))
STRICT_BEGIN = on_begin(lambda connection: set_tenant(connection, required()))
WAYS = {
    "options": (options, None),
    "options of the connection": (
        lambda _, one, tenant: one.connection().execution_options(schema_translate_map={None: tenant}),
        None,
    ),
    "options from a listener": (
        variable,
        after_begin(lambda _, one: TENANT.get() and one.execution_options(schema_translate_map={None: TENANT.get()})),
    ),
    "after_begin": (variable, FROM_VARIABLE),
    "after_begin and a savepoint": (in_savepoint, FROM_VARIABLE),
    "after_begin and info": (
        lambda _, one, tenant: one.info.update(tenant=tenant),
        after_begin(lambda one, connection: set_tenant(connection, one.info.get("tenant"))),
    ),
    "after_begin that raises": (variable, after_begin(lambda _, connection: set_tenant(connection, required()))),
    "after_begin whose statement fails": (
        variable,
        after_begin(lambda _, connection: connection.exec_driver_sql(f"set local app.tenant = {TENANT.get() or ''}")),
    ),
    "after_begin that grants more without a tenant": (variable, after_begin(privileged)),
    "begin": (variable, on_begin(lambda connection: set_tenant(connection, TENANT.get()))),
    "begin that raises": (variable, STRICT_BEGIN),
    "begin that raises, caught": (after_an_error, STRICT_BEGIN),
    "begin that sets the isolation level": (
        variable,
        on_begin(lambda connection: connection.exec_driver_sql("set transaction isolation level repeatable read")),
    ),
    "cursor": (variable, on_cursor),
    "loader criteria": (criteria, None),
    "attribute": (lambda handed, _, tenant: setattr(handed, "tenant", tenant), None),
    "attribute of the inner session": (lambda _, session, tenant: setattr(session, "tenant", tenant), None),
    "variable": (variable, None),
    "variable and after_commit": (variable, after_commit),
}


class Service:
    """An engine and its sessions, and a handler that records what it sees."""

    def __init__(self, kind, dsn, choose, **pool):
        self.is_async, self.choose, self.seen = "async" in kind, choose, {}
        self.kind = type("Own", (Session,), {"committed": []})
        if self.is_async:
            self.engine = async_engine_of(dsn, kind.rpartition("-")[2], prepared=True, **pool)
            self.sessions = async_sessionmaker(self.engine, sync_session_class=self.kind)
            self.transactions = AsyncSessionTransactions(self.sessions)
        else:
            self.engine = engine_of(dsn, prepared=True, **pool)
            self.sessions = sessionmaker(self.engine, class_=self.kind)
            self.transactions = SessionTransactions(scoped_session(self.sessions))

    def listen(self, add):
        """Add the application's listeners."""
        if add is not None:
            add(getattr(self.engine, "sync_engine", self.engine), self.kind)

    def work(self, session, handed, word):
        """The word is `early TENANT ACTION`."""
        _, tenant, action = word.split()
        if tenant != "-":
            self.choose(handed, session, tenant)
        if action.startswith("read"):
            plans = session.scalars(select(Plan.name).order_by(Plan.name)).all()
            attributes = [getattr(one, "tenant", None) for one in (handed, session)]
            self.seen[word] = plans, session.execute(text(SETTINGS)).one(), attributes, {**session.info}, TENANT.get()
        if action != "idle":
            session.add(Note())

    def act(self, word):
        """For the rig."""

        async def act(handle):
            handed = handle.handed
            await handed.run_sync(self.work, handed, word) if self.is_async else self.work(handed, handed, word)

        return act

    async def directly(self, word):
        """Call the handler as a request would; the outcome that an event should have."""

        async def call_async():
            async with self.sessions.begin() as handed:
                await handed.run_sync(self.work, handed, word)

        def call():
            with self.sessions.begin() as handed:
                self.work(handed, handed, word)

        try:
            await asyncio.create_task(call_async()) if self.is_async else copy_context().run(call)
        except Exception:  # noqa: BLE001 - of a listener
            return "dependency_unavailable"
        return "applied"

    async def aclose(self):
        """Close the connections."""
        if isawaitable(closing := self.engine.dispose()):
            await closing


SEQUENCES = [
    ["early - read1", "early acme read", "early - read2", "early globex read"],
    ["early acme idle", "early - read", "early globex add", "early - add"],
]


@pytest.mark.scenario
@pytest.mark.parametrize("kind", KINDS)
async def test_a_handler_sees_what_a_direct_call_sees(kind, database):
    """Each sequence would share a transaction. Compared are outcomes, reads, flushed rows and commit listeners."""
    async with rig_of(kind, database) as rig:
        rig.kernel.connection.execute(TABLES + "; grant all on plans, notes, notes_id_seq to seapost_consumer")
        for way, (choose, listeners) in WAYS.items():
            for words in SEQUENCES:
                async with AsyncExitStack() as stack:
                    oracle = Service(kind, database.dsn, choose, poolclass=NullPool)
                    service = Service(kind, database.dsn, choose)
                    stack.push_async_callback(service.aclose)
                    oracle.listen(listeners)
                    outcomes = [await oracle.directly(word) for word in words]
                    expected = (
                        outcomes,
                        oracle.seen,
                        sorted(rig.kernel.rows(TAKE_NOTES), key=str),
                        oracle.kind.committed,
                    )
                    assert outcomes.count("applied") >= 2, way

                    rig.transactions, rig.acts = service.transactions, {word: service.act(word) for word in words}
                    await stack.enter_async_context(rig.started(concurrency=1))
                    await rig.warm_up()
                    service.listen(listeners)
                    outcomes = await rig.deliver([rig.claim(word) for word in words])
                    notes = sorted(rig.kernel.rows(TAKE_NOTES), key=str)
                    assert (outcomes, service.seen, notes, service.kind.committed) == expected, (way, words)


@pytest.mark.parametrize("kind", KINDS)
async def test_without_listeners_events_share_a_transaction_and_no_statement_is_added(kind, database):
    """On asyncpg, SQLAlchemy's first statement carries BEGIN."""
    service, sent = Service(kind, database.dsn, variable), []
    async with rig_of(kind, database) as rig:
        rig.transactions, rig.acts = service.transactions, {"chooses": service.act("early acme idle")}
        async with rig.started(concurrency=1):
            await rig.warm_up()
            service.listen(lambda engine, _: event.listen(engine, "after_cursor_execute", lambda *a: sent.append(a[2])))

            async def shares():
                sent.clear()
                claims = [rig.claim("chooses") for _ in range(4)]
                assert await rig.deliver(claims) == ["applied"] * 4
                return len({*rig.effects(claims, "xact")}) == 1

            await eventually_async(shares, what="a shared transaction")
        await service.aclose()
    assert len(sent) == 4 + kind.endswith("asyncpg"), sent


class SignedUp(seapost.Event, type="user.signed_up@1"):
    """The guide's event."""

    user_id: int


class Credit(Base):
    """The guide's model."""

    __tablename__ = "credits"
    user_id = mapped_column(Integer, primary_key=True)
    cents = mapped_column(Integer)


CREDITS = """
create table credits (user_id int, cents int, tenant text default current_setting('app.tenant', true));
alter table credits enable row level security;
create policy own on credits using (tenant <> '' and tenant = current_setting('app.tenant', true));
grant all on credits to seapost_consumer"""


@pytest.fixture
def shop(database):
    """An application that routes the guide's event."""
    application = seapost.Application("accounts")
    application.route(SignedUp, "credits")
    database.route(application)
    database.connect(autocommit=True).execute(f"{TABLES}; {CREDITS}")


@pytest.mark.usefixtures("shop")
def test_the_guides_handler_writes_under_row_security(database):
    """The role of the handlers is bound by the policy."""
    engine = create_engine(database.url(), connect_args={"options": "-c role=seapost_consumer"}, poolclass=NullPool)
    inbox = seapost.Inbox("credits", transactions=SessionTransactions(sessions := sessionmaker(engine)))
    page = (ROOT / "docs/reference/runtime.md").read_text(encoding="utf-8")
    [block] = re.findall(r"(?s)# app/inbox.py, with tenants\n(.*?)```", page)
    exec(block, {"sessions": sessions, "credits": inbox, "SignedUp": SignedUp, "Credit": Credit})  # noqa: S102
    connection, expected = database.connect(autocommit=True), list(enumerate(["acme", "globex"] * 3))
    with connection.transaction():
        for user_id, tenant in expected:
            seapost.append(connection, SignedUp(user_id=user_id), tenant=tenant)
    assert run_until_idle(database, inbox) == Drained(acknowledged=6)
    assert connection.execute("select user_id, tenant from credits order by 1").fetchall() == expected


@pytest.mark.usefixtures("shop")
def test_a_rolled_back_test_keeps_no_tenant_on_its_connection(database):
    """Neither for the next event nor for the test. The listener raises when the inbox begins."""
    inbox = seapost.Inbox("credits", transactions=SessionTransactions(sessions := sessionmaker()))
    event.listen(sessions, "after_begin", lambda _session, _transaction, one: set_tenant(one, required()))

    @inbox.consumer(SignedUp)
    def _(session, signed_up):
        TENANT.set(["acme", "shared", "globex"][signed_up.user_id])
        if TENANT.get() != "shared":
            options(session, session, TENANT.get())
        session.add(Note())

    with create_engine(database.url(), poolclass=NullPool).connect() as connection:
        for user_id in range(3):
            append(connection, SignedUp(user_id=user_id))
        assert run_until_idle(connection, inbox) == Drained(acknowledged=3)
        assert sorted(connection.exec_driver_sql(TAKE_NOTES)) == [
            ("acme", "acme", "acme"),
            ("globex", "globex", "globex"),
            ("public", "shared", "shared"),
        ]
        assert (connection.get_execution_options(), TENANT.get()) == ({}, None)


WITHOUT_GREENLET = """
import sys
sys.modules["greenlet"] = None
import seapost, sqlalchemy.orm
from seapost.adapters.sqlalchemy import SessionTransactions, append

class SignedUp(seapost.Event, type="user.signed_up@1"):
    user_id: int

sessions = sqlalchemy.orm.sessionmaker(sqlalchemy.create_engine(sys.argv[1]))
SessionTransactions(sessions)
with sessions.begin() as session:
    append(session, SignedUp(user_id=1))
"""


@pytest.mark.scenario
@pytest.mark.usefixtures("shop")
def test_a_synchronous_program_needs_no_greenlet(database):
    """SQLAlchemy 2.1 installs it only with its extra `asyncio`."""
    subprocess.run([sys.executable, "-c", WITHOUT_GREENLET, database.url()], check=True)
    assert database.connect().execute("select count(*) from seapost.outbox_events").fetchone() == (1,)
