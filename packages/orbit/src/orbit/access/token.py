"""Tokens and lease secrets. Each is shown once, and only its SHA-256 is stored (AUT-14, LSE-02)."""

import hashlib
import re
import secrets
from dataclasses import dataclass, field
from typing import Final

TOKEN_PREFIX: Final = "orbit_"  # noqa: S105 - the public part
SECRET_BYTES: Final = 32
_TOKEN: Final = re.compile(r"orbit_[A-Za-z0-9_-]{43}")


@dataclass(frozen=True, slots=True)
class TokenDigest:
    """The SHA-256 of a token. It is left out of the repr because the database accepts it as the credential."""

    sha256: bytes = field(repr=False)


def new_token() -> str:
    """Generate a token: `orbit_` followed by 43 base64url characters."""
    return TOKEN_PREFIX + secrets.token_urlsafe(SECRET_BYTES)


def digest_of(token: str) -> TokenDigest | None:
    """Return the digest of a token, or None if it is malformed and can be rejected without a query."""
    if _TOKEN.fullmatch(token) is None:
        return None
    return TokenDigest(hashlib.sha256(token.encode("ascii")).digest())


def new_secret() -> tuple[str, bytes]:
    """Generate a lease secret (43 base64url characters) and return it with its SHA-256, which is stored."""
    secret = secrets.token_urlsafe(SECRET_BYTES)
    return secret, secret_digest(secret)


def secret_digest(secret: str) -> bytes:
    """Return the SHA-256 of a secret. The format is not validated: a malformed secret matches nothing."""
    return hashlib.sha256(secret.encode("utf-8", "surrogatepass")).digest()
