"""Runs the `[maintenance]` policy, once or in the background of a worker."""

import asyncio
import threading
from collections.abc import AsyncGenerator, Callable, Generator
from contextlib import ExitStack, asynccontextmanager, contextmanager, suppress
from dataclasses import asdict
from typing import Any, Final

from psycopg import Connection, OperationalError, sql
from psycopg.errors import InsufficientPrivilege

from seapost.database.pool import RoleTimeouts, check_dsn, part_dsn
from seapost.database.sessions import SessionOptions, connect
from seapost.database.urls import Dsn
from seapost.model.errors import InvalidSetting, RetentionBlocked, SeapostError
from seapost.runtime.databases import direct_dsn_of
from seapost.runtime.lifecycle.identity import actor_name
from seapost.runtime.settings import DatabaseSettings, MaintenanceSettings, Settings, resolve_settings
from seapost.store import deletion
from seapost.telemetry.log_events import LogEvent
from seapost.telemetry.logging import get_logger
from seapost.upkeep.archive.storage import open_storage
from seapost.upkeep.maintenance import Maintenance, MaintenanceReport, Policy
from seapost.upkeep.preflight import policy_problems

__all__ = ["MaintenanceReport", "maintain", "maintaining", "maintenance_problems", "session_dsn"]

_TIMEOUTS: Final = RoleTimeouts(600.0, 1.0, 60.0)  # sealing an archive reads all of its rows
_DELETE_SECONDS_MAX: Final = 43_200
_PASS_SECONDS: Final = 600  # a refusal shows until the next pass is this late
_log = get_logger("seapost.maintenance")


class _Stopped(Exception):
    """The worker is shutting down."""


def maintain(
    dsn: Dsn | None = None, *, settings: Settings | None = None, actor: str | None = None
) -> dict[str, MaintenanceReport]:
    """Run one pass of the `[maintenance]` policy: delete old events, or archive, drill and purge them.

    Blocks until the pass has ended. Safe to interrupt and to run from several hosts.

    Returns:
        A report for `"database"`, and for `"consumer"` if that is another database. Check their `is_done`.

    Raises:
        InvalidSetting: the policy is incomplete, or a database is behind a pooler and has no `direct_dsn`.
        RetentionBlocked: `delete_after_days` is set, but a projection needs the history or a policy keeps events.
    """
    work = _Pass(resolve_settings(dsn, settings), actor_name(actor))
    work.check()
    return work.run(lambda _: None)


@asynccontextmanager
async def maintaining(settings: Settings) -> AsyncGenerator[None]:
    """Run a pass in a thread now and at each interval. Leaving the block stops it after its current batch.

    With `delete_after_days`, entering fails if the login lacks `seapost_keeper`. While a database needs its history,
    each pass logs that and deletes nothing.
    """
    work, stop = _Pass(settings, "maintenance"), threading.Event()
    await asyncio.to_thread(work.refusal)

    def checkpoint(_: object) -> None:
        if stop.is_set():
            raise _Stopped

    def repeat() -> None:
        while not stop.is_set():
            try:
                for section, report in work.run(checkpoint, work.refusal()).items():
                    if report.problems:
                        _log.error(LogEvent.MAINTENANCE_FAILED, section=section, reason="; ".join(report.problems))
                    else:
                        log = _log.warning if report.left_out else _log.info
                        log(LogEvent.MAINTENANCE_FINISHED, section=section, **asdict(report))
            except _Stopped:
                return
            except Exception as error:  # noqa: BLE001 - delivery goes on, and the next pass tries again
                _log.error(LogEvent.MAINTENANCE_FAILED, exc_info=error)
            stop.wait(settings.maintenance.every_seconds)

    thread = threading.Thread(target=repeat, name="seapost-maintenance", daemon=True)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        await asyncio.to_thread(thread.join, settings.dispatcher.give_back_seconds)


def maintenance_problems(settings: Settings) -> list[str]:
    """Why the archive location or the drill server would fail; empty without `archive_to`."""
    given = settings.maintenance
    if given.archive_to is None:
        return []
    drill_dsn = None if given.drill_dsn is None else given.drill_dsn.get_secret_value()
    try:
        return policy_problems(open_storage(given.archive_to), drill_dsn)
    except (SeapostError, OSError) as error:
        return [f"maintenance.archive_to: {error}"]


