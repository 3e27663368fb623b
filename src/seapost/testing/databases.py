"""Real databases for tests: one server per test process, migrated templates, a clone per test.

The server is either a temporary embedded one, or an existing one, used as a superuser, that several test processes may
share. A clone takes about 30 ms. Do not use this with production data.
"""

import asyncio
import re
import shutil
import tempfile
import uuid
from collections.abc import Callable, Generator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from types import TracebackType
from typing import Final, Self

import psycopg
from psycopg import AsyncConnection, Connection, conninfo, sql

from seapost.database.embedded import EmbeddedServer
from seapost.database.installer import GuardLevel, migrate
from seapost.database.installer.ownership import usable_role
from seapost.database.pool import check_dsn
from seapost.database.urls import to_url
from seapost.outbox import routes
from seapost.outbox.application import Application
from seapost.store import status
from seapost.tasks.queue import Queue, application_of

ACTOR: Final = "seapost.testing"
DEFECTS_SHOWN: Final = 3
_PLAN_QUICKLY: Final = """
set local join_collapse_limit = 1; set local from_collapse_limit = 1;
set local enable_nestloop = off; set local jit = off;
set local enable_mergejoin = off; set local max_parallel_workers_per_gather = 0"""
"""On the few rows of a test, the audit spends its time in the planner. Nested loops are off because stale
statistics make them quadratic."""


@dataclass
class TestDatabase:
    """An isolated database for one test. Closing it closes the connections that it opened.

    Attributes:
        name: the database name.
        dsn: the connection string of its owner.
        guards: the guard level, or None if the Seapost schema is not installed.
        applications: those whose periodic events `run_until_idle` advances, by name. `route` adds one.
    """

    __test__ = False

    name: str
    dsn: str
    guards: GuardLevel | None = None
    _connections: ExitStack = field(default_factory=ExitStack, repr=False)
    _async_connections: list[AsyncConnection] = field(default_factory=list[AsyncConnection], repr=False)
    applications: dict[str, Application] = field(default_factory=lambda: {}, repr=False, kw_only=True)  # noqa: PIE807

    def url(self, scheme: str = "postgresql+psycopg") -> str:
        """The URL for `create_engine`. Pass `postgresql+asyncpg` for that driver, or `postgresql` for asyncpg alone."""
        return to_url(self.dsn, scheme)

    def connect(self, role: str | None = None, *, autocommit: bool = False) -> Connection:
        """Open a connection, optionally as `role` (`producer` is short for `seapost_producer`)."""
        connection = psycopg.connect(self.dsn, autocommit=autocommit)
        self._connections.callback(connection.close)
        if role is not None and self._has_role(role):
            connection.execute(_set_role(role))
            if not autocommit:
                connection.commit()
        return connection

    async def connect_async(self, role: str | None = None, *, autocommit: bool = False) -> AsyncConnection:
        """The asynchronous form of `connect`."""
        connection = await AsyncConnection.connect(self.dsn, autocommit=autocommit)
        self._async_connections.append(connection)
        if role is not None and self._has_role(role):
            await connection.execute(_set_role(role))
            if not autocommit:
                await connection.commit()
        return connection

    def route(self, application: Application | Queue) -> None:
        """Register and activate the application's routes."""
        application = application_of(application)
        with ThreadPoolExecutor(1) as thread:  # not in the caller's event loop, if there is one
            thread.submit(asyncio.run, self._route(application)).result()
        self.applications[application.name] = application

    def assert_places(self) -> None:
        """Assert that each delivery has exactly one state and no related row is missing (view `audit_places`)."""
        with ThreadPoolExecutor(1) as thread:
            defects = thread.submit(asyncio.run, self._defects()).result()
        assert not defects, f"audit_places reports {defects[:DEFECTS_SHOWN]}"  # noqa: S101 - a test assertion

    def kill(self, process_id: int) -> None:
        """Terminate a backend of this database and wait for it to exit."""
        with psycopg.connect(self.dsn, autocommit=True) as connection:
            connection.execute(
                "select pg_terminate_backend(pid, 10000) from pg_stat_activity"
                " where pid = %s and datname = current_database()",
                (process_id,),
            )

    def close(self) -> None:
        """Close all connections, including asynchronous ones whose event loop has ended."""
        self._connections.close()
        for connection in self._async_connections:
            connection.pgconn.finish()

    def _has_role(self, role: str) -> bool:
        """In single-role mode the login stands in for Seapost's roles."""
        return ("_" in role and not role.startswith("seapost_")) or not self._is_single_role

    @cached_property
    def _is_single_role(self) -> bool:
        with psycopg.connect(self.dsn) as connection:
            return usable_role(connection, "seapost_producer") is None

    async def _route(self, application: Application) -> None:
        async with await AsyncConnection.connect(self.dsn) as connection:
            await routes.deploy(connection, application, source_release=application.name, actor=ACTOR)

    async def _defects(self) -> list[status.Defect]:
        async with await AsyncConnection.connect(self.dsn) as connection:
            await connection.execute(_PLAN_QUICKLY)
            return await status.audit(connection, limit=DEFECTS_SHOWN)


