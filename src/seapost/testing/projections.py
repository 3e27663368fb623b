"""Registers projections in a database that several tests share, where their tables outlive a reset."""

from __future__ import annotations

import warnings
from collections.abc import Sequence
from contextlib import suppress
from copy import copy
from typing import Any

import psycopg
from psycopg.sql import SQL, Identifier

from seapost.model.errors import ProjectionChanged, SeapostError
from seapost.projections.projection import Projection
from seapost.testing.reset import delete_all_rows


def register_all(dsn: str, projections: Sequence[Projection], *, is_reset: bool) -> None:
    """Make each the active version. A kept database that has other versions is reset first."""
    with psycopg.connect(dsn, autocommit=True) as connection:
        are_active = [_register(connection, one, is_reset=is_reset) for one in projections]
    if not (is_reset or all(are_active)):
        delete_all_rows(dsn)
        register_all(dsn, projections, is_reset=True)


def _register(connection: psycopg.Connection[Any], projection: Projection, *, is_reset: bool) -> bool:
    """False if an earlier registration is in the way."""
    tables, unmigrated = SQL(", ").join(Identifier(*one) for one in projection.tables), copy(projection)
    unmigrated._migration = None  # noqa: SLF001  # pyright: ignore[reportPrivateUsage]
    if is_reset:
        with suppress(psycopg.Error):  # they may not exist yet
            connection.execute(SQL("truncate {}").format(tables))
    failures: list[Exception] = []
    # Running `migration` again restores the rows that it inserts. That fails if it creates more than the tables.
    for candidate, drops in ((projection, False), (projection, True), (unmigrated, False)):
        try:
            with connection.transaction():
                if drops:
                    connection.execute(SQL("drop table {}").format(tables))
                return candidate.register(connection, actor="test") == "active"
        except (psycopg.Error, SeapostError) as error:
            if isinstance(error, ProjectionChanged) and not is_reset:
                return False
            failures.append(error)
    warnings.warn(f"Seapost could not register the projection {projection.target.name}: {failures[0]}", stacklevel=1)
    return True
