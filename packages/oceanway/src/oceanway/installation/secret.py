"""Derives every key and password from `trust.secret`, for processes that share no directory."""

import hmac
from dataclasses import dataclass
from pathlib import Path
from typing import TypeAlias

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from pydantic import SecretStr


@dataclass(frozen=True, slots=True)
class Secret:
    """The derivation is a stored format: passwords in databases and signed grants depend on it."""

    text: SecretStr

    def key(self, name: str) -> Ed25519PrivateKey:
        """The signing key of a workload, or that for grants."""
        return Ed25519PrivateKey.from_private_bytes(self._derived(f"key/{name}"))

    def password(self, login: str) -> str:
        """The password of a login role."""
        return self._derived(f"password/{login}").hex()

    def _derived(self, purpose: str) -> bytes:
        return hmac.digest(self.text.get_secret_value().strip().encode(), f"oceanway/{purpose}".encode(), "sha256")


Source: TypeAlias = Path | Secret
"""The directory that `oceanway init` has filled, or a secret."""
