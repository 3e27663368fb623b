from .doctor import Examination, Finding, Manifest, packaged_manifest
from .doctor.examine import examine
from .durability import AsyncDurableConnection, DurableConnection, confirmed_commit
from .embedded import EmbeddedServer, is_reachable
from .installer import GuardLevel, MigrationReport, RoleMode, SqlTree, check_schema_async, migrate
from .installer.migrations import MigrationKey
from .installer.objects import changes
from .installer.ownership import SINGLE_ROLE_CHECKSUM, without_roles
from .installer.plan import refuse_gap
from .installer.resolve import Resolution, resolve
from .installer.state import SchemaState, read_as_owner
from .installer.tree import SchemaBundle, read_tree
from .parameters import is_read_only
from .pool import (
    SECRET_PARAMETERS,
    AsyncPool,
    RoleTimeouts,
    SyncPool,
    check_dsn,
    open_pool,
    open_sync_pool,
    part_dsn,
    redact_dsn,
)
from .sessions import SessionOptions, connect, connect_async
from .sqlstates import is_unavailable
from .urls import fallback_dsn

__all__ = [
    "SECRET_PARAMETERS",
    "SINGLE_ROLE_CHECKSUM",
    "AsyncDurableConnection",
    "AsyncPool",
    "DurableConnection",
    "EmbeddedServer",
    "Examination",
    "Finding",
    "GuardLevel",
    "Manifest",
    "MigrationKey",
    "MigrationReport",
    "Resolution",
    "RoleMode",
    "RoleTimeouts",
    "SchemaBundle",
    "SchemaState",
    "SessionOptions",
    "SqlTree",
    "SyncPool",
    "changes",
    "check_dsn",
    "check_schema_async",
    "confirmed_commit",
    "connect",
    "connect_async",
    "examine",
    "fallback_dsn",
    "is_reachable",
    "is_read_only",
    "is_unavailable",
    "migrate",
    "open_pool",
    "open_sync_pool",
    "packaged_manifest",
    "part_dsn",
    "read_as_owner",
    "read_tree",
    "redact_dsn",
    "refuse_gap",
    "resolve",
    "without_roles",
]
