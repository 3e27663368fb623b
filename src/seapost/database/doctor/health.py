"""Checks other than schema drift: migration history, server settings, login roles and default partitions."""

from collections.abc import Iterator, Mapping
from typing import Final

import psycopg
from psycopg import AsyncConnection

from seapost.database.doctor import access
from seapost.database.doctor.finding import Finding, FindingKind, drift
from seapost.database.doctor.snapshot import Partition, parameters_of
from seapost.database.installer.check import read_history_async
from seapost.database.installer.migrations import MigrationPhase
from seapost.database.installer.plan import refuse_changed, refuse_newer, without_rows
from seapost.database.installer.server import SERVER_VERSION_MIN
from seapost.database.installer.tree import SchemaBundle

NEWER: Final = "newer schema"
LOCK_TABLE_SHARE_MAX: Final = 0.5
"""The share of the lock table that settling may use; the rest is reserved for other sessions."""

# setting → (unsafe values, severity, explanation)
_WRONG: Final[Mapping[str, tuple[frozenset[str], FindingKind, str]]] = {
    "fsync": (
        frozenset({"off"}),
        FindingKind.WARNING,
        "an operating system crash may lose or corrupt committed events",
    ),
    "full_page_writes": (frozenset({"off"}), FindingKind.WARNING, "an operating system crash may corrupt pages"),
    "synchronous_commit": (
        frozenset({"off"}),
        FindingKind.WARNING,
        "a crash may lose appends and receipts committed on the application's own connections",
    ),
    "autovacuum": (frozenset({"off"}), FindingKind.WARNING, "the queue tables bloat without limit"),
    "track_counts": (frozenset({"off"}), FindingKind.WARNING, "autovacuum lacks the statistics that trigger it"),
    "session_replication_role": (
        frozenset({"replica", "local"}),
        FindingKind.DEFECT,
        "the triggers that protect append-only tables do not fire",
    ),
    "default_transaction_isolation": (
        frozenset({"repeatable read", "serializable"}),
        FindingKind.WARNING,
        "Seapost's connections use read committed instead, for handlers too",
    ),
    "default_transaction_read_only": (
        frozenset({"on"}),
        FindingKind.WARNING,
        "writes are frozen; nothing is appended, delivered or applied",
    ),
}


async def history_findings(connection: AsyncConnection, bundle: SchemaBundle, post_command: str) -> list[Finding]:
    """Report migrations that are missing, incomplete or deferred.

    Raises:
        SchemaNewer, MigrationChanged: the migration history does not match this release.
    """
    try:
        async with connection.transaction():
            state = await read_history_async(connection, bundle.tree)
    except psycopg.errors.UndefinedTable, psycopg.errors.UndefinedColumn:
        return []  # the view is missing or altered, which is reported as drift
    except psycopg.errors.InsufficientPrivilege:
        return [Finding(FindingKind.UNSEEN, "migrations", "this role cannot read the migration history")]
    refuse_newer(bundle, state)
    refuse_changed(bundle, state)
    if state.is_fresh and bundle.migrations:
        return [Finding(FindingKind.DEFECT, "migrations", without_rows(bundle))]
    if state.served and state.serves_as_newer(bundle):
        text = (
            f"the schema {bundle.tree.schema} is of the newer release {state.release}. It serves releases from "
            f"{state.served.oldest}, including this one, until the newer one runs `{post_command}`. Only that "
            "release's doctor can check it for drift"
        )
        return [Finding(FindingKind.WARNING, NEWER, text)]
    found: list[Finding] = []
    advice = f"; run `{post_command.removesuffix(' --post')}`" if bundle.tree.schema == "seapost" else ""
    for one in bundle.migrations:
        applied = state.migrations.get(one.key)
        if applied is not None and applied.dirty:
            found.append(drift(f"migration {one.label}", "state", "finished", "half done"))
        elif applied is None and one.phase is MigrationPhase.PRE:
            found.append(drift(f"migration {one.label}", "state", "finished", f"not applied{advice}"))
        elif applied is None:
            text = f"migration {one.label} is pending; stop older processes, then run `{post_command}`"
            found.append(Finding(FindingKind.WARNING, f"migration {one.label}", text))
    return found


async def server_findings(
    connection: AsyncConnection, *, batch: int, dispatchers: int, behind_pooler: bool
) -> list[Finding]:
    """Report server settings that break a guarantee or reduce performance.

    Args:
        batch: deliveries settled by one statement.
        dispatchers: dispatcher processes that work on this database.
    """
    found: list[Finding] = []
    version = connection.info.server_version
    if version < SERVER_VERSION_MIN:
        text = f"PostgreSQL {version // 10_000} is older than 15, the oldest that Seapost supports"
        found.append(Finding(FindingKind.DEFECT, "server", text))
    settings = {str(name): str(value) for name, value in await (await connection.execute(access.SERVER)).fetchall()}
    for name, (wrong, kind, meaning) in _WRONG.items():
        if (value := settings.get(name)) in wrong:
            found.append(Finding(kind, f"setting {name}", f"{name} is {value}: {meaning}"))
    if behind_pooler and settings.get("jit") == "on":
        text = "jit is on and cannot be disabled per session behind a pooler: set jit = off for the login role"
        found.append(Finding(FindingKind.WARNING, "setting jit", text))
    found.extend(_lock_table(settings, batch * dispatchers))
    return found


def _lock_table(settings: Mapping[str, str], needed: int) -> Iterator[Finding]:
    """Settling takes one lock per event with several mandatory members; a full lock table affects every session."""
    sessions = int(settings["max_connections"]) + int(settings["max_prepared_transactions"])
    slots = int(settings["max_locks_per_transaction"]) * sessions
    if needed > slots * LOCK_TABLE_SHARE_MAX:
        text = (
            f"the lock table has {slots} slots and acknowledging batches may need {needed}: "
            "raise max_locks_per_transaction or lower batch_size"
        )
        yield Finding(FindingKind.WARNING, "setting max_locks_per_transaction", text)


async def login_findings(connection: AsyncConnection, bundle: SchemaBundle) -> list[Finding]:
    """Report login roles that own objects in the schema or have more privileges than they need."""
    parameters = parameters_of(bundle)
    found: list[Finding] = []
    for name, count in await (await connection.execute(access.LOGIN_OWNERS, parameters)).fetchall():
        text = f"role {name} can log in and owns {count} objects in the schema"
        found.append(Finding(FindingKind.DEFECT, f"role {name}", text))
    for name, is_superuser, roles in await (await connection.execute(access.MEMBERS, parameters)).fetchall():
        if is_superuser:
            text = f"role {name}, a member of {', '.join(roles)}, is a superuser: it can bypass grants and triggers"
            found.append(Finding(FindingKind.WARNING, f"role {name}", text))
        elif bundle.tree.owner in roles and len(roles) > 1:
            other_roles = ", ".join(one for one in roles if one != bundle.tree.owner)
            text = f"role {name} is a member of {other_roles} and can SET ROLE to {bundle.tree.owner}"
            found.append(Finding(FindingKind.WARNING, f"role {name}", text))
    return found


def default_partition_findings(partitions: Mapping[str, tuple[Partition, ...]]) -> Iterator[Finding]:
    """Yield non-empty default partitions, whose rows block the creation of the partition that they belong in."""
    for table, found in sorted(partitions.items()):
        for one in found:
            if one.is_default and one.size_bytes:
                text = f"the default partition of {table} holds {one.size_bytes} bytes: no other partition matched"
                yield Finding(FindingKind.WARNING, f"partition {one.name}", text)
