"""A session factory or `context=` chooses the tenant. The oracle is a direct call on a new connection."""

from contextlib import contextmanager, nullcontext
from itertools import product

import pytest
from sqlalchemy import NullPool, text
from sqlalchemy.ext.asyncio import AsyncSession, async_sessionmaker
from sqlalchemy.orm import scoped_session

from seapost.adapters import _first_use
from seapost.adapters.sqlalchemy import AsyncSessionTransactions, SessionTransactions
from tests.conformance.inbox_rig import rig_of
from tests.conformance.test_session_tenants import (
    KINDS,
    SETTINGS,
    TABLES,
    TAKE_NOTES,
    Service,
    after_begin,
    on_begin,
    options,
    privileged,
    set_tenant,
    variable,
)

pytestmark = pytest.mark.req("DLV-25")

GRANT = "; grant all on plans, notes, notes_id_seq to seapost_consumer"
ONE_CONNECTION = {"pool_size": 1, "max_overflow": 0, "pool_timeout": 5}
WORDS = ["early acme read", "early - read", "early globex read", "early acme add", "early - add"]


def sending(statement):
    """Chooses by a statement."""
    return lambda _handed, session, tenant: session.execute(text(statement.format(tenant)))


def default_tenant(connection):
    """A listener that knows nothing of the factory."""
    connection.exec_driver_sql("set local search_path = public")
    connection.execution_options(schema_translate_map=None)
    set_tenant(connection, "default")


def nothing(*_arguments):
    """Chooses no tenant."""


LOCAL_PATH = sending("set local search_path = {}")
DEFAULT_TENANT = after_begin(lambda _, connection: default_tenant(connection))
FROM_INFO = after_begin(lambda one, connection: set_tenant(connection, one.info.get("tenant")))
WAYS = {  # what the factory does, the listeners, and what the handler does first
    "options": (options, None, nothing),
    "options after a listener": (options, DEFAULT_TENANT, nothing),
    "SET LOCAL": (LOCAL_PATH, None, nothing),
    "SET LOCAL after a listener": (LOCAL_PATH, DEFAULT_TENANT, nothing),
    "SET LOCAL after a listener of the engine": (LOCAL_PATH, on_begin(default_tenant), nothing),
    "SET LOCAL, changed by the handler": (LOCAL_PATH, None, sending("set local search_path = public")),
    "SET LOCAL, changed by the handler's SET": (LOCAL_PATH, None, sending("set search_path = public")),
    "SET": (sending("set search_path = {}"), None, nothing),
    "row security": (lambda _, one, tenant: set_tenant(one.connection(), tenant), DEFAULT_TENANT, nothing),
    "a transaction without a connection": (
        lambda _, session, _tenant: session.begin(),
        FROM_INFO,
        lambda _, session, tenant: session.info.update(tenant=tenant),
    ),
}


class Choosing(Service):
    """Its factory or context chooses the tenant of the first word that is waiting."""

    def __init__(self, kind, dsn, way, *, in_context=False, **pool):
        self.first, listeners, choose = way
        super().__init__(kind, dsn, choose, **pool)
        self.waiting, self.add_listeners, self.context = [], lambda: self.listen(listeners), nullcontext
        prepare, make = self._prepare, self.sessions

        class Entered(AsyncSession):
            """A factory cannot await, but entering its session can."""

            async def __aenter__(self):
                await self.run_sync(prepare)
                return self

        if self.is_async:
            self.sessions = async_sessionmaker(self.engine, class_=Entered, sync_session_class=self.kind)
            self.transactions = AsyncSessionTransactions(self.sessions)
            return
        if in_context:
            self.sessions, self.context = scoped_session(make), self._context
        else:
            self.sessions = lambda: prepare(make())
        self.transactions = SessionTransactions(self.sessions, context=self.context)

    def _prepare(self, session):
        if self.waiting and (tenant := self.waiting[0].split()[1]) != "-":
            self.first(session, session, tenant)
        return session

    @contextmanager
    def _context(self):
        self._prepare(self.sessions())
        try:
            yield
        finally:
            self.sessions.remove()

    def work(self, session, handed, word):
        """Also takes the word from those that wait."""
        self.waiting.remove(word)
        super().work(session, handed, word)

    async def directly(self, word):
        """Call the handler as a request would."""
        if self.is_async:
            async with self.sessions() as handed:
                await handed.run_sync(self.work, handed, word)
                await handed.commit()
        else:
            with self.context(), self.sessions() as handed:
                self.work(handed, handed, word)
                handed.commit()


async def pooled_settings(service):
    """What the next user of the pool gets. It sends the statement past the listeners."""

    def read(connection):
        cursor = connection.connection.cursor()
        cursor.execute(f"{SETTINGS}, current_setting('search_path')")
        return tuple(cursor.fetchone())

    if service.is_async:
        async with service.engine.connect() as connection:
            return await connection.run_sync(read)
    with service.engine.connect() as connection:
        return read(connection)


