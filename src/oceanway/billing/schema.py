"""The SQL of billing as a tree for the installer: schema `billing`, in a database of its own (GEN-07)."""

from __future__ import annotations

from importlib.resources import files
from typing import TYPE_CHECKING, Final

from seapost.database import SqlTree

if TYPE_CHECKING:
    from importlib.resources.abc import Traversable

SCHEMA: Final = "billing"
OWNER: Final = "oceanway_billing_owner"
_SHARED: Final = (
    "functions/guard/not_purged.sql",
    "functions/guard/reject_change.sql",
    "functions/retention/export_v1.sql",
    "functions/retention/lines.sql",
    "functions/retention/purge_v1.sql",
    "privileges/retention.sql",
    "roles/roles.sql",
    "views/schema_versions.sql",
)


def billing_tree(root: Traversable | None = None) -> SqlTree:
    """Return the packaged SQL of billing, or the tree at `root`, which tests use for altered histories."""
    packaged = files("oceanway").joinpath("billing/sql") if root is None else root
    return SqlTree(packaged, SCHEMA, OWNER, stepwise=True, shared_root=files("oceanway") / "sql", shared_files=_SHARED)
