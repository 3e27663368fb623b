"""The workload key pair. The private key signs the dispatcher's tokens; consumers verify them with the public key."""

import os
import re
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey, Ed25519PublicKey
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat, PublicFormat

from seapost.model.errors import InvalidSetting
from seapost.runtime.settings import WorkloadSettings
from seapost.transport.token import load_private_key, load_public_key


def signing_key(workload: WorkloadSettings) -> Ed25519PrivateKey:
    """The workload's private key, or `InvalidSetting`."""
    if workload.private_key is not None:
        keys = _from_text("workload.private_key", workload.private_key.get_secret_value(), "PRIVATE", load_private_key)
        if len(keys) > 1:
            raise InvalidSetting("workload.private_key: must be one key.")
        return keys[0]
    if workload.private_key_file is None:
        raise InvalidSetting(
            "workload.private_key_file: must be set, or else SEAPOST_WORKLOAD_PRIVATE_KEY; `seapost init --keys` "
            "prints a key pair. A webhook destination needs webhook_secrets instead."
        )
    return _from_file("workload.private_key_file", workload.private_key_file, load_private_key)


def trusted_keys(setting: str, files: Sequence[Path], texts: Sequence[str]) -> list[Ed25519PublicKey]:
    """The public keys of the settings `<setting>_files` and `<setting>s`, or `InvalidSetting`."""
    keys = [_from_file(f"{setting}_files", path, load_public_key) for path in files]
    return keys + [key for text in texts for key in _from_text(f"{setting}s", text, "PUBLIC", load_public_key)]


def new_pair() -> tuple[str, str]:
    """A private and a public key, each as the base64 line of its PEM."""
    key = Ed25519PrivateKey.generate()
    private = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    public = key.public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo)
    return private.decode().splitlines()[1], public.decode().splitlines()[1]


def _from_file[KeyT](setting: str, path: Path, load: Callable[[bytes], KeyT]) -> KeyT:
    try:
        return _loaded(setting, path.read_bytes(), load)
    except OSError as error:
        raise InvalidSetting(f"{setting}: {path} cannot be read: {error.strerror}") from None


def _from_text[KeyT](setting: str, text: str, kind: str, load: Callable[[bytes], KeyT]) -> list[KeyT]:
    """Every key in the text. Platforms turn the line breaks of a PEM into spaces or a literal backslash and n."""
    lines = re.sub(r"-----[A-Z ]+-----|\\[rn]", " ", text).split() or [""]
    pems = (f"-----BEGIN {kind} KEY-----\n{line}\n-----END {kind} KEY-----\n" for line in lines)
    return [_loaded(setting, pem.encode(errors="replace"), load) for pem in pems]


def _loaded[KeyT](setting: str, pem: bytes, load: Callable[[bytes], KeyT]) -> KeyT:
    try:
        return load(pem)
    except InvalidSetting as error:
        raise InvalidSetting(f"{setting}: {error.message}") from None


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
        file.write(content)
