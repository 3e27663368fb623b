"""Implements `orbit migrate` up, status, verify and resolve (MIG-08, MIG-19 to MIG-21, OPS-02).

Seapost's installer does the work. This module adds the check for active writers, the specified exit codes and the
status report. It never repairs a migration history.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from enum import StrEnum
from functools import lru_cache
from typing import TYPE_CHECKING, Any, Final

import psycopg

from orbit.store.schema import orbit_tree
from seapost.database import MigrationReport, migrate
from seapost.errors import (
    InvalidSetting,
    MigrationBlocked,
    MigrationChanged,
    MigrationDirty,
    SchemaMissing,
    SchemaNewer,
    UnsupportedDatabase,
)
from seapost.internal import (
    SINGLE_ROLE_CHECKSUM,
    MigrationKey,
    Resolution,
    SchemaBundle,
    SessionOptions,
    SqlTree,
    changes,
    check_schema_async,
    connect,
    part_dsn,
    read_as_owner,
    read_tree,
    refuse_gap,
    schema_missing,
    without_roles,
)
from seapost.internal import resolve as resolve_marker

if TYPE_CHECKING:
    from seapost.internal import SchemaState

__all__ = ["MigrationStatus", "Resolution", "resolve", "schema_faults", "status", "up", "verify"]

EXIT_ACTIVE_WRITERS: Final = 3
EXIT_DIRTY: Final = 4
EXIT_HISTORY: Final = 5

_WRITERS: Final = """
select a.pid, a.application_name
from pg_catalog.pg_stat_activity as a
where a.datname = current_database() and a.pid <> pg_backend_pid() and starts_with(a.application_name, 'orbit-server')
order by a.pid
limit 10"""


class MigrationRefused(Exception):
    """`orbit migrate` refused to continue, or a step failed.

    Attributes:
        exit_code: the exit code of the command.
    """

    exit_code: int = 1


class WritersActive(MigrationRefused):
    """Orbit servers are connected and must be stopped first (MIG-05, MIG-08)."""

    exit_code = EXIT_ACTIVE_WRITERS


class HistoryDirty(MigrationRefused):
    """A migration was interrupted, and an operator must resolve its state (MIG-20)."""

    exit_code = EXIT_DIRTY


class HistoryDiffers(MigrationRefused):
    """A file was changed, a version is missing, or the database no longer serves this release (MIG-21)."""

    exit_code = EXIT_HISTORY


class StepFailed(MigrationRefused):
    """A migration failed in the database and is marked dirty."""


class MigrationState(StrEnum):
    """One migration in one database, compared with the files."""

    APPLIED = "applied"
    DIRTY = "dirty"
    PENDING = "pending"
    CHANGED = "changed"
    UNKNOWN = "unknown"


@dataclass(frozen=True, slots=True)
class MigrationStatus:
    """One line of `orbit migrate status`; the checksum is the applied one, else that of the file."""

    version: int
    name: str
    state: MigrationState
    checksum: str


def up(
    dsn: str,
    *,
    allow_active_writers: bool = False,
    tree: SqlTree | None = None,
    roles: str | None = None,
    post: bool = False,
) -> MigrationReport:
    """Migrate the database to this release, one step at a time. Safe to repeat.

    Args:
        dsn: a direct connection as a member of the owner role, or as a superuser.
        allow_active_writers: continue even if `orbit serve` is connected, and keep the obsolete objects.
        tree: SQL files to use instead of the packaged ones, for tests.
        roles: install with, or convert to, `separate` roles or a `single` one.
        post: drop the obsolete objects even if that ends the rollback to an earlier release.

    Raises:
        WritersActive, HistoryDirty, HistoryDiffers: refused; nothing was changed.
        StepFailed: a migration was rolled back and marked dirty; earlier ones remain applied.
        SeapostError: the installer refused for another reason (locks, privileges, server version).
    """
    tree = tree or orbit_tree()
    if not allow_active_writers:
        _refuse_writers(dsn)
    try:
        report = migrate(dsn, tree=tree, roles=roles, post=post)
        if allow_active_writers or report.plan.allows_rollback or not report.plan.post_pending:
            return report
        last = migrate(dsn, tree=tree, post=True).plan  # no earlier release runs, or could start
        return replace(report, plan=replace(report.plan, after=last.after, dropped=last.dropped, post_pending=()))
    except MigrationDirty as error:
        (dirty, *_) = [one for one in status(dsn, tree=tree) if one.state is MigrationState.DIRTY]
        raise HistoryDirty(_how_to_resolve(dirty)) from error
    except UnsupportedDatabase as error:
        advice = '`seapost migrate --roles separate --dry-run` prints under "roles"'  # lists the kernel's roles
        raise UnsupportedDatabase(str(error).replace(advice, "`orbit migrate roles` prints")) from error
    except (MigrationChanged, SchemaNewer) as error:
        raise HistoryDiffers(str(error)) from error
    except (psycopg.Error, MigrationBlocked) as error:
        dirty = next((one for one in _status_if_reachable(dsn, tree) if one.state is MigrationState.DIRTY), None)
        if dirty is None:
            raise
        text = str(error).strip().partition("\n")[0].removesuffix(".")
        raise StepFailed(f"Migration {_label(dirty)} failed: {text}. {_how_to_resolve(dirty)}") from error


def status(dsn: str, *, tree: SqlTree | None = None) -> list[MigrationStatus]:
    """List the migrations in the files or the database, by version. Changes nothing."""
    bundle = read_tree(tree or orbit_tree())
    state = _read(dsn, bundle)
    shipped = {one.key: one for one in bundle.migrations}
    found: list[MigrationStatus] = []
    for key in sorted(shipped.keys() | state.migrations.keys()):
        ours, applied = shipped.get(key), state.migrations.get(key)
        if applied is None:
            if ours is not None:
                found.append(MigrationStatus(key.number, ours.name, MigrationState.PENDING, ours.checksum))
            continue
        if applied.dirty:
            kind = MigrationState.DIRTY
        elif ours is None:
            kind = MigrationState.UNKNOWN
        else:
            same = (ours.name, ours.checksum) == (applied.name, applied.checksum)
            kind = MigrationState.APPLIED if same else MigrationState.CHANGED
        found.append(MigrationStatus(key.number, applied.name, kind, applied.checksum))
    return found


def verify(dsn: str, *, tree: SqlTree | None = None) -> list[str]:
    """What differs between the files and the database, one sentence each; empty when nothing does (OPS-02)."""
    bundle = read_tree(tree or orbit_tree())
    state = _read(dsn, bundle)
    is_served = state.serves_as_newer(bundle)
    faults = [
        f"migration {_label(one)} is {one.state}"
        for one in status(dsn, tree=bundle.tree)
        if one.state is not MigrationState.APPLIED and not (is_served and one.version > bundle.number)
    ]
    try:
        refuse_gap(bundle, state)
    except MigrationChanged as error:
        faults.append(str(error))
    if state.roles == SINGLE_ROLE_CHECKSUM:
        bundle = without_roles(bundle)
    stale = changes(bundle.objects, recorded=state.recorded, existing=state.existing, schema=bundle.tree.schema)
    if state.migrations and not is_served:
        faults.extend(f"the {one.label} is missing or does not match this release" for one in stale)
    return faults


def resolve(dsn: str, *, version: int, state: Resolution | str, reason: str, tree: SqlTree | None = None) -> None:
    """Resolve a dirty migration and record the reason (MIG-20).

    Raises:
        InvalidSetting: that version is not dirty, or the state or reason is invalid.
    """
    try:
        decided = Resolution(state)
    except ValueError:
        raise InvalidSetting(f"state must be one of {', '.join(Resolution)}.") from None
    resolve_marker(dsn, tree or orbit_tree(), MigrationKey(version, 0), state=decided, reason=reason)


async def schema_faults(connection: psycopg.AsyncConnection[Any]) -> tuple[str, ...]:
    """Return the reasons why this schema cannot be served; empty if it matches this release and is not dirty.

    Reads only views, so that the server's role can run it for every readiness check (OPS-05).
    """
    try:
        await check_schema_async(connection, tree=_packaged_bundle())
    except (SchemaMissing, SchemaNewer, MigrationChanged) as error:
        return (for_orbit(str(error)),)
    return ()


def for_orbit(message: str) -> str:
    """A message of the installer, with Orbit's remedy for a missing schema."""
    return message.replace(
        schema_missing(), "The database has no Orbit schema, or an older one; run `orbit migrate up`."
    )


