"""The validated base URL and the token, which never appears in a repr or message (SDK-08, WSS-02)."""

import ipaddress
import os
import re
import ssl
from dataclasses import dataclass, field
from typing import Final
from urllib.parse import SplitResult, quote, urlsplit

import httpx2

from orbit.wire.frames import PATH as EVENTS_PATH

CLIENT_NAME: Final = "orbit-sdk"
_VISIBLE: Final = re.compile(r"[\x21-\x7e]+")

CertificateAuthority = str | os.PathLike[str] | ssl.SSLContext | None
"""A PEM file with the certificates to trust, a complete TLS context, or None for the system's trust store."""


@dataclass(frozen=True, slots=True)
class Access:
    """A server address and a credential.

    Attributes:
        http_url: base URL of HTTP requests, without a trailing slash.
        events_url: URL of the event connection.
        direct: no proxy is used, because the server is on this machine or a proxy could read the token.
        tls: the context for a private certificate authority, or None.
    """

    http_url: str
    events_url: str
    direct: bool
    _token: str = field(repr=False)
    tls: ssl.SSLContext | None = None

    @classmethod
    def of(cls, base_url: str, token: str, ca: CertificateAuthority = None, *, allow_http: object = False) -> Access:
        """Check the arguments; ValueError names what is wrong, without the token."""
        parts, token = urlsplit(base_url), token.rstrip("\r")
        if parts.scheme not in {"http", "https"} or not parts.hostname:
            raise ValueError("base_url must be http:// or https:// with a host")
        if parts.username is not None or parts.password is not None or parts.query or parts.fragment:
            raise ValueError("base_url must not contain credentials, a query or a fragment")
        loopback = _is_loopback(parts.hostname)
        if not isinstance(allow_http, bool):  # "false" from an environment variable would allow it
            raise TypeError("allow_http must be True or False")
        if parts.scheme == "http" and not (loopback or allow_http):
            raise ValueError(
                "base_url must use https unless the host is a loopback address; "
                "on a trusted network, allow_http=True sends the token and data unencrypted"
            )
        if not _VISIBLE.fullmatch(token):
            raise ValueError("the token must be visible ASCII characters without spaces")
        if ca is not None and parts.scheme != "https":
            raise ValueError("ca requires an https base_url")
        return cls(
            _joined(parts, parts.scheme),
            _joined(parts, _WEBSOCKET[parts.scheme]) + EVENTS_PATH,
            loopback or parts.scheme == "http",
            token,
            _tls_context(ca),
        )

    def headers(self) -> dict[str, str]:
        """The credential as HTTP headers."""
        return {"Authorization": f"Bearer {self._token}"}

    def tls_context(self) -> ssl.SSLContext | None:
        """None for plain HTTP. Without `ca`, trusts `SSL_CERT_FILE` or `SSL_CERT_DIR` if set, or else the system."""
        return self.tls or (httpx2.create_ssl_context() if self.http_url.startswith("https") else None)


_WEBSOCKET: Final = {"http": "ws", "https": "wss"}


def segment(name: str) -> str:
    """Quote an identifier as one path segment, so that it cannot address another path."""
    return quote(name, safe="") if name not in {"", ".", ".."} else "%00"


def _tls_context(ca: CertificateAuthority) -> ssl.SSLContext | None:
    if ca is None or isinstance(ca, ssl.SSLContext):
        return ca
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    try:
        context.load_verify_locations(ca)
    except (OSError, TypeError) as error:
        raise ValueError(f"ca must be a readable PEM file of certificates: {error}") from error
    return context


def _joined(parts: SplitResult, scheme: str) -> str:
    return f"{scheme}://{parts.netloc}{parts.path.rstrip('/')}"


def _is_loopback(host: str) -> bool:
    if host == "localhost":
        return True
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return False
