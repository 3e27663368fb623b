"""Orbit's SQL tree for the installer: the schema `orbit`, stepwise migrations and own roles (MIG-19, MIG-20)."""

from importlib.metadata import version
from importlib.resources import files
from importlib.resources.abc import Traversable
from typing import Final

from seapost.internal import SqlTree

SCHEMA: Final = "orbit"
OWNER: Final = "orbit_owner"


def orbit_tree(root: Traversable | None = None) -> SqlTree:
    """Return Orbit's packaged SQL, or the SQL below `root`, which tests use for shorter or damaged histories."""
    root = files("orbit").joinpath("sql") if root is None else root
    return SqlTree(root, SCHEMA, OWNER, stepwise=True, allows_single_role=True, version=version("seapost"))
