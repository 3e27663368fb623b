"""An operator client without any other privileges."""

import pytest

from seapost.runtime import Operator, load_settings


@pytest.fixture
def operator_with(database):
    """Make an operator with further settings."""

    def make(**sections):
        values = {"database": {"dsn": database.dsn, "role": "seapost_operator"}, **sections}
        return Operator(settings=load_settings(values, environment={}), actor="ada")

    return make


@pytest.fixture
async def operator(operator_with):
    """A session that has only the operator role."""
    async with operator_with().session() as session:
        yield session
