"""A commit whose wait for the standby was cancelled is an error, and the kernel's replays wait like new commits."""

from uuid import uuid4

import asyncpg
import pytest
from psycopg.errors import TransactionResolutionUnknown

from seapost.database.durability import confirmed_commit
from seapost.database.pool import open_pool, open_sync_pool
from seapost.store.durability import barrier
from tests.kit import builders
from tests.kit.drivers.urls import url_of
from tests.kit.standby import absent_standby

WRITE = "select lo_create(0)"


def _commit_explicitly(connection):
    connection.execute(WRITE)
    connection.commit()


def _commit_a_block(connection):
    with connection.transaction():
        connection.execute(WRITE)


def _commit_a_pipeline(connection):
    with connection.pipeline(), connection.transaction():
        connection.execute(WRITE)


@pytest.mark.parametrize("commit", [_commit_explicitly, _commit_a_block, _commit_a_pipeline])
def test_a_cancelled_wait_raises_once(database_server, commit):
    """The connection stays usable, and other warnings raise nothing."""
    dsn = database_server.dsn()
    with open_sync_pool(dsn, part="test") as pool, pool.connection() as connection:
        with absent_standby(dsn), pytest.raises(TransactionResolutionUnknown):
            commit(connection)
        commit(connection)
        connection.execute("do $$ begin raise warning 'canceling wait for synchronous replication'; end $$")


async def test_a_database_that_hides_warnings_does_not_hide_a_cancelled_wait(database):
    """Pools ask for warnings; on other connections the barrier does."""
    database.connect(autocommit=True).execute(f"alter database {database.name} set client_min_messages = error")
    foreign = database.connect(autocommit=True)
    with absent_standby(database.dsn):
        with pytest.raises(TransactionResolutionUnknown), confirmed_commit(foreign):
            foreign.execute("select seapost.durability_barrier()")
        async with open_pool(database.dsn, part="test", autocommit=True) as pool, pool.connection() as connection:
            with pytest.raises(TransactionResolutionUnknown):
                await connection.execute(WRITE)


async def test_a_cancelled_wait_raises_on_asyncpg(database_server):
    """Its notices arrive through the event loop, still before the statement returns."""
    dsn = database_server.dsn()
    connection = await asyncpg.connect(url_of(dsn))
    try:
        with absent_standby(dsn), pytest.raises(TransactionResolutionUnknown), confirmed_commit(connection):
            await connection.execute(WRITE)
    finally:
        await connection.close()


def test_the_read_barrier_writes_nothing_without_synchronous_standbys(database_server):
    """It uses no transaction id there."""
    with open_sync_pool(database_server.dsn(), part="test") as pool, pool.connection() as connection:
        barrier(connection)
        assert connection.execute("select pg_current_xact_id_if_assigned()").fetchone() == (None,)


def test_kernel_replays_wait_for_the_standby(database, assert_replays_wait):
    """Each of these answers its second call from what the first one stored."""
    connection = database.connect(autocommit=True)
    definition = builders.definition("1", {builders.PLACED: (builders.BILLING,)})

    def call(function, *arguments):
        return lambda: connection.execute(f"select seapost.{function}", arguments)

    assert_replays_wait(
        register=call("delivery_set_register_v1(%s, 'test', 'tester')", definition),
        activate=call("delivery_set_activate_v1('1', %s, 'tester')", builders.digest(definition)),
        copy=call("delivery_set_copy_v1(%s, 'test', 'tester')", builders.definition("1")),
        declare=call("delivery_set_declare_v1('shop', '[]', 'tester')"),
        append_one=call("outbox_append_v1(%s)", [builders.envelope()]),
        append_many=call("outbox_append_v1(%s)", [builders.envelope(), builders.envelope()]),
        projection=call("projection_register_v2('orders', '1', '{}', '{}', '{}', '{}', 'views@orders@1', 'tester')"),
        pause=call("projection_pause_v1('orders', '1', 'tester')"),
        observation=call("observation_accept_v1(%s, 'orders', '{}')", uuid4()),
        guards=call("guards_set_v1('strict')"),
    )
