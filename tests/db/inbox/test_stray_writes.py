"""A write through Django or SQLAlchemy that would commit apart from the receipt fails its attempt."""

import logging
from contextlib import closing, suppress

import pytest
from asgiref.sync import sync_to_async
from django.core.cache.backends.db import DatabaseCache
from django.test import override_settings
from sqlalchemy import Engine, NullPool, create_engine, text
from sqlalchemy.orm import Session

from seapost.model.errors import InvalidSetting
from tests.conformance.inbox_rig import ids, rig_of
from tests.kit.drivers.django_drivers import add_database, connections

pytestmark = pytest.mark.req("TSK-03")

WRITE = "update public.counter set total = total + 1 where id = 1"
READ = "select 'insert into' from public.counter for update"
CACHE = "create table cache (cache_key text primary key, value text, expires timestamptz)"


class Libraries:
    """What a handler may do. Each method but the reads adds one to the counter, or fills the cache."""

    def __init__(self, database):
        self.engine = create_engine(database.url(), poolclass=NullPool)
        self.alias, self.other = add_database(database.dsn), add_database(database.dsn)

    def db_for_write(self, _model):
        """As a router of Django."""
        return self.alias

    db_for_read = db_for_write

    def django(self, statement=WRITE, alias=None):
        """On the database that has Seapost's schema."""
        with closing(connections[alias or self.alias]) as connection, connection.cursor() as cursor:
            cursor.execute(statement)

    def django_read(self):
        """A lock is no write."""
        self.django(READ)

    def django_caught(self):
        """Hides the refusal."""
        with suppress(InvalidSetting):
            self.django()

    def django_copy(self):
        """Django's execution wrappers do not see it."""
        statement = "copy public.counter from stdin"
        with closing(connections[self.alias]) as own, own.cursor() as cursor, cursor.copy(statement) as copy:
            copy.write_row((99, 1))

    def django_elsewhere(self):
        """The adapter could not commit it with the receipt."""
        self.django(alias=self.other)

    def cache(self):
        """It may be filled twice."""
        with closing(connections[self.alias]):
            assert DatabaseCache("cache", {}).get_or_set("rate", 7) == 7

    def log(self):
        """A log handler stores its records."""
        handler = logging.Handler()
        handler.emit = lambda _record: self.django()
        handler.handle(logging.makeLogRecord({}))

    def session(self, statement=WRITE, **options):
        """Commits a session of its own."""
        with Session(self.engine.execution_options(**options)) as session, session.begin():
            session.execute(text(statement))

    def session_read(self):
        """A lock is no write."""
        self.session(READ)

    def autocommit_caught(self):
        """Hides the refusal."""
        with suppress(InvalidSetting):
            self.session(isolation_level="AUTOCOMMIT")


HARMLESS = {"django_read": 0, "session_read": 0, "cache": 0, "log": 1}
ON_PURPOSE = {"django_elsewhere": 1, "session": 1, "autocommit_caught": 1}
REPEATED = {"django": 1, "django_caught": 1, "django_copy": 1}


@pytest.mark.parametrize("kind", ["projection", "psycopg", "psycopg-async", "deciding"])
async def test_only_a_write_that_a_retry_would_repeat_is_refused(database, kind):
    """A projection may write nowhere else. A refused write is not sent, and its event has no receipt."""
    libraries = Libraries(database)
    allowed = HARMLESS if kind == "projection" else HARMLESS | ON_PURPOSE

    def act_of(name):
        async def act(_handle):
            work = getattr(libraries, name)
            await sync_to_async(work)() if kind == "psycopg-async" else work()

        return act

    with override_settings(SEAPOST={"DATABASE": libraries.alias}, DATABASE_ROUTERS=[libraries]):
        async with rig_of(kind, database) as rig, rig.started():
            rig.kernel.run(CACHE)
            rig.acts = {name: act_of(name) for name in HARMLESS | ON_PURPOSE | REPEATED}
            claims = {name: rig.claim(name) for name in rig.acts}
            answers = {name: (await rig.deliver([claim]))[0] for name, claim in claims.items()}
            assert answers == {name: "applied" if name in allowed else "dependency_unavailable" for name in claims}
            assert rig.receipts([*claims.values()]) == ids([claims[name] for name in allowed])
            assert rig.kernel.value("select sum(total) from public.counter") == sum(allowed.values())


@pytest.mark.parametrize("kind", ["projection", "psycopg"])
async def test_a_handler_may_build_an_engine_on_its_own_connection(database, kind):
    """The inbox commits what it writes there."""
    dialect, kept = (engine := create_engine(database.url(), poolclass=NullPool)).dialect, []
    engine.connect().close()

    async def write(handle):
        kept.append(Engine(NullPool(lambda: handle.handed), dialect, engine.url).connect())
        kept[0].execute(text(WRITE))

    async with rig_of(kind, database) as rig, rig.started():
        rig.acts["write"] = write
        assert await rig.deliver([rig.claim("write")]) == ["applied"]
        assert rig.kernel.value("select sum(total) from public.counter") == 1
        kept[0].invalidate()
