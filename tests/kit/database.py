"""Real databases for the tests of Seapost itself; they are those that `seapost.testing` gives to its users.

`SEAPOST_TEST_DSN` names a server to make them on, as a superuser; by default each test process starts one of its own.
`{worker}` in it stands for the number of the test process. On a shared server, one test's open transaction keeps
another's dead rows, and each CREATE DATABASE checkpoints them all.

A server of its own has autovacuum only during the tests of the `fault` directories. Elsewhere its workers would hold
snapshots and locks, and change statistics, at random moments.
"""

import itertools
import os
from collections.abc import Iterator
from typing import Final

import psycopg
import pytest
from psycopg import Connection

from seapost.database.installer import GuardLevel
from seapost.testing.databases import DatabaseServer, TestDatabase, open_directory, serve_databases

SERVER_VARIABLE: Final = "SEAPOST_TEST_DSN"
VACUUM_EVERY_TESTS: Final = 25
_TESTS_BEGUN: Final = itertools.count(1)

__all__ = ["SERVER_VARIABLE", "DatabaseServer", "TestDatabase", "assert_places", "open_directory"]


def assert_places(connection: Connection) -> None:
    """Fail unless every delivery is in exactly one place and every fact has its partners, as this transaction sees."""
    broken = connection.execute("select * from seapost.audit_places").fetchall()
    assert not broken, f"{len(broken)} rows in audit_places, for instance {broken[:3]}"


@pytest.fixture(scope="session")
def database_server() -> Iterator[DatabaseServer]:
    """Serve the whole test process: a server of its own, or the one that SEAPOST_TEST_DSN names."""
    worker = os.environ.get("PYTEST_XDIST_WORKER", "gw0").removeprefix("gw")
    with serve_databases(os.environ.get(SERVER_VARIABLE, "").replace("{worker}", worker)) as databases:
        _set_autovacuum(databases, "off")
        yield databases


def _set_autovacuum(server: DatabaseServer, value: str) -> None:
    if server.embedded:
        with psycopg.connect(server.dsn(), autocommit=True) as admin:
            admin.execute(f"alter system set autovacuum = {value}")
            admin.execute("select pg_reload_conf()")


@pytest.fixture(autouse=True)
def _vacuuming(request: pytest.FixtureRequest) -> Iterator[None]:
    """Give fault runs their autovacuum. Between tests, remove what dropped databases leave in the shared catalogs."""
    if "database_server" not in request.fixturenames:
        yield
        return
    server = request.getfixturevalue("database_server")
    if next(_TESTS_BEGUN) % VACUUM_EVERY_TESTS == 0:
        with psycopg.connect(server.dsn(), autocommit=True) as admin:
            admin.execute("vacuum (skip_locked, truncate false) pg_shdepend, pg_database")
    if is_fault_run := "fault" in request.node.nodeid.split("/"):
        _set_autovacuum(server, "on")
    yield
    if is_fault_run:
        _set_autovacuum(server, "off")


@pytest.fixture
def empty_database(database_server: DatabaseServer) -> Iterator[TestDatabase]:
    """Give a database without our schema."""
    database = database_server.create()
    yield database
    database_server.drop(database)


@pytest.fixture
def database(database_server: DatabaseServer) -> Iterator[TestDatabase]:
    """Give a migrated database at guard level lean, the default of users."""
    clone = database_server.create(GuardLevel.LEAN)
    yield clone
    database_server.drop(clone)


@pytest.fixture
def strict_database(database_server: DatabaseServer) -> Iterator[TestDatabase]:
    """Give a migrated database at guard level strict."""
    clone = database_server.create(GuardLevel.STRICT)
    yield clone
    database_server.drop(clone)


@pytest.fixture(params=list(GuardLevel), ids=str)
def each_guard_database(database_server: DatabaseServer, request: pytest.FixtureRequest) -> Iterator[TestDatabase]:
    """Run the test twice: on a migrated database at guard level lean and on one at strict."""
    clone = database_server.create(GuardLevel(request.param))
    yield clone
    database_server.drop(clone)