def is_temporary(name: str) -> bool:
    """Whether a `DatabaseServer` chose this database name."""
    return re.fullmatch(r"seapost_test_[0-9a-f]{12}", name) is not None


def _temporary_name() -> str:
    return f"seapost_test_{uuid.uuid4().hex[:12]}"


def _set_role(role: str) -> sql.Composed:
    name = role if "_" in role else f"seapost_{role}"
    return sql.SQL("set role {}").format(sql.Identifier(name))


class DatabaseServer:
    """Creates and drops test databases on one server. Templates are migrated on first use."""

    def __init__(self, dsn: str, embedded: EmbeddedServer | None = None) -> None:
        self.embedded = embedded
        self._dsn = dsn
        self._run = uuid.uuid4().hex[:8]
        self._templates: dict[str, str] = {}

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        for name in self._templates.values():
            self._drop(name)

    def dsn(self, database: str = "postgres") -> str:
        """Connection string of one database, as a superuser."""
        parameters = conninfo.conninfo_to_dict(check_dsn(self._dsn))
        parameters["dbname"] = database
        return conninfo.make_conninfo("", **parameters)

    def create(self, template: GuardLevel | None = None) -> TestDatabase:
        """Create an empty database, or a migrated one with the given guard level."""
        name = _temporary_name()
        self._create(name, "template0" if template is None else self._kernel(template))
        return TestDatabase(name, self.dsn(name), template)

    def clone(
        self, template: str, migrated: Callable[[str], object], *, base: GuardLevel | None = None
    ) -> TestDatabase:
        """Create a database from the named template.

        Args:
            migrated: called with the template's DSN to populate it on first use.
            base: the guard level of a migrated database to start from. By default the template starts empty.
        """
        name = _temporary_name()
        source = "template0" if base is None else self._kernel(base)
        self._create(name, self._template(template, migrated, source))
        return TestDatabase(name, self.dsn(name))

    def copy(self, database: TestDatabase) -> TestDatabase:
        """Copy a database, as a backup would. It must have no open connections."""
        name = _temporary_name()
        self._create(name, database.name)
        return TestDatabase(name, self.dsn(name), database.guards)

    def drop(self, database: TestDatabase) -> None:
        """Close the test's connections and drop the database, terminating any other sessions."""
        database.close()
        self._drop(database.name)

    def _kernel(self, level: GuardLevel) -> str:
        return self._template(level, lambda dsn: migrate(dsn, guards=level), "template0")

    def _template(self, label: str, migrated: Callable[[str], object], source: str) -> str:
        name = self._templates.get(label)
        if name is None:
            name = f"seapost_template_{label}_{self._run}"
            self._create(name, source)
            self._templates[label] = name
            migrated(self.dsn(name))
            with psycopg.connect(self.dsn(name), autocommit=True) as connection:  # less to copy for each test
                connection.execute("vacuum full pg_attribute, pg_class, pg_depend, pg_description, pg_proc, pg_rewrite")
            psycopg.connect(self.dsn(name)).close()  # writes the relation cache file, which the copies inherit
        return name

    def _create(self, name: str, template: str) -> None:
        self._execute(
            sql.SQL("create database {} template {} strategy file_copy encoding 'UTF8'").format(
                sql.Identifier(name), sql.Identifier(template)
            )
        )

    def _drop(self, name: str) -> None:
        self._execute(sql.SQL("drop database if exists {} with (force)").format(sql.Identifier(name)))

    def _execute(self, statement: sql.Composed) -> None:
        with psycopg.connect(self.dsn(), autocommit=True) as connection:
            connection.execute(statement)


@contextmanager
def serve_databases(dsn: str | None = None) -> Generator[DatabaseServer]:
    """Provide a `DatabaseServer` for `dsn`, whose user needs CREATEDB, or for a temporary embedded server."""
    if dsn:
        with DatabaseServer(dsn) as databases:
            yield databases
        return
    directory = open_directory()
    try:
        with EmbeddedServer(directory / "data", durable=False) as embedded:
            yield DatabaseServer(embedded.dsn(), embedded)
    finally:
        shutil.rmtree(directory, ignore_errors=True)


def open_directory() -> Path:
    """Create a temporary directory with a short path that the server's user can access, even under root."""
    directory = Path(tempfile.mkdtemp(prefix="seapost-"))
    directory.chmod(0o755)
    return directory
