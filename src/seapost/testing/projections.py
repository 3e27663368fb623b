"""Registers and follows projections in a database that several tests share, where their tables outlive a reset."""

import traceback
import warnings
from collections.abc import Mapping
from contextlib import suppress
from copy import copy
from typing import Any

import psycopg
from psycopg.sql import SQL, Identifier

from seapost.model.errors import ProjectionChanged, SeapostError
from seapost.projections.batch_reader import OnPoison, Poisoned
from seapost.projections.feed import Feed
from seapost.projections.projection import Projection
from seapost.store.projection_feed import claim
from seapost.store.projections import is_registered
from seapost.testing.reset import delete_all_rows
from seapost.testing.rolled_back import Lent


def register_all(dsn: str, projections: Mapping[Projection, bool], *, is_reset: bool) -> None:
    """Register all versions, and activate those that map to True. A kept database with others is reset first."""
    ordered = sorted(projections, key=lambda one: not projections[one])
    with psycopg.connect(dsn, autocommit=True) as connection:
        are_active = [_register(connection, one, is_served=projections[one], is_reset=is_reset) for one in ordered]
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
                return candidate.register(connection, actor="test") == "active" or not is_served
        except (psycopg.Error, SeapostError) as error:
            if isinstance(error, ProjectionChanged) and not is_reset:
                return False
            failures.append(error)
    warnings.warn(f"Seapost could not register the projection {projection.target.name}: {failures[0]}", stacklevel=1)
    return True


def follow(connection: psycopg.Connection[Any], projection: Projection) -> None:
    """Give a version the events that were routed to another, as a worker does. Print its first failure and go on."""
    if not is_registered(connection, target=projection.target):
        return
    pool: Any = Lent(connection)
    token = claim(connection, target=projection.target, actor="test")
    try:
        Feed(projection, pool, token).catch_up()
    except Poisoned as error:
        traceback.print_exception(error.__cause__)
        Feed(projection, pool, token, on_poison=OnPoison.SKIP).catch_up()
