"""Reads the rows of a legacy outbox according to its declaration."""

from collections.abc import Iterator
from typing import Any, Final

import psycopg

from seapost.contracts.delivery_set import DeliverySetDefinition
from seapost.model.errors import InvalidSetting
from seapost.store import bootstrap as store
from seapost.store.bootstrap import Migration
from seapost.store.legacy import LegacyTable
from seapost.upkeep.bootstrap.legacy import LegacyOutbox
from seapost.upkeep.bootstrap.validation import Historical, InvalidRow, LegacyRow, named, validate

BATCH_DEFAULT: Final = 500
BATCH_MAX: Final = 10_000

Pair = tuple[str, str]


class LegacyReader:
    """Reads legacy rows in batches, on one connection.

    Args:
        connection: in autocommit mode. Its role must be able to read the table, and be a member of `seapost_keeper`.
    """

    def __init__(self, source: LegacyOutbox, connection: psycopg.Connection[Any]) -> None:
        """Refuse a table that does not exist, lacks a column, or has no unique key.

        Raises:
            InvalidSetting: naming what is wrong.
        """
        self.source = source
        self.connection = connection
        self.table = LegacyTable(source.table, source.key)
        self.table.open(connection)
        if not self.table.columns:
            raise InvalidSetting(
                f"{source.table} does not exist in this database, or the user lacks USAGE on its schema."
            )
        missing = {source.key, *source.columns.values()} - {*self.table.columns}
        if missing:
            raise InvalidSetting(f"{source.table} has no column {min(missing)}.")
        if not self.table.has_unique_key(connection):
            raise InvalidSetting(
                f"{source.table}.{source.key} has null or duplicate values; key must be a unique column."
            )
        registered = store.definitions(connection)
        self._definitions = {one.version: one.digest for one in registered}
        active = next((one for one in registered if one.status == "active"), None)
        self.active = None if active is None else DeliverySetDefinition.from_candidate(active.candidate)

    def migration(self) -> Migration | None:
        """The record of this outbox's backfill, or None if it has not started."""
        found = store.migrations(self.connection)
        return next((one for one in found if one.source_name == self.source.name), None)

    def validated(self, rows: list[LegacyRow]) -> list[Historical | InvalidRow]:
        """Validate each row."""
        return [validate(self.source, row, self._definitions) for row in rows]

    def batch(self, *, after: str | None, limit: int, without: int | None = None) -> list[LegacyRow]:
        """The next rows; see `LegacyTable.rows`."""
        columns = self.table.columns
        found = self.table.rows(self.connection, after=after, limit=limit, without=without)
        return [LegacyRow(row[0], dict(zip(columns, row[1:], strict=True))) for row in found]

    def batches(self, limit: int) -> Iterator[list[LegacyRow]]:
        """All rows of the table, processed or not."""
        after: str | None = None
        while rows := self.batch(after=after, limit=limit):
            yield rows
            after = rows[-1].key

    def pairs(self) -> frozenset[Pair]:
        """The event types and schema versions in the table. With `convert`, this reads every row."""
        if not self.source.converts:
            meanings = [meaning for meaning in ("event_type", "schema_version") if meaning in self.source.columns]
            columns = [self.source.columns[meaning] for meaning in meanings]
            names = self.table.names(self.connection, columns)
            rows = [
                LegacyRow("", dict.fromkeys(self.table.columns) | dict(zip(columns, name, strict=True)))
                for name in names
            ]
            return frozenset(pair for row in rows if (pair := named(self.source, row)))
        return frozenset(
            pair for rows in self.batches(BATCH_MAX // 10) for row in rows if (pair := named(self.source, row))
        )

    def definition(self, pairs: frozenset[Pair]) -> DeliverySetDefinition:
        """The delivery set of the imported events; see `LegacyOutbox.definition`."""
        return self.source.definition(self.active, pairs)
