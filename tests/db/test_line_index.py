"""The index of the lines is built while appends pass, and has entries only for projections."""

from concurrent.futures import ThreadPoolExecutor

import pytest
from psycopg import IsolationLevel

import seapost
from seapost.database.installer import migrate
from tests.kit import dashboard as kit
from tests.kit.eventually import eventually_row
from tests.kit.kernel import Kernel

BUILDING = """
select pid from pg_stat_activity
where datname = current_database() and query ilike '%%index concurrently%%' and wait_event_type = 'Lock'"""


@pytest.mark.req("ORD-02")
def test_appends_pass_the_build_and_an_interrupted_one_is_repeated(database, lean_kernel):
    """The state is that of a long queue, which the migration before it has left without the index."""
    kernel = lean_kernel
    with kernel.connection.transaction():
        kernel.run("set local session_replication_role = replica")
        kernel.run("drop index seapost.delivery_ready_line")
        kernel.run("delete from seapost.schema_migration where name = 'line_index'")
    with database.connect() as writer, ThreadPoolExecutor(1) as pool:
        writer.execute("lock table seapost.delivery_ready in row exclusive mode")
        running = pool.submit(migrate, database.dsn, lock_timeout_seconds=60)
        (process_id,) = eventually_row(kernel.connection, BUILDING, ())
        kernel.run("set lock_timeout = '10s'")
        assert kernel.append_new()
        database.kill(process_id)
        assert running.exception(30)
    migrate(database.dsn)
    assert kernel.value("select indisvalid from pg_index where indexrelid = 'seapost.delivery_ready_line'::regclass")


@pytest.mark.req("ORD-02")
@pytest.mark.parametrize("path", ["one event", "a batch", "the general path"])
def test_only_deliveries_to_a_projection_are_indexed(database, path):
    """A plain route of the same event saves the entry, whichever way it is appended."""
    application = kit.routes(kit.first)
    application.route(kit.Billed, seapost.Destination("books"))
    database.route(application)
    with database.connect() as connection:
        if path == "the general path":
            connection.isolation_level = IsolationLevel.REPEATABLE_READ
        seapost.append_many(connection, [kit.Billed(n=n) for n in range(1 if path == "one event" else 2)])
        found = connection.execute("select distinct destination, standing from seapost.delivery_ready order by 1")
        assert found.fetchall() == [("books", None), ("dashboard", 0)]


@pytest.mark.req("ORD-02")
def test_a_former_plain_route_is_claimed_beside_a_line(database):
    """Its deliveries have no entry, and the line's batch is leased."""
    kernel = Kernel(database.connect(autocommit=True))
    database.route(kit.routes(seapost.Destination("dashboard")))
    ids = kit.append(kernel.connection, [0])
    kit.deploy(database, kit.first)
    ids += kit.append(kernel.connection, [1, 2])
    claimed = [[ids.index(one.fence.event_id) for one in kernel.claim("dashboard", limit=1)] for _ in range(3)]
    assert claimed == [[1], [0], []]
