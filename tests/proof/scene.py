"""A version that is complete, with every kind of row that a proof stands on."""

import asyncio
from typing import Any, Final
from uuid import uuid4

from psycopg import Connection

from seapost.projections.observations import Observation, accept, apply_observations
from tests.kit import accounts as kit
from tests.kit.database import TestDatabase
from tests.kit.kernel import Kernel

EVENTS: Final = 60
FOREIGN: Final = 3
OBSERVATIONS: Final = 5


def complete_version(database: TestDatabase, kernel: Kernel) -> None:
    """Let version 2 of the accounts fold events of this database and of another one, and observations."""
    projection = kit.accounts("2")
    kernel.append(*kit.movements(11, 6, EVENTS))
    assert kit.rebuild(database, projection).is_complete
    foreign = [kit.moved("harbour", revision, producer="harbour") for revision in range(1, FOREIGN + 1)]
    asyncio.run(kit.deliver(database, projection, *(kit.delivery(text, "2") for text in foreign)))
    for number in range(OBSERVATIONS):
        assert accept(kernel.connection, Observation(uuid4(), kit.NAME, b'{"seen":%d}' % number))
    assert apply_observations(kernel.connection, projection, _ignore) == OBSERVATIONS


def _ignore(_: Connection[Any], __: Observation) -> None:
    """Only the receipt matters here."""