@pytest.mark.scenario
@pytest.mark.parametrize(("kind", "in_context"), [("sqlalchemy", True), *product(KINDS, [False])])
async def test_a_handler_keeps_the_tenant_that_was_chosen_for_it(kind, in_context, database):
    """On its one connection. No listener undoes the choice, and neither the next event nor the pool inherits it."""
    async with rig_of(kind, database) as rig:
        rig.kernel.connection.execute(TABLES)
        for name, way in WAYS.items():
            oracle = Choosing(kind, database.dsn, way, in_context=in_context, poolclass=NullPool)
            oracle.waiting += WORDS
            oracle.add_listeners()
            for word in WORDS:
                await oracle.directly(word)
            expected = oracle.seen, sorted(rig.kernel.rows(TAKE_NOTES), key=str), await pooled_settings(oracle)

            service = Choosing(kind, database.dsn, way, in_context=in_context, **ONE_CONNECTION)
            rig.transactions, rig.acts = service.transactions, {word: service.act(word) for word in WORDS}
            async with rig.started(concurrency=1):
                if not in_context:
                    await rig.warm_up()
                service.waiting += WORDS
                service.add_listeners()
                assert await rig.deliver([rig.claim(word) for word in WORDS]) == ["applied"] * len(WORDS), name
            found = service.seen, sorted(rig.kernel.rows(TAKE_NOTES), key=str), await pooled_settings(service)
            await service.aclose()
            assert found == expected, name


async def test_a_handlers_own_options_apply_to_a_used_session(database):
    """SQLAlchemy alone would warn and ignore them. The factory's parameter stays."""
    way = sending("set local app.tenant = 'any'"), None, options
    service, word = Choosing("sqlalchemy", database.dsn, way, **ONE_CONNECTION), "early acme add"
    async with rig_of("sqlalchemy", database) as rig:
        rig.kernel.connection.execute(TABLES)
        rig.transactions, rig.acts = service.transactions, {word: service.act(word)}
        async with rig.started():
            service.waiting.append(word)
            assert await rig.deliver([rig.claim(word)]) == ["applied"]
        await service.aclose()
        assert rig.kernel.rows(TAKE_NOTES) == [("acme", None, "any")]


@pytest.mark.parametrize("kind", KINDS)
async def test_a_listeners_first_run_leaves_nothing_in_the_pool(kind, database):
    """It grants a role and a bypass of row security. The inbox learns of the bypass from the first event."""
    service, words = Service(kind, database.dsn, variable, **ONE_CONNECTION), ["early acme idle", "early acme add"]
    async with rig_of(kind, database) as rig:
        rig.kernel.connection.execute(TABLES + GRANT)
        expected = await pooled_settings(service)
        service.listen(after_begin(privileged))
        rig.transactions, rig.acts = service.transactions, {word: service.act(word) for word in words}
        async with rig.started():
            for word in words * 2:
                assert await rig.deliver([rig.claim(word)]) == ["applied"]
        found = await pooled_settings(service)
        await service.aclose()
    assert found == expected


async def test_asking_a_factory_for_its_engine_holds_no_connection(database):
    """A worker asks for the size of the pool, and the testing kit for the database's name."""
    service = Choosing("sqlalchemy", database.dsn, WAYS["SET LOCAL"])
    service.waiting += WORDS
    async with rig_of("sqlalchemy", database) as rig:
        rig.transactions = service.transactions
        async with rig.started():
            assert service.transactions.database_names() == {database.name}
            assert service.engine.pool.checkedout() == 0
        await service.aclose()


@pytest.mark.scenario(cases=2)
@pytest.mark.parametrize("kind", KINDS)
async def test_a_listener_that_misses_the_handlers_tenant_is_named_once(kind, database, capfd):
    """Neither a used session nor a listener causes the warning alone."""
    warnings = {
        "SET LOCAL": 0,
        "a transaction without a connection": 0,
        "SET LOCAL after a listener": 1,
        "SET LOCAL after a listener of the engine": 1,
    }
    async with rig_of(kind, database) as rig:
        rig.kernel.connection.execute(TABLES)
        for name, expected in warnings.items():
            _first_use._warn_once.cache_clear()
            service = Choosing(kind, database.dsn, WAYS[name], **ONE_CONNECTION)
            rig.transactions, rig.acts = service.transactions, {word: service.act(word) for word in WORDS}
            async with rig.started(concurrency=1):
                await rig.warm_up()
                service.waiting += WORDS
                service.add_listeners()
                assert await rig.deliver([rig.claim(word) for word in WORDS]) == ["applied"] * len(WORDS)
            await service.aclose()
            found = [one for one in capfd.readouterr().err.splitlines() if "inbox.listener_ran_early" in one]
            assert len(found) == expected, name
            assert all("tests.conformance." in one and "SET LOCAL" in one for one in found)
