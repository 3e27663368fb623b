"""The keys that may sign a grant, and the workloads that may present one (SEC-14)."""

from collections.abc import Iterable
from hashlib import sha256
from pathlib import Path
from typing import Final

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PublicKey
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from oceanway.installation.keys import CALLERS, PRIVATE, PUBLIC, WorkloadVerifier
from oceanway.installation.layout import COMMAND_GATEWAY, Kind
from oceanway.installation.secret import Secret, Source
from seapost.errors import InvalidSetting
from seapost.internal import load_public_key
from seapost.runtime.keys import ensure_pair

GRANTS: Final = "grants"


def ensure_grant_keys(folder: Path, trusted: Iterable[Ed25519PublicKey] = ()) -> list[str]:
    """Generate the missing keys and register the `trusted` ones; return the names of the new keys."""
    registry = folder / PUBLIC / GRANTS
    registry.mkdir(mode=0o755, parents=True, exist_ok=True)
    new = [
        name
        for name, public in ((GRANTS, registry), (COMMAND_GATEWAY, folder / PUBLIC))
        if ensure_pair(folder / PRIVATE / f"{name}.pem", public / f"{name}.pem")
    ]
    for key in trusted:
        pem = key.public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo)
        file = registry / f"{sha256(pem).hexdigest()[:16]}.pem"
        if not file.exists():
            file.write_bytes(pem)
            new.append(file.stem)
    return new


def load_grant_keys(folder: Source) -> list[Ed25519PublicKey]:
    """The registered keys; raises `InvalidSetting` if there is none."""
    if isinstance(folder, Secret):
        return [folder.key(GRANTS).public_key()]
    keys = [read_public_key(file) for file in sorted((folder / PUBLIC / GRANTS).glob("*.pem"))]
    if not keys:
        raise InvalidSetting("trust.folder: no key is registered for grants; run `oceanway init`.")
    return keys


def load_presenters(folder: Source, *, issuer: str) -> WorkloadVerifier:
    """Authenticates the `drive.*` workloads; a server, dispatcher or worker cannot present a grant."""
    if isinstance(folder, Secret):
        names = {COMMAND_GATEWAY, *(one for one in CALLERS if one.startswith(f"{Kind.DRIVE}."))}
        return WorkloadVerifier({name: folder.key(name).public_key() for name in names}, issuer=issuer)
    files = (folder / PUBLIC).glob(f"{Kind.DRIVE}.*.pem")
    return WorkloadVerifier({file.stem: read_public_key(file) for file in files}, issuer=issuer)


def read_public_key(file: Path) -> Ed25519PublicKey:
    """The key in a PEM file; raises `InvalidSetting`."""
    try:
        return load_public_key(file.read_bytes())
    except OSError as error:
        raise InvalidSetting(f"{file.name}: cannot be read: {error.strerror}.") from None