def session_dsn(database: DatabaseSettings, section: str) -> str:
    """The connection string for work under a session lock, which a transaction pooler would pass to other clients."""
    if database.behind_pooler and database.direct_dsn is None:
        raise InvalidSetting(f"{section}.direct_dsn: must be set behind a pooler; retention holds a session lock.")
    return direct_dsn_of(database, section)


def _validate(given: MaintenanceSettings) -> None:
    days = "keep_days"
    if given.delete_after_days is not None:
        days = "delete_after_days"
        for name in ("archive_to", "keep_days", "partition_days"):
            if getattr(given, name) is not None:
                raise InvalidSetting(f"maintenance.{name}: is for archives, so it cannot go with delete_after_days.")
        if given.every_seconds > _DELETE_SECONDS_MAX:
            raise InvalidSetting(f"maintenance.every_seconds: must be at most {_DELETE_SECONDS_MAX} when deleting.")
    elif given.archive_to is None:
        raise InvalidSetting(
            "maintenance.archive_to: must be set to a directory or an s3:// URL. To delete events without archiving "
            "them, set maintenance.delete_after_days instead of keep_days."
        )
    if given.horizon_days is not None and given.horizon_days <= (getattr(given, days) or 0):
        raise InvalidSetting(f"maintenance.horizon_days: must exceed maintenance.{days}.")


class _Pass:
    """A validated policy and its databases."""

    def __init__(self, settings: Settings, actor: str) -> None:
        given = settings.maintenance
        _validate(given)
        drill_dsn = None if given.drill_dsn is None else check_dsn(given.drill_dsn.get_secret_value())
        root = None if given.archive_to is None else open_storage(given.archive_to)
        self._policy = Policy(
            root, given.delete_after_days or given.keep_days, given.partition_days, given.horizon_days, drill_dsn
        )
        self._actor, self._role = actor, given.role
        self._notice_seconds = given.every_seconds + _PASS_SECONDS
        self._producers = [check_dsn(one.get_secret_value()) for one in given.producer_dsns]
        self._databases: dict[str, str] = {}
        if settings.is_one_database or settings.database.dsn or settings.database.embedded:
            self._databases["database"] = session_dsn(settings.database, "database")
        if not settings.is_one_database:
            self._databases["consumer"] = session_dsn(settings.consumer, "consumer")

    def check(self) -> None:
        """Store a policy that deletes in every database, or in none if one of them refuses it."""
        if self._policy.root is None and self._policy.keep_days is not None:
            for is_trial in (True, False):
                for dsn in self._databases.values():
                    with self._connected(dsn) as connection, connection.transaction(force_rollback=is_trial):
                        deletion.choose(connection, self._policy.keep_days, actor=self._actor)

    def refusal(self) -> str | None:
        """Like `check`, for a process that must go on delivering."""
        try:
            with suppress(OperationalError):  # a database that this process does not deliver from may be down
                self.check()
        except RetentionBlocked as error:
            return str(error)
        return None

    def run(self, checkpoint: Callable[[object], None], refusal: str | None = None) -> dict[str, MaintenanceReport]:
        reports: dict[str, MaintenanceReport] = {}
        problems = [] if self._policy.root is None else policy_problems(self._policy.root, self._policy.drill_dsn)
        for section, dsn in self._databases.items():
            with self._connected(dsn) as connection:
                deletion.note_refusal(connection, refusal, self._notice_seconds)
                work = Maintenance(connection, self._policy, actor=self._actor, checkpoint=checkpoint)
                reports[section] = work.run(self._outboxes, is_refused=refusal is not None)
                reports[section].problems += [refusal] if refusal else problems
        return reports

    @contextmanager
    def _outboxes(self) -> Generator[list[Connection[Any]]]:
        with ExitStack() as stack:
            yield [stack.enter_context(self._connected(dsn)) for dsn in (*self._databases.values(), *self._producers)]

    @contextmanager
    def _connected(self, dsn: str) -> Generator[Connection[Any]]:
        with connect(part_dsn(dsn, "retention"), SessionOptions(_TIMEOUTS, self._role), autocommit=True) as connection:
            try:
                yield connection
            except InsufficientPrivilege as error:
                login = sql.Identifier(self._role or connection.info.user).as_string()
                raise InsufficientPrivilege(
                    f"Maintenance was refused: {error.diag.message_primary or error}. As an administrator, run: "
                    f"grant seapost_keeper to {login}; a login that does not inherit it needs maintenance.role."
                ) from error
            if not connection.is_pooled:  # there the locks would be another client's
                connection.execute("select pg_advisory_unlock_all()")  # closing releases them only a moment later
