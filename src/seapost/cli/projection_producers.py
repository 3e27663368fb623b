"""Finds a projection's database and its producers in the settings, and retires their deliveries to it."""

from collections.abc import Generator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import replace
from functools import partial
from itertools import batched
from pathlib import Path
from typing import Annotated, Any, Final
from uuid import UUID, uuid4

import psycopg
import typer
from psycopg.conninfo import conninfo_to_dict

from seapost.database.pool import part_dsn
from seapost.database.sessions import SessionOptions, connect
from seapost.model.errors import EventsStay
from seapost.model.redelivery import Selection
from seapost.projections.projection import Projection
from seapost.runtime.databases import dsn_of
from seapost.runtime.operator.client import Operator
from seapost.runtime.settings import DatabaseSettings, Settings, load_settings
from seapost.store import deletion
from seapost.upkeep.producers import Producers

PART: Final = "projection"
RETIRE_BATCH: Final = 1_000
ProjectionArgument = Annotated[
    str, typer.Argument(metavar="APP", help="module:attribute of a Projection, for instance shop.views:orders_v2.")
]
LocalOption = Annotated[
    bool, typer.Option("--local", help="Leave out the producers in other databases that the settings name.")
]


def producers_of(*, consumer: bool, dsn: str | None, config: Path | None, local: bool = False) -> Producers:
    """`database`, if the projection is in the consumer's own database, and those of `maintenance.producer_dsns`."""
    if local:
        return Producers({})
    others = _others(settings_of(consumer, dsn, config), consumer=consumer)
    return Producers({_name(one): partial(connected, one) for one in others})


def _others(settings: Settings, *, consumer: bool) -> list[DatabaseSettings]:
    others = [DatabaseSettings(dsn=one) for one in settings.maintenance.producer_dsns]
    if consumer and not settings.is_one_database and (settings.database.dsn or settings.database.embedded):
        others.insert(0, settings.database)
    return others


def outboxes_of(*, consumer: bool, dsn: str | None, config: Path | None, local: bool) -> list[Settings]:
    """The settings to operate each database that may deliver to the projection, beginning with its own."""
    settings = settings_of(consumer, dsn, config)
    others = [] if local else _others(settings, consumer=consumer)
    return [replace(settings, database=one) for one in (database_of(consumer, dsn, config), *others)]


async def retire_deliveries(operator: Operator, found: Mapping[str, Sequence[UUID]], *, case: str) -> int:
    """Retire the deliveries of these sorted events, by destination, and return their number."""
    count = 0
    for destination, event_ids in found.items():
        for batch in reversed(list(batched(event_ids, RETIRE_BATCH, strict=False))):  # no later one may become first
            selection = Selection(destination=destination, event_ids=batch, last_attempt=True)
            preview = await operator.redelivery.preview("retire", selection)
            await operator.redelivery.run(preview, key=str(uuid4()), case=case)
            count += preview.total
    return count


def refuse_deleting(producers: Producers, projection: Projection) -> None:
    """Refuse a projection whose producer deletes its events. One that cannot be asked fails the proof instead."""
    for name, opened in producers.databases.items():
        with suppress(psycopg.Error), opened() as producer:
            if deletion.deletes_any(producer, [event_type for event_type, _ in projection.pairs]):
                raise EventsStay(
                    f"A projection needs the history of its events, but the producer {name} deletes it. "
                    "End its maintenance.delete_after_days first."
                )


def _name(database: DatabaseSettings) -> str:
    """Where the database is, without a login."""
    given = conninfo_to_dict(dsn_of(database))
    server = ":".join(str(given[part]) for part in ("host", "port") if part in given)
    return f"{given.get('dbname') or given.get('service') or given.get('user', '')}@{server or 'localhost'}"


def settings_of(consumer: bool, dsn: str | None, config: Path | None) -> Settings:
    """The settings, in which `dsn` names the projection's database."""
    return load_settings(file=config, flags={("consumer" if consumer else "database", "dsn"): dsn})


def database_of(consumer: bool, dsn: str | None, config: Path | None) -> DatabaseSettings:
    """The projection's database."""
    settings = settings_of(consumer, dsn, config)
    return settings.consumer if consumer else settings.database


@contextmanager
def connected(database: DatabaseSettings) -> Generator[psycopg.Connection[Any]]:
    """One session for a long-running command."""
    options = SessionOptions(database.timeouts, database.role, database.behind_pooler, pin_search_path=False)
    with connect(part_dsn(dsn_of(database), PART), options, autocommit=True) as connection:
        yield connection
