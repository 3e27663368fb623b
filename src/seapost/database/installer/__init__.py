"""Installs migrations, functions, views, privileges and roles from SQL files."""

from seapost.database.installer.check import check_schema, check_schema_async
from seapost.database.installer.install import migrate
from seapost.database.installer.ownership import RoleMode
from seapost.database.installer.plan import GuardLevel, OnDirty, Plan
from seapost.database.installer.report import MigrationReport
from seapost.database.installer.tree import SqlTree, packaged_tree

__all__ = [
    "GuardLevel",
    "MigrationReport",
    "OnDirty",
    "Plan",
    "RoleMode",
    "SqlTree",
    "check_schema",
    "check_schema_async",
    "migrate",
    "packaged_tree",
]
