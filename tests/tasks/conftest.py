"""Fixtures for function tasks."""

import pytest
from sqlalchemy import NullPool, create_engine
from sqlalchemy.orm import sessionmaker


@pytest.fixture
def sessions(database):
    """A session factory, on a database that has the table `note`."""
    with database.connect() as connection:
        connection.execute("create table note (text text)")
    engine = create_engine(database.url(), poolclass=NullPool)
    yield sessionmaker(engine)
    engine.dispose()


@pytest.fixture
def column(database):
    """The first column of a query's rows."""
    connection = database.connect(autocommit=True)
    return lambda query: [row[0] for row in connection.execute(query)]
