"""A database with an old outbox beside Seapost's schema, and the declaration of its owner."""

import types
from collections.abc import Generator
from contextlib import contextmanager
from datetime import UTC, datetime
from typing import Any, Final

import psycopg

from seapost.database.pool import DEFAULT_TIMEOUTS, configure_session
from seapost.upkeep.bootstrap import golden
from seapost.upkeep.bootstrap.backfill import Backfill, BackfillReport, BackfillSettings
from seapost.upkeep.bootstrap.golden import Finished
from seapost.upkeep.bootstrap.legacy import LegacyOutbox
from seapost.upkeep.bootstrap.reading import LegacyReader
from tests.bootstrap.legacy import DECLARATION, TABLE, Row
from tests.kit.database import TestDatabase
from tests.kit.kernel import Kernel

ACTOR: Final = "ann"
SETTINGS: Final = BackfillSettings(set_aside_max=1_000_000)
MOMENT: Final = datetime(2025, 5, 1, 12, tzinfo=UTC)
GOOD: Final = Row(1, None, "placed", "1", "order-1", 1, "acme", MOMENT, '{"total": "1.00"}')
"""An old row that is an event."""


def prepare(database: TestDatabase) -> Kernel:
    """Make the old table and the routes of today: two events, of which one goes to two destinations."""
    kernel = Kernel(database.connect(autocommit=True))
    kernel.route()
    kernel.run(TABLE)
    kernel.run("grant select on public.old_outbox to seapost_keeper")
    return kernel


def declared() -> type[LegacyOutbox]:
    """The class that the owner of the old outbox wrote."""
    module = types.ModuleType("declared")
    exec(DECLARATION, module.__dict__)  # noqa: S102 - our own text
    return module.__dict__["OldOutbox"]


@contextmanager
def reading(database: TestDatabase, source: LegacyOutbox | None = None) -> Generator[LegacyReader]:
    """A session like that of the command, with no more rights than a keeper who may read the old table."""
    with psycopg.connect(database.dsn, autocommit=True) as connection:
        yield LegacyReader(declared()() if source is None else source, keeper(connection))


def keeper(connection: psycopg.Connection[Any]) -> psycopg.Connection[Any]:
    """Take on the rights and settings that a take-over works with."""
    connection.isolation_level = psycopg.IsolationLevel.REPEATABLE_READ
    configure_session(connection, DEFAULT_TIMEOUTS, role="seapost_keeper")
    return connection


def small_batches() -> BackfillSettings:
    """One row in each transaction."""
    return BackfillSettings(batch=1)


def write(kernel: Kernel, *rows: Row) -> None:
    """Write old rows in the session's transaction."""
    with kernel.connection.cursor().copy("copy public.old_outbox from stdin") as copy:
        for row in rows:
            copy.write_row([getattr(row, name) for name in Row.__dataclass_fields__])


def take_over(database: TestDatabase) -> BackfillReport:
    """One run to its end."""
    with reading(database) as opened:
        return Backfill(opened, actor=ACTOR, settings=SETTINGS).run()


def finish(database: TestDatabase) -> Finished:
    """One run with its verification."""
    with reading(database) as opened:
        work = Backfill(opened, actor=ACTOR, settings=SETTINGS)
        work.run()
        return golden.finish(opened, work.migration, actor=ACTOR)
