"""Synchronous replication for tests: a standby that never answers, and a real one that can be promoted."""

import shutil
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import psycopg
from psycopg import conninfo

from seapost.database.embedded import EmbeddedServer
from tests.kit.database import DatabaseServer, open_directory
from tests.kit.eventually import PAUSE_SECONDS, eventually, eventually_row

SETTINGS = {"fsync": "off", "shared_buffers": "32MB"}
_WAITING = "select pid, backend_xid::text from pg_stat_activity where wait_event = 'SyncRep'"


@contextmanager
def synchronous_server():
    """A server that commits synchronously and whose configuration a test may change."""
    directory = open_directory()
    try:
        with EmbeddedServer(directory / "data", settings=SETTINGS) as server:
            yield DatabaseServer(server.dsn(), server)
    finally:
        shutil.rmtree(directory, ignore_errors=True)


@contextmanager
def cancelling_waits(dsn):
    """Cancel each commit that waits for a standby, once; yields the growing set of those commits."""
    cancelled = set()
    done = threading.Event()

    def cancel(connection):
        while not done.wait(PAUSE_SECONDS):
            for pid, xid in set(connection.execute(_WAITING)) - cancelled:
                cancelled.add((pid, xid))
                connection.execute("select pg_cancel_backend(%s)", (pid,))

    with psycopg.connect(dsn, autocommit=True) as connection, ThreadPoolExecutor(1) as thread:
        running = thread.submit(cancel, connection)
        try:
            yield cancelled
        finally:
            done.set()
            running.result()


@contextmanager
def absent_standby(dsn):
    """Within the block the server requires a standby that does not exist; otherwise like `cancelling_waits`."""
    with psycopg.connect(dsn, autocommit=True) as admin, cancelling_waits(dsn) as cancelled:

        def commits_wait():
            before = len(cancelled)
            admin.execute("select lo_create(0)")
            return len(cancelled) > before

        admin.execute("alter system set synchronous_standby_names = 'absent'")
        admin.execute("select pg_reload_conf()")
        try:
            eventually(commits_wait, what="a commit that waits")
            yield cancelled
        finally:
            admin.execute("alter system reset synchronous_standby_names")
            admin.execute("select pg_reload_conf()")
            eventually(lambda: not commits_wait(), what="a commit that does not wait")


class ReplicatedServer(EmbeddedServer):
    """A primary with one streaming synchronous standby; both run within `with`."""

    def __init__(self, folder):
        folder.mkdir(mode=0o755)
        super().__init__(folder / "primary", settings=SETTINGS)
        self.standby = EmbeddedServer(folder / "standby", settings=SETTINGS)

    def __exit__(self, *_error):
        self.standby.stop(immediate=True)
        self.stop(immediate=True)
        shutil.rmtree(self.data_directory.parent)

    def attach_standby(self):
        """Copy the primary, and return when the copy is its synchronous standby."""
        self.stop()
        command = ["cp", "-a", self.data_directory, self.standby.data_directory]  # keeps the owner, as copytree cannot
        subprocess.run(command, check=True)
        (self.standby.data_directory / "standby.signal").touch()
        self.settings["synchronous_standby_names"] = "*"
        self.start()
        self.standby.settings["primary_conninfo"] = self.dsn()
        self.standby.start()
        with psycopg.connect(self.dsn(), autocommit=True) as connection:
            eventually_row(connection, "select 1 from pg_stat_replication where sync_state = 'sync'")

    def multi_host_dsn(self, database):
        """A DSN that names the standby first and asks for a writable host."""
        hosts = [conninfo.conninfo_to_dict(server.dsn())["host"] for server in (self.standby, self)]
        return conninfo.make_conninfo(self.dsn(database), host=",".join(hosts), target_session_attrs="read-write")

    def promote_standby(self):
        """Return when the standby accepts writes."""
        with psycopg.connect(self.standby.dsn(), autocommit=True) as connection:
            assert connection.execute("select pg_promote()").fetchone() == (True,)
