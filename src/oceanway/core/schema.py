"""The SQL of core as a tree for the installer: schema `core`, in the database of core (GEN-07)."""

from __future__ import annotations

from importlib.resources import files
from typing import TYPE_CHECKING, Final

from seapost.database import SqlTree

if TYPE_CHECKING:
    from importlib.resources.abc import Traversable

SCHEMA: Final = "core"
OWNER: Final = "oceanway_core_owner"
_SHARED: Final = (
    "functions/event/bind.sql",
    "functions/guard/not_purged.sql",
    "functions/guard/reject_change.sql",
    "functions/retention/export_v1.sql",
    "functions/retention/lines.sql",
    "functions/retention/purge_v1.sql",
    "privileges/retention.sql",
    "roles/roles.sql",
    "views/schema_versions.sql",
)


def core_tree(root: Traversable | None = None) -> SqlTree:
    """Return the packaged SQL of core, or the tree at `root`, which tests use for altered histories."""
    packaged = files("oceanway").joinpath("core/sql") if root is None else root
    return SqlTree(packaged, SCHEMA, OWNER, stepwise=True, shared_root=files("oceanway") / "sql", shared_files=_SHARED)
