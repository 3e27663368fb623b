"""The checks made before an event connection is accepted (WSS-02, WSS-03, F87).

In order: the service is ready, the subprotocol is offered, the Origin (if any) is allowed, and the token is valid and
has the action. The token is read only from the header; the query string is ignored.
"""

from collections.abc import AsyncGenerator, Awaitable, Callable, Collection, Generator
from urllib.parse import urlsplit

from starlette.requests import HTTPConnection
from starlette.types import Receive, Scope, Send

from orbit.access.token import TokenDigest
from orbit.model.codes import ErrorCode
from orbit.model.errors import OrbitError
from orbit.server.http.answering import REQUEST_ID, name_request, problem
from orbit.server.http.headers import bearer
from orbit.wire.frames import PROTOCOL

RESPONSE_EXTENSION = "websocket.http.response"
POLICY_VIOLATION = 1008

OriginRule = Callable[[str, str], bool]
"""Whether a page of this origin may connect to this host."""


def allow_origins(allowed: Collection[str] = ()) -> OriginRule:
    """Return a rule that allows only the listed origins and the host itself.

    Only browsers send `Origin`. The check keeps a page of another site from using the browser's credentials.
    """
    listed = frozenset(origin.rstrip("/").lower() for origin in allowed)

    def rule(origin: str, host: str) -> bool:
        if origin.lower() in listed:
            return True
        try:
            return bool(host) and urlsplit(origin).netloc.lower() == host.lower()
        except ValueError:
            return False

    return rule


def check_request(scope: Scope, origin_rule: OriginRule) -> TokenDigest:
    """Check the subprotocol, the Origin and the token's format; return the token's digest.

    Raises:
        OrbitError: a check failed.
    """
    if PROTOCOL not in scope.get("subprotocols", ()):
        raise OrbitError(ErrorCode.SUBPROTOCOL_REQUIRED)
    request = HTTPConnection(scope)
    host = request.headers.get("host", "")
    verdicts: list[object] = [origin_rule(origin, host) for origin in request.headers.getlist("origin")]
    if any(isinstance(one, Awaitable | Generator | AsyncGenerator) for one in verdicts):  # these are always truthy
        raise TypeError("origin_rule must be a synchronous function that returns a bool")
    if not all(verdicts):
        raise OrbitError(ErrorCode.ACTION_NOT_ALLOWED, "this Origin is not allowed; see `orbit serve --allow-origin`")
    return bearer(request)


async def refuse(scope: Scope, receive: Receive, send: Send, error: OrbitError) -> None:
    """Reject the handshake with problem details (API-05), or with a plain close if the server cannot send them."""
    if RESPONSE_EXTENSION in scope.get("extensions", {}):
        request_id = name_request(scope)
        await problem(scope, error, {REQUEST_ID: request_id})(scope, receive, send)
    else:
        await send({"type": "websocket.close", "code": POLICY_VIOLATION})
