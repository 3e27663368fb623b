from .durability import AsyncDurableConnection, DurableConnection, confirmed_commit
from .embedded import EmbeddedServer, is_reachable
from .installer import GuardLevel, SqlTree, migrate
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
    "AsyncDurableConnection",
    "AsyncPool",
    "DurableConnection",
    "EmbeddedServer",
    "GuardLevel",
    "RoleTimeouts",
    "SessionOptions",
    "SqlTree",
    "SyncPool",
    "check_dsn",
    "confirmed_commit",
    "connect",
    "connect_async",
    "fallback_dsn",
    "is_reachable",
    "is_read_only",
    "is_unavailable",
    "migrate",
    "open_pool",
    "open_sync_pool",
    "part_dsn",
    "redact_dsn",
]
