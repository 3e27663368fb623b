"""Switches for tests: by the runner in the runtime roles, or step by step by hand."""

from datetime import timedelta
from hashlib import sha256
from typing import Any, Final
from uuid import UUID

from seapost.projections.cutover import Cutover, CutoverSettings
from seapost.store import projection_cutover as store
from tests.kit import accounts as kit
from tests.kit.database import TestDatabase
from tests.kit.kernel import Kernel

SETTINGS: Final = CutoverSettings(
    consumer_role=kit.ROLE, operator_role="seapost_operator", verifier_role="seapost_verifier"
)


def digest(version: str) -> bytes:
    """The digest of the definition that names a version."""
    return sha256(kit.definition(version)).digest()


def cutover(database: TestDatabase, version: str = "2", **changes: Any) -> Cutover:
    """A switch to a version."""
    fields = {name: getattr(SETTINGS, name) for name in SETTINGS.__slots__}
    return Cutover(
        kit.accounts(version),
        database.dsn,
        delivery_set_version=version,
        definition_digest=digest(version),
        actor="tester",
        settings=CutoverSettings(**{**fields, **changes}),
    )


def begun(kernel: Kernel, version: str = "2") -> UUID:
    """Begin a switch by hand; its token."""
    return store.begin(
        kernel.connection,
        target=kit.accounts(version).target,
        delivery_set_version=version,
        definition_digest=digest(version),
        producers=[],
        actor="tester",
    )


def current(kernel: Kernel) -> str:
    """What readers are pointed at."""
    return kernel.value("select seapost.projection_current('accounts')")


def switched(kernel: Kernel, token: UUID, manifest: bytes) -> bytes:
    """The last step by hand."""
    return store.switch(
        kernel.connection,
        name=kit.NAME,
        token=token,
        manifest_digest=manifest,
        rollback=timedelta(days=1),
        actor="tester",
    )
