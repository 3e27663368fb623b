"""A database with two versions of the accounts, for the tests that import its fixtures by name."""

from collections.abc import Iterator

import pytest

from seapost.database.installer import GuardLevel
from tests.kit import accounts as kit
from tests.kit.database import DatabaseServer, TestDatabase
from tests.kit.kernel import Kernel


@pytest.fixture(name="database")
def two_versions(database_server: DatabaseServer) -> Iterator[TestDatabase]:
    """Give a database in which version 1 is read and version 2 is known."""
    database = database_server.create(GuardLevel.LEAN)
    kit.prepare_database(database, "1", "2")
    yield database
    database_server.drop(database)


@pytest.fixture(name="kernel")
def onlooker(database: TestDatabase) -> Iterator[Kernel]:
    """Give an onlooker with all rights."""
    with database.connect(autocommit=True) as connection:
        yield Kernel(connection)
