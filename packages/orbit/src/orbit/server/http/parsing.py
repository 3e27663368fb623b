"""Reads the common parts of a request, in the order of validation (SUB-25): query, body, token, key.

The token is authenticated and authorized inside the transaction that does the work (AUT-11). Only its format is checked
here, so that a request without a well-formed token costs no transaction.
"""

from dataclasses import dataclass
from typing import TypedDict

from fastapi import Request

from orbit.access.token import TokenDigest
from orbit.server.http.body import read_body
from orbit.server.http.headers import bearer, idempotency_key
from orbit.server.http.query import read_query
from orbit.wire.bodies import RequestBody
from orbit.wire.strict_body import Given, read_request


class Identity(TypedDict):
    """The values that identify a repeated request (IDM-07, IDM-10)."""

    idempotency_key: str
    request_sha256: str


@dataclass(frozen=True, slots=True)
class ParsedRequest[BodyT: RequestBody]:
    """A call without an idempotency key."""

    token: TokenDigest
    body: BodyT


@dataclass(frozen=True, slots=True)
class KeyedRequest[BodyT: RequestBody]:
    """A call with an idempotency key."""

    token: TokenDigest
    body: BodyT
    identity: Identity
    given: Given[BodyT]


async def parse_request[BodyT: RequestBody](request: Request, model: type[BodyT]) -> ParsedRequest[BodyT]:
    """Read a call with a body."""
    read_query(request, ())
    given = read_request(model, await read_body(request, bytes_max=model.bytes_max))
    return ParsedRequest(bearer(request), given.body)


async def parse_keyed_request[BodyT: RequestBody](request: Request, model: type[BodyT]) -> KeyedRequest[BodyT]:
    """Read a call with a body and an idempotency key."""
    read_query(request, ())
    given = read_request(model, await read_body(request, bytes_max=model.bytes_max))
    token = bearer(request)
    key = idempotency_key(request)
    return KeyedRequest(token, given.body, {"idempotency_key": key, "request_sha256": given.fingerprint}, given)


def read_caller(request: Request) -> TokenDigest:
    """Read a call without body and without query parameters."""
    token = bearer(request)
    read_query(request, ())
    return token