@lru_cache(maxsize=1)
def _packaged_bundle() -> SchemaBundle:
    return read_tree(orbit_tree())


def _refuse_writers(dsn: str) -> None:
    with connect(part_dsn(dsn, "migrate", program="orbit"), autocommit=True) as connection:
        writers = connection.execute(_WRITERS).fetchall()
    if writers:
        shown = ", ".join(f"process {pid} ({name})" for pid, name in writers)
        raise WritersActive(
            f"Orbit servers are connected: {shown}. Stop them first; old and new versions must not write concurrently."
        )


def _read(dsn: str, bundle: SchemaBundle) -> SchemaState:
    options = SessionOptions(read_only=True)
    with connect(part_dsn(dsn, "migrate", program="orbit"), options, autocommit=True) as connection:
        return read_as_owner(connection, bundle.tree, ())


def _status_if_reachable(dsn: str, tree: SqlTree) -> list[MigrationStatus]:
    try:
        return status(dsn, tree=tree)
    except psycopg.Error:
        return []


def _label(one: MigrationStatus) -> str:
    return f"{one.version:04d}_{one.name}"


def _how_to_resolve(dirty: MigrationStatus) -> str:
    return (
        f"Migration {_label(dirty)} is marked dirty. Check whether it took effect, then run `orbit migrate resolve "
        f"--version {dirty.version} --state applied` or `--state reverted`, with `--reason`."
    )
