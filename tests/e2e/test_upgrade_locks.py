"""Upgrading release 0.1.0 while its producers append."""

from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest

from seapost.database.installer import migrate
from tests.compat.installation import restored
from tests.kit.eventually import eventually_row

BLOCKED = "select pid from pg_locks where not granted and pg_backend_pid() = any (pg_blocking_pids(pid))"


@pytest.mark.scenario
@pytest.mark.req("APP-01")
def test_the_upgrade_does_not_deadlock_with_an_append():
    """An append that holds its first locks can take the rest while the migration waits."""
    with restored("seapost") as site, ThreadPoolExecutor(1) as thread:
        with psycopg.connect(site.dsn("outbox"), autocommit=True) as append, append.transaction():
            append.execute("select pg_advisory_xact_lock_shared(seapost.delivery_set_lock_key())")
            append.execute("select from seapost.delivery_set_version")
            upgrade = thread.submit(migrate, site.dsn("outbox"))
            eventually_row(append, BLOCKED)
            append.execute("select from seapost.destination_setting")
            append.execute("lock seapost.event, seapost.delivery, seapost.delivery_ready in row exclusive mode nowait")
        assert upgrade.result().changed
        for database in ("outbox", "consumer"):
            migrate(site.dsn(database), post=True)
