"""A signing key for each workload, and a verifier that binds each key to its workload.

Each process gets its private key, and every service gets the public keys. A token is accepted only if it is signed with
the key of the workload that it names, so no process can impersonate another (REF-11).
"""

import json
from collections.abc import Mapping
from functools import lru_cache
from pathlib import Path
from typing import Final, cast

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey, Ed25519PublicKey
from jwt import Key
from jwt.utils import base64url_decode

from oceanway.installation.layout import PROCESSES, Kind
from oceanway.installation.secret import Secret, Source
from seapost.errors import InvalidSetting, InvalidToken
from seapost.internal import TokenClaims, key_id, load_private_key, load_public_key
from seapost.runtime.keys import ensure_pair
from seapost.transport import TokenSigner, TokenVerifier

PRIVATE: Final = "keys"
HEADS_KEPT_MAX: Final = 64
PUBLIC: Final = "public"
CALLERS: Final = tuple(process.workload for process in PROCESSES if process.kind is not Kind.AUDIT)
"""Every workload that calls another one."""


class WorkloadVerifier(TokenVerifier):
    """Verifies the tokens of several workloads, accepting each key only for its own workload.

    Args:
        keys: the public key of each workload.
    """

    def __init__(self, keys: Mapping[str, Ed25519PublicKey], *, issuer: str) -> None:
        super().__init__(keys.values(), issuer=issuer, workloads=keys)
        self._workloads_of_keys = {key_id(key): workload for workload, key in keys.items()}

    def verify(self, token: str) -> TokenClaims:
        """The claims of an authentic token; see `TokenVerifier.verify`."""
        claims = super().verify(token)
        if claims.workload != self._workloads_of_keys[_key_id_in(token)]:
            raise InvalidToken("The workload token is signed with the key of another workload")
        return claims

    def _key_of(self, token: str) -> Key:
        """The key that the token's header names; only the header is read, because a read's token is long."""
        key = self._keys.get(_key_id_in(token))
        if key is None:
            raise InvalidToken("The workload token is signed with an unknown key")
        return key


def _key_id_in(token: str) -> str:
    head, _, _ = token.partition(".")
    return _key_id_of(head)


@lru_cache(maxsize=HEADS_KEPT_MAX)
def _key_id_of(head: str) -> str:
    """The key that a header names; the tokens of one workload all begin with the same header."""
    try:
        header: object = json.loads(base64url_decode(head))
    except ValueError, RecursionError:
        raise InvalidToken("The workload token is malformed") from None
    return str(cast("dict[str, object]", header).get("kid")) if isinstance(header, dict) else ""


def ensure_keys(folder: Path) -> list[str]:
    """Create the missing key pairs, and return the names of their workloads."""
    (folder / PUBLIC).mkdir(mode=0o755, parents=True, exist_ok=True)
    return [
        workload
        for workload in CALLERS
        if ensure_pair(folder / PRIVATE / f"{workload}.pem", folder / PUBLIC / f"{workload}.pem")
    ]


def private_key(folder: Source, name: str) -> Ed25519PrivateKey:
    """The key of a workload, or that for grants; raise InvalidSetting when it is missing or malformed."""
    return folder.key(name) if isinstance(folder, Secret) else load_private_key(_read(folder / PRIVATE / f"{name}.pem"))


def _public_key(folder: Source, workload: str) -> Ed25519PublicKey:
    if isinstance(folder, Secret):
        return folder.key(workload).public_key()
    return load_public_key(_read(folder / PUBLIC / f"{workload}.pem"))


def load_signer(folder: Source, workload: str, *, issuer: str) -> TokenSigner:
    """The identity of one workload; raise InvalidSetting when its key is missing or malformed."""
    return TokenSigner(private_key(folder, workload), issuer=issuer, workload=workload)


def load_verifier(folder: Source, *, issuer: str, kinds: frozenset[Kind] = frozenset(Kind)) -> WorkloadVerifier:
    """A verifier with the public keys of the workloads of these kinds."""
    keys = {
        process.workload: _public_key(folder, process.workload)
        for process in PROCESSES
        if process.workload in CALLERS and process.kind in kinds
    }
    return WorkloadVerifier(keys, issuer=issuer)


def _read(path: Path) -> bytes:
    try:
        return path.read_bytes()
    except OSError as error:
        reason = f"trust.folder: {path.name} cannot be read: {error.strerror}; run `oceanway init` to create the keys."
        raise InvalidSetting(reason) from None
