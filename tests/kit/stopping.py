"""Runs one operation of several transactions in a child process, which is killed after a given commit."""

import os
import signal
from pathlib import Path

import psycopg
from psycopg.pq import TransactionStatus

from seapost.cli.main import run
from seapost.runtime import load_settings, maintain
from seapost.testing import TestDatabase
from seapost.upkeep.retention import Retention, RetentionSettings
from tests.kit import accounts, archives, commands, cutovers
from tests.kit.server_defaults import frozen
from tests.kit.tree import ROOT


def _retention(database):
    settings = RetentionSettings(page=3, wait_milliseconds=1000)
    return Retention(database.connect("keeper", autocommit=True), actor="tester", settings=settings)


def _delete(database, _folder):
    maintain(settings=load_settings({"database": {"dsn": database.dsn}, "maintenance": {"delete_after_days": 7}}))


def _archive(database, folder):
    [(now,)] = database.connect(autocommit=True).execute("select seapost.clock_now()")
    archives.export(database, folder, before=now)


def _freeze(database, _folder):
    with frozen(database.dsn):
        pass


OPERATIONS = {
    "extend": lambda database, _: _retention(database).extend(),
    "purge": lambda database, _: _retention(database).remove("event"),
    "delete": _delete,
    "archive": _archive,
    "migrate": lambda database, _: run(["migrate", "--post", "--dsn", database.dsn]),
    "rebuild_active": lambda database, _: accounts.rebuild(database, accounts.accounts("1"), batch=3),
    "rebuild_shadow": lambda database, _: accounts.rebuild(database, accounts.accounts("2"), batch=3),
    "cutover": lambda database, _: cutovers.cutover(database).run(),
    "freeze": _freeze,
}


def stop_after(commits, operation, database, folder):
    """Run the operation. Return whether it got as far as that many commits, and was killed there."""
    program = f"from {__name__} import _main; _main(*{(commits, operation, database.name, database.dsn, str(folder))})"
    done = commands.forked(["-c", program], folder=ROOT, env=None)
    assert done.code in {0, -signal.SIGKILL}, done.stdout + done.stderr
    return done.code != 0


def _main(commits, operation, name, dsn, folder):
    """Every exchange of a psycopg connection passes through `wait`. The server's snapshot shows what it committed."""
    watcher = psycopg.connect(dsn, autocommit=True)
    wait = psycopg.Connection.wait

    def snapshot():
        with watcher.lock:
            return watcher.pgconn.exec_(b"select pg_current_snapshot()").get_value(0, 0)

    seen = {snapshot()}

    def fatal(connection, *arguments, **options):
        result = wait(connection, *arguments, **options)
        if connection.info.transaction_status == TransactionStatus.IDLE:
            seen.add(snapshot())
            if len(seen) > commits:
                os.kill(os.getpid(), signal.SIGKILL)
        return result

    psycopg.Connection.wait = fatal
    OPERATIONS[operation](TestDatabase(name, dsn), Path(folder))
