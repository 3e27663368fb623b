"""Applies the `[retention]` policy.

Seapost's maintenance archives and purges the events of each database, and expires receipts. A settled run's facts
follow once all of its events have been purged, which implies that they were old enough, delivered and under no
legal hold.
"""

import asyncio
import gzip
import os
import zlib
from collections.abc import AsyncGenerator, Collection, Mapping
from contextlib import AsyncExitStack, ExitStack, asynccontextmanager
from hashlib import sha256
from pathlib import Path
from threading import Event, Thread
from typing import Any, Final
from uuid import UUID

from psycopg import Connection

from oceanway.installation.layout import DATABASE_OF, DESTINATIONS, DISPATCHED, Database
from oceanway.installation.settings import Settings
from oceanway.pipeline.works.loop import Pace, WorkLoop
from oceanway.upkeep import store_retention as store
from seapost import internal, runtime
from seapost.errors import ArchiveUnreadable, InvalidSetting
from seapost.internal import get_logger, open_storage

BATCH: Final = 50
_CHECKED: Final = (Database.CORE, Database.EXECUTION, Database.GATEWAY, Database.METERING, Database.BILLING)
"""In the direction of the events, so that a change in flight cannot pass between two checks."""
_PURGED: Final = (Database.GATEWAY, Database.METERING, Database.CORE, Database.EXECUTION, Database.BILLING)
"""The gateway is first, which ends corrections. Execution and billing are last, because they list what remains."""
_BY_ATTEMPT: Final = (Database.GATEWAY, Database.METERING)
_START: Final = UUID(int=0)

_log = get_logger(__name__)

_Sessions = Mapping[Database, Connection[Any]]


@asynccontextmanager
async def running(settings: Settings) -> AsyncGenerator[None]:
    """Apply the policy in background threads, now and at each interval. Does nothing without a policy."""
    async with AsyncExitStack() as stack:
        if settings.retention.keep_days is not None:
            pause, stop = settings.retention.every_seconds, Event()
            pace = Pace(BATCH, 0, pause, pause, failure_seconds_min=min(60, pause), failure_seconds_max=pause)
            loop = WorkLoop("retention", RunPurge(settings).step, pace)
            for database in Database:
                await stack.enter_async_context(internal.maintaining(maintenance_settings(settings, database)))
            thread = Thread(target=loop.run, args=(stop,), name="oceanway-retention", daemon=True)
            thread.start()
            stack.push_async_callback(asyncio.to_thread, thread.join, settings.serve.drain_seconds)
            stack.callback(stop.set)
        yield


def maintenance_settings(settings: Settings, database: Database) -> runtime.Settings:
    """Seapost's maintenance policy for one database. Receipts are kept twice as long as events."""
    policy = settings.retention
    producers = [
        settings.dsn(producer)
        for producer, destinations in DISPATCHED.items()
        if producer is not database and database in {DATABASE_OF[DESTINATIONS[one]] for one in destinations}
    ]
    maintenance = {
        "archive_to": _storage(settings, "events", database).location,
        "keep_days": policy.keep_days,
        "partition_days": policy.partition_days,
        "horizon_days": policy.keep_days and 2 * policy.keep_days,
        "producer_dsns": producers,
        "drill_dsn": policy.drill_dsn and policy.drill_dsn.get_secret_value(),
        "role": store.ROLE,
        "every_seconds": policy.every_seconds,
    }
    given = {"database": {"dsn": settings.dsn(database)}, "maintenance": maintenance}
    # Neither a seapost.toml in the working directory nor a variable may redirect a purge.
    return runtime.load_settings(given, file=Path(os.devnull), environment={})


class RunPurge:
    """Archives and purges old calls and the facts of settled runs. An interrupted purge resumes in the next pass."""

    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        self._storages = {database: _storage(settings, "runs", database) for database in Database}
        self._after = _START

    def step(self, limit: int) -> int:
        """Examine the next `limit` old runs and purge those that are not in use. Return 0 at the end of a pass.

        Old spending windows come first, one per step, because a window's run stays until its calls are purged. Old IDs
        come last.
        """
        with ExitStack() as stack:
            sessions = {one: stack.enter_context(store.session(self._settings, one)) for one in Database}
            billing = sessions[Database.BILLING]
            window = store.export_window(billing, self._settings.retention.keep_days)
            due = [] if window else store.due(billing, self._after, limit)
            id_days = self._settings.retention.id_days
            has_work = window or due or id_days
            if held := [one.value for one in Database if has_work and store.has_legal_hold(sessions[one])]:
                _log.warning("runs_not_purged", reason="legal_hold", databases=held)
                due = []
            elif window:
                store.purge_window(billing, window[0], self._archive(Database.BILLING, window[1]))
                return 1
            elif id_days and not due:
                store.expire_ids(billing, id_days)
            # Advanced first, so that a batch that keeps failing does not block later ones.
            self._after = due[-1][1] if due else _START
            if due:
                self._purge(sessions, {run for run, _ in due})
            return len(due)

    def _purge(self, sessions: _Sessions, due: set[str]) -> None:
        run_of = store.attempts(sessions[Database.EXECUTION], sorted(due))

        def keys(database: Database, runs: Collection[str]) -> dict[str, str]:
            if database in _BY_ATTEMPT:
                return {attempt: run for attempt, run in run_of.items() if run in runs}
            return {run: run for run in runs}

        runs = set(due)
        for database in _CHECKED:
            own = keys(database, runs)
            runs -= {own[key] for key in store.in_use(sessions[database], database, list(own))}
        runs -= store.seal(sessions[Database.BILLING], list(runs))
        for database in _PURGED:
            own = list(keys(database, runs))
            if lines := store.export(sessions[database], database, own):
                store.purge(sessions[database], database, own, self._archive(database, lines))
        _log.info("runs_purged", count=len(runs), kept=len(due - runs))

    def _archive(self, database: Database, lines: bytes) -> bytes:
        """Write a file named after its content, read it back, and return the digest of what was read."""
        storage, name = self._storages[database], f"{sha256(lines).hexdigest()}.jsonl.gz"
        if storage.size(name) is None:
            storage.write(name, gzip.compress(lines, compresslevel=6, mtime=0))
        try:
            stored = gzip.decompress(storage.read(name))
        except gzip.BadGzipFile, EOFError, zlib.error:
            stored = b""
        if stored != lines:
            raise ArchiveUnreadable(f"{name} in {storage.location} is damaged. Its rows were not purged; remove it.")
        return sha256(stored).digest()


def _storage(settings: Settings, kind: str, database: Database):  # noqa: ANN202 - Seapost does not export the protocol
    if settings.retention.archive_to is None:
        raise InvalidSetting("retention.archive_to: must be set to a directory or an s3:// URL.")
    return open_storage(settings.retention.archive_to).inside(kind).inside(database.value)
