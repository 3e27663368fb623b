"""The migration that indexes the lines lets appends pass while it reads a long queue."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor

import pytest

from seapost.database.installer import migrate
from tests.kit.eventually import eventually_row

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
