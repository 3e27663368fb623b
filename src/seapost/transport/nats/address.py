"""The subjects and client options that follow from a destination's URL and settings."""

from __future__ import annotations

import base64
import binascii
import re
from dataclasses import dataclass, field
from importlib.util import find_spec
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final, Self
from urllib.parse import unquote, urlsplit

from seapost.model.errors import InvalidSetting
from seapost.transport.nats.settings import NatsSettings
from seapost.transport.tls import tls_context

if TYPE_CHECKING:
    from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

SCHEMES: Final = ("nats", "tls")
PORT: Final = 4222
CREDENTIALS_BYTES_MAX: Final = 262_144

_URL_RULE: Final = "url: must be nats://HOST[:PORT] or tls://HOST[:PORT], or several of these separated by commas."
_HOST: Final = re.compile(r"[\w.:-]{1,253}")
_SEED: Final = re.compile(r"\bSU[A-Z2-7]{56}\b")
_JWT: Final = re.compile(r"BEGIN NATS USER JWT-+\s+([\w=-]+\.[\w=-]+\.[\w=-]+)")


@dataclass(frozen=True, slots=True)
class Address:
    """One destination on one NATS system. `options` are the client's arguments, including credentials.

    `kind` is the last part of the stream's name: `requests` or `events` as `nats_mode` says, or `stream`.
    """

    destination: str
    settings: NatsSettings
    options: dict[str, Any] = field(repr=False)
    kind: str

    @classmethod
    def of(cls, destination: str, url: str, settings: NatsSettings, ca_file: Path | None = None) -> Self:
        """Validate the settings and read their files. An `InvalidSetting` never quotes a value."""
        parsed = [_server(part.strip()) for part in url.split(",")]
        servers = [server for server, _ in parsed]
        options: dict[str, Any] = {"servers": servers, **_login(settings, [login for _, login in parsed if login])}
        is_tls = settings.nats_tls_first or any(server.startswith("tls:") for server in servers)
        if is_tls or ca_file or settings.nats_certificate_file or settings.nats_key_file:
            options["tls"] = tls_context(ca_file, "nats", settings.nats_certificate_file, settings.nats_key_file)
            options["tls_handshake_first"] = settings.nats_tls_first
        return cls(destination, settings, options, "requests" if settings.nats_mode == "receipts" else "events")

    def subject(self, rest: str) -> str:
        """A subject of this destination, whose name is always one token."""
        return f"{self.settings.nats_prefix}.{self.destination.replace('.', '~')}.{rest}"

    @property
    def inbox_prefix(self) -> str:
        """The prefix of this destination's reply subjects, so that permissions can separate destinations (BRK-07).

        It is under `_INBOX`, as the permissions in the guide require.
        """
        return f"_INBOX.{self.subject('replies')}"

    @property
    def api_prefix(self) -> str:
        """The prefix of the JetStream API's subjects."""
        return f"$JS.{self.settings.nats_domain}.API" if self.settings.nats_domain else "$JS.API"

    @property
    def stream(self) -> str:
        """The name of the destination's stream."""
        return self.subject(self.kind).replace(".", "_")


def _server(url: str) -> tuple[str, dict[str, object]]:
    """Separate a server's address from its credentials, so that the client cannot quote them."""
    try:
        parts = urlsplit(url)
        host, port = parts.hostname or "", PORT if parts.port is None else parts.port
    except ValueError:
        raise InvalidSetting(_URL_RULE) from None
    has_rest = parts.path.strip("/") or parts.query or parts.fragment
    if parts.scheme not in SCHEMES or not _HOST.fullmatch(host) or not port or has_rest:
        raise InvalidSetting(_URL_RULE)
    server = f"{parts.scheme}://{f'[{host}]' if ':' in host else host}:{port}"
    if parts.password is not None:
        return server, {"user": unquote(parts.username or ""), "password": unquote(parts.password)}
    return server, {"token": unquote(parts.username)} if parts.username else {}


def _login(settings: NatsSettings, logins: list[dict[str, object]]) -> dict[str, object]:
    if (settings.nats_user is None) != (settings.nats_password is None):
        raise InvalidSetting("nats_user: must be set together with nats_password.")
    if settings.nats_password is not None:
        logins.append({"user": settings.nats_user, "password": settings.nats_password.get_secret_value()})
    if settings.nats_token is not None:
        logins.append({"token": settings.nats_token.get_secret_value()})
    if settings.nats_credentials_file is not None:
        logins.append(_credentials(settings.nats_credentials_file))
    if any(login != logins[0] for login in logins):
        raise InvalidSetting(
            "url: use only one of credentials in the URL, nats_user, nats_token, nats_credentials_file."
        )
    return logins[0] if logins else {}


def _credentials(path: Path) -> dict[str, object]:
    """The client's own reader needs `nkeys`, which has no wheel, and loops forever on a file without a JWT."""
    from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey  # noqa: PLC0415 - for NATS only

    try:
        with path.open("rb") as file:
            text = file.read(CREDENTIALS_BYTES_MAX).decode("ascii", "replace")
    except OSError as error:  # the path is withheld, since it may be a seed given by mistake
        raise InvalidSetting(f"nats_credentials_file: cannot be read: {error.strerror}") from None
    seed, jwt = _SEED.search(text), _JWT.search(text)
    if seed is None or (jwt is None and "USER JWT" in text):
        raise InvalidSetting("nats_credentials_file: must be a .creds file or hold a user's NKey seed.")
    raw = base64.b32decode(seed[0] + "======")  # two bytes of prefix, an Ed25519 key, and a CRC-16
    if binascii.crc_hqx(raw[:-2], 0) != int.from_bytes(raw[-2:], "little"):
        raise InvalidSetting("nats_credentials_file: the seed's checksum is wrong.")
    signer = Signer(Ed25519PrivateKey.from_private_bytes(raw[2:-2]))
    if jwt is not None:
        return {"user_jwt_cb": jwt[1].encode, "signature_cb": signer}
    if find_spec("nkeys") is None:
        raise InvalidSetting("nats_credentials_file: a seed without a user JWT needs: pip install nkeys")
    return {"nkeys_seed_str": seed[0], "signature_cb": signer}


@dataclass(frozen=True, slots=True)
class Signer:
    """A user's NKey, which signs the server's nonce."""

    key: Ed25519PrivateKey

    def __call__(self, nonce: str) -> bytes:
        """The signature as the server expects it."""
        return base64.b64encode(self.key.sign(nonce.encode()))

    @property
    def public_key(self) -> str:
        """The public key in NKey form: the prefix of a user, the key and a CRC-16."""
        raw = b"\xa0" + self.key.public_key().public_bytes_raw()
        return base64.b32encode(raw + binascii.crc_hqx(raw, 0).to_bytes(2, "little")).decode()
