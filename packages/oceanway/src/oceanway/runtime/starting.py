"""The startup check of every process: wait for its database and its schemas, and verify the active release."""

import asyncio
import random
import time
from collections.abc import Sequence
from threading import Event
from typing import Any, Final

import psycopg

from oceanway.installation.layout import Process
from oceanway.installation.release import check_release
from oceanway.runtime.composition import release, trees_used_by
from seapost import Application
from seapost import Event as OutboxEvent
from seapost.errors import SchemaMissing
from seapost.internal import SqlTree, check_schema, connect, part_dsn, schema_missing, write_stderr

DELAY_SECONDS_MIN: Final = 0.05
DELAY_SECONDS_MAX: Final = 2.0


def wait_for_release(
    dsn: str,
    trees: Sequence[SqlTree],
    application: Application,
    written: Sequence[type[OutboxEvent]],
    *,
    wait_seconds: float,
    stop: Event,
) -> bool:
    """Wait until the database has these schemas, and check that it routes these events. Return False if stopped first.

    Raises:
        ReleaseIncomplete: the delivery set lacks one of them (SET-37).
        psycopg.OperationalError, SchemaMissing: the last error, after `wait_seconds`.
        SchemaNewer, MigrationChanged: a schema does not match this release.
    """
    deadline = time.monotonic() + wait_seconds
    delay, reported = DELAY_SECONDS_MIN, set[type]()
    while not stop.is_set():
        try:
            with connect(part_dsn(dsn, "start", program="oceanway"), autocommit=True) as connection:
                _check_schemas(connection, trees)
                check_release(connection, application, written)
                return True
        except (psycopg.OperationalError, SchemaMissing) as error:
            if time.monotonic() >= deadline:
                raise
            if type(error) not in reported:
                reported.add(type(error))
                write_stderr(f"oceanway: waiting for the database: {' '.join(str(error).split())}")
            stop.wait(random.uniform(delay / 2, delay))
            delay = min(DELAY_SECONDS_MAX, delay * 2)
    return False


async def wait_for_release_async(
    dsn: str, process: Process, written: Sequence[type[OutboxEvent]], *, wait_seconds: float
) -> None:
    """`wait_for_release` for a server or a dispatcher. A cancellation ends the wait."""
    stop, trees = Event(), trees_used_by(process)
    try:
        await asyncio.to_thread(wait_for_release, dsn, trees, release(), written, wait_seconds=wait_seconds, stop=stop)
    finally:
        stop.set()


def _check_schemas(connection: psycopg.Connection[Any], trees: Sequence[SqlTree]) -> None:
    for tree in trees:
        try:
            check_schema(connection, tree=tree)
        except SchemaMissing as error:
            advice = f"The schema {tree.schema} is missing or of an older release; run `oceanway init`."
            raise SchemaMissing(error.message.replace(schema_missing(), advice), detail=error.detail) from None
