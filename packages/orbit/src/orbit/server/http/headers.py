"""Reads the bearer token and the idempotency key from request headers (API-03, AUT-14, IDM-07)."""

import re
from typing import Final

from starlette.requests import HTTPConnection, Request

from orbit.access.token import TokenDigest, digest_of
from orbit.model.codes import ErrorCode
from orbit.model.errors import OrbitError
from orbit.model.limits import IDEMPOTENCY_KEY_LENGTH_MAX
from orbit.wire.strict_body import invalid_member

IDEMPOTENCY_KEY: Final = "Idempotency-Key"
KEY_PATTERN: Final = rf"^[\x21-\x7e]{{1,{IDEMPOTENCY_KEY_LENGTH_MAX}}}$"
_KEY: Final = re.compile(KEY_PATTERN.removeprefix("^").removesuffix("$"), re.ASCII)


def bearer(request: HTTPConnection) -> TokenDigest:
    """Return the digest of the caller's token; the transaction that does the work authenticates it.

    Raises:
        OrbitError: UNAUTHENTICATED if the token is missing, repeated or malformed.
    """
    given = request.headers.getlist("authorization")
    scheme, _, token = given[0].partition(" ") if len(given) == 1 else ("", "", "")
    digest = digest_of(token.strip(" ")) if scheme.lower() == "bearer" else None
    if digest is None:
        raise OrbitError(ErrorCode.UNAUTHENTICATED)
    return digest


def idempotency_key(request: Request) -> str:
    """Return the request's idempotency key.

    Raises:
        OrbitError: IDEMPOTENCY_KEY_REQUIRED if it is missing, VALIDATION_FAILED if it is malformed or repeated.
    """
    given = request.headers.getlist(IDEMPOTENCY_KEY)
    if not given:
        raise OrbitError(ErrorCode.IDEMPOTENCY_KEY_REQUIRED)
    if len(given) > 1 or not _KEY.fullmatch(given[0]):
        message = f"must be a single value of 1 to {IDEMPOTENCY_KEY_LENGTH_MAX} visible ASCII characters"
        raise invalid_member(IDEMPOTENCY_KEY, message)
    return given[0]
