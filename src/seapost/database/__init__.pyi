from .durability import AsyncDurableConnection, DurableConnection, confirmed_commit
from .embedded import EmbeddedServer
from .installer import GuardLevel, MigrationReport, RoleMode, migrate

__all__ = [
    "AsyncDurableConnection",
    "DurableConnection",
    "EmbeddedServer",
    "GuardLevel",
    "MigrationReport",
    "RoleMode",
    "confirmed_commit",
    "migrate",
]
