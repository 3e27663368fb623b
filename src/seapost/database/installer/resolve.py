"""Records an operator's resolution of an interrupted migration of a stepwise tree."""

from enum import StrEnum
from typing import Final

from seapost.database.installer import state as remembered
from seapost.database.installer.install import WAIT_SECONDS, connect_directly
from seapost.database.installer.lock import installer_lock
from seapost.database.installer.migrations import MigrationKey
from seapost.database.installer.server import check_server, take_ownership
from seapost.database.installer.tree import SqlTree
from seapost.model.errors import InvalidSetting

REASON_LENGTH_MAX: Final = 1000


class Resolution(StrEnum):
    """The state of the database, as verified by the operator."""

    APPLIED = "applied"
    REVERTED = "reverted"


def resolve(
    dsn: str,
    tree: SqlTree,
    key: MigrationKey,
    *,
    state: Resolution,
    reason: str,
    wait_seconds: float = WAIT_SECONDS,
) -> None:
    """Clear the dirty marker of one migration, and record the actor, time and reason.

    `applied`: all of its changes are present, so it counts as finished. `reverted`: none remain, so the next run
    starts it again. The installer repairs nothing by itself.

    Raises:
        InvalidSetting: the migration is not dirty, the reason is missing or longer than 1000 characters, or the
            tree is not stepwise.
        MigrationBlocked: another installer did not finish in time.
    """
    if not tree.stepwise:
        raise InvalidSetting("Only migrations of a tree with stepwise=True can be resolved.")
    if not 1 <= len(reason.strip()) <= REASON_LENGTH_MAX:
        raise InvalidSetting(f"The reason must have 1 to {REASON_LENGTH_MAX} characters.")
    with connect_directly(dsn) as connection:
        check_server(connection)
        with installer_lock(connection, tree.schema, wait_seconds=wait_seconds):
            found = remembered.read_as_owner(connection, tree, ()).migrations.get(key)
            if found is None or not found.dirty:
                raise InvalidSetting(f"Migration {key.number:04d} did not stop half-way in this database.")
            with connection.transaction():
                take_ownership(connection, tree, remembered.installed_owner(connection, tree))
                remembered.record_resolution(connection, tree, key, state=str(state), reason=reason.strip())
