"""The workload key pair. The private key signs the dispatcher's tokens; consumers verify them with the public key."""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat, PublicFormat

from seapost.transport.token import load_private_key


def ensure_pair(private: Path, public: Path) -> list[Path]:
    """Create the missing files of the key pair, and return their paths.

    A missing public key is derived from the private key, which completes an interrupted run. A public key without a
    private key is replaced.

    Raises:
        InvalidSetting: the existing private key cannot be read.
    """
    written: list[Path] = []
    if private.exists():
        key = load_private_key(private.read_bytes())
    else:
        private.parent.mkdir(mode=0o755, parents=True, exist_ok=True)
        with suppress(FileExistsError):
            _write_new(private.parent / ".gitignore", b"# Keys and data of one machine.\n*\n", 0o644)
        key = Ed25519PrivateKey.generate()
        _write_new(private, key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()), 0o600)
        public.unlink(missing_ok=True)
        written.append(private)
    if not public.exists():
        _write_new(public, key.public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo), 0o644)
        written.append(public)
    return written


def _write_new(path: Path, content: bytes, mode: int) -> None:
    """Write a new file, which has `mode` from its creation."""
    with os.fdopen(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, mode), "wb") as file:
        _ = file.write(content)
