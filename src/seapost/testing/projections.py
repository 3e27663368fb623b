"""Registers projections in a database that several tests share, where their tables outlive a reset."""

from __future__ import annotations

import warnings
from collections.abc import Mapping
from contextlib import suppress
from copy import copy
from typing import Any

import psycopg
from psycopg.sql import SQL, Identifier

from seapost.model.errors import ProjectionChanged, SeapostError
from seapost.projections.projection import Projection
from seapost.testing.reset import delete_all_rows


def register_all(dsn: str, projections: Mapping[Projection, bool], *, is_reset: bool) -> None:
    """Create all tables, and activate the versions that map to True. A kept database with others is reset first."""
    with psycopg.connect(dsn, autocommit=True) as connection:
        are_active = [_register(connection, one, is_served=projections[one], is_reset=is_reset) for one in projections]
    if not (is_reset or all(are_active)):
        delete_all_rows(dsn)
        register_all(dsn, projections, is_reset=True)


def _register(connection: psycopg.Connection[Any], projection: Projection, *, is_served: bool, is_reset: bool) -> bool:
    """False if an earlier registration is in the way."""
    tables, unmigrated = SQL(", ").join(Identifier(*one) for one in projection.tables), copy(projection)
    unmigrated.migration = None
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
                if not is_served:
                    connection.execute(candidate.migration or "")
                    return True
                return candidate.register(connection, actor="test") == "active"
        except (psycopg.Error, SeapostError) as error:
            if isinstance(error, ProjectionChanged) and not is_reset:
                return False
            failures.append(error)
    warnings.warn(f"Seapost could not register the projection {projection.target.name}: {failures[0]}", stacklevel=1)
    return True
