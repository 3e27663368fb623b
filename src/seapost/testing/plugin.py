"""Pytest fixtures. Enable them in your root conftest with `pytest_plugins = ["seapost.testing.plugin"]`.

The plugin is not loaded automatically, so it does not slow down unrelated test suites.
"""

import os
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from typing import Final

import pytest

from seapost.database.installer import GuardLevel
from seapost.outbox.application import Application
from seapost.tasks.queue import Queue
from seapost.testing.databases import DatabaseServer, TestDatabase, serve_databases
from seapost.testing.isolation import environment_for

DSN_VARIABLE: Final = "SEAPOST_TEST_DSN"

MakeDatabase = Callable[..., TestDatabase]


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add `--seapost-dsn`."""
    parser.getgroup("seapost").addoption(
        "--seapost-dsn",
        default=os.environ.get(DSN_VARIABLE),
        metavar="DSN",
        help=f"DSN of a user that can create test databases; default: ${DSN_VARIABLE}, or else an embedded server",
    )


@pytest.fixture(scope="session")
def seapost_server(pytestconfig: pytest.Config) -> Iterator[DatabaseServer]:
    """Provide the database server for the test session."""
    with serve_databases(pytestconfig.getoption("--seapost-dsn")) as databases:
        yield databases


@pytest.fixture
def seapost_application() -> Application | Queue | None:
    """Override this in your conftest to return the application or queue whose routes `seapost_database` activates."""
    return None


@pytest.fixture
def make_seapost_database(seapost_server: DatabaseServer) -> Iterator[MakeDatabase]:
    """Provide a database factory: `make_seapost_database(application=None, guards=GuardLevel.LEAN)`."""
    with ExitStack() as stack:

        def make(
            application: Application | Queue | None = None, *, guards: GuardLevel = GuardLevel.LEAN
        ) -> TestDatabase:
            database = seapost_server.create(guards)
            stack.callback(seapost_server.drop, database)
            if application is not None:
                database.route(application)
            return database

        yield make


@pytest.fixture
def seapost_database(
    make_seapost_database: MakeDatabase,
    seapost_application: Application | Queue | None,
    monkeypatch: pytest.MonkeyPatch,
) -> TestDatabase:
    """Provide an isolated, migrated database with the routes of `seapost_application` active.

    During the test it replaces the databases in Seapost's settings, for `connect()`, `Worker` and the rest.
    """
    database = make_seapost_database(seapost_application)
    for name, value in environment_for(database).items():
        monkeypatch.setenv(name, value)
    return database
