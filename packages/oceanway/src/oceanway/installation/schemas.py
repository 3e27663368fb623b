"""The SQL of each service and of the API, as trees for the installer (GEN-07, OPS-15)."""

from importlib.metadata import version
from importlib.resources import files
from typing import Final

from seapost.internal import SqlTree

_VERSIONS: Final = "views/schema_versions.sql"
_BIND: Final = "functions/event/bind.sql"
_CONFLICT: Final = "functions/guard/conflict.sql"
_RECEIPT_SUBJECT: Final = "functions/contracts/receipt_subject.sql"
_BASE: Final = ("functions/guard/reject_change.sql", "roles/roles.sql", _VERSIONS)
_RETENTION: Final = (
    "functions/guard/not_purged.sql",
    "functions/retention/export_v1.sql",
    "functions/retention/lines.sql",
    "functions/retention/purge_v1.sql",
    "privileges/retention.sql",
)
_SHARED: Final = {
    "billing": (*_BASE, *_RETENTION),
    "core": (*_BASE, *_RETENTION, _BIND),
    "execution": (*_BASE, *_RETENTION, _BIND, _CONFLICT),
    "gateway": (*_BASE, *_RETENTION, _BIND, _CONFLICT, _RECEIPT_SUBJECT),
    "metering": (*_BASE, *_RETENTION, _CONFLICT, _RECEIPT_SUBJECT),
    "operations": _BASE,
}
"""The files of `oceanway/sql` that each service installs in its schema."""


def owner_tree(owner: str) -> SqlTree:
    """The schema of one service."""
    package = files("oceanway")
    return SqlTree(
        package / "pipeline" / owner / "sql",
        owner,
        f"oceanway_{owner}_owner",
        stepwise=True,
        shared_root=package / "sql",
        shared_files=tuple(sorted(_SHARED[owner])),
        version=version("seapost"),
    )


def api_tree() -> SqlTree:
    """The `api` schema, which is installed in billing's database after billing's own."""
    package = files("oceanway")
    owner = owner_tree("billing").owner
    return SqlTree(
        package / "api" / "sql",
        "api",
        owner,
        shared_root=package / "sql",
        shared_files=(_VERSIONS,),
        version=version("seapost"),
    )
