"""The `api` schema, which is installed in billing's database after billing's own."""

from __future__ import annotations

from importlib.resources import files

from oceanway.billing.schema import OWNER
from seapost.database import SqlTree


def api_tree() -> SqlTree:
    """The packaged SQL of the API."""
    package = files("oceanway")
    shared = ("views/schema_versions.sql",)
    return SqlTree(package.joinpath("api/sql"), "api", OWNER, shared_root=package / "sql", shared_files=shared)
