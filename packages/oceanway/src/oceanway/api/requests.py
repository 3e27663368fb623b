"""What every request goes through: authentication, size limits, idempotency and one transaction."""

import json
from collections.abc import Awaitable, Callable, Coroutine
from dataclasses import dataclass, replace
from decimal import Decimal
from hashlib import sha256
from typing import Annotated, Any, Final, get_type_hints

from fastapi import Depends, Header, HTTPException, Request, Response
from fastapi.routing import APIRoute
from pydantic_core import to_json
from starlette.concurrency import run_in_threadpool

from oceanway.api.keys import Key, Scope, digest, find_key
from oceanway.api.store import Session
from seapost.internal import SyncPool, read_body

BODY_BYTES_MAX: Final = 1_048_576
BODY_SECONDS_MAX: Final = 30.0
KNOWN_KEYS_MAX: Final = 10_000


@dataclass(frozen=True, slots=True)
class Caller:
    """An authenticated request."""

    pool: SyncPool
    key: Key
    idempotency_key: str | None = None
    fingerprint: bytes = b""

    def execute[ResultT](self, action: Callable[[Session], ResultT]) -> ResultT:
        """Run the action in a transaction."""
        with self.pool.connection() as connection, connection.transaction():
            return action(Session(connection, self.key.tenant, self.key.account))

    def respond(self, action: Callable[[Session], object]) -> Response:
        """Run the action once per idempotency key. The response is stored in the action's transaction."""

        def once(session: Session) -> str:
            if self.idempotency_key is None:
                return to_json(action(session)).decode()
            body = session.call("request_begin_v1", session.tenant, self.idempotency_key, self.fingerprint)[0]["value"]
            if body is None:
                body = to_json(action(session)).decode()
                session.call("request_finish_v1", session.tenant, self.idempotency_key, body)
            return body

        return Response(self.execute(once), media_type="application/json")


class _JsonRequest(Request):
    """A request whose body is already read."""

    content = b""

    async def body(self) -> bytes:
        return self.content

    async def json(self) -> object:
        return read_json(self.content)


def read_json(content: bytes) -> object:
    """A request's body. Its numbers never pass through a float."""
    try:
        return json.loads(content, parse_float=Decimal)
    except ValueError, ArithmeticError, RecursionError:
        raise HTTPException(400, "The body must be valid JSON.") from None


class AuthenticatedRoute(APIRoute):
    """Checks the key before reading the body. A key for one account passes only to routes with an `AccountReader`."""

    def __init__(self, path: str, endpoint: Callable[..., object], **options: Any) -> None:
        self._is_for_accounts = AccountReader in get_type_hints(endpoint, include_extras=True).values()
        super().__init__(path, endpoint, **options)

    def get_route_handler(self) -> Callable[[Request], Coroutine[Any, Any, Response]]:
        """Wrap FastAPI's handler."""
        handler = super().get_route_handler()

        async def guarded(request: Request) -> Response:
            request.state.caller = await run_in_threadpool(_authenticate, request)
            if (account := request.state.caller.key.account) is not None and not self._is_for_accounts:
                raise _outside(account)
            read = _JsonRequest(request.scope, request.receive)
            if request.method == "POST":
                read.content = await read_body(request, bytes_max=BODY_BYTES_MAX, seconds_max=BODY_SECONDS_MAX)
            return await handler(read)

        return guarded


def bearer(request: Request) -> str:
    """The API key that a request presents, or an empty string."""
    scheme, _, secret = request.headers.get("authorization", "").partition(" ")
    return secret.strip() if scheme.lower() == "bearer" else ""


def _authenticate(request: Request) -> Caller:
    pool: SyncPool = request.app.state.pool
    known: dict[bytes, Key] = request.app.state.known_keys
    if secret := bearer(request):
        with pool.connection() as connection:
            connection.autocommit = True  # saves two round trips
            try:
                key = find_key(connection, secret)
            finally:
                if not connection.closed:
                    connection.autocommit = False
        if key:
            if len(known) >= KNOWN_KEYS_MAX:
                known.clear()
            if Scope.METER in key.scopes:
                known[digest(secret)] = key
            return Caller(pool, key)
        known.pop(digest(secret), None)
    raise HTTPException(401, "The API key is missing, unknown or revoked.", {"www-authenticate": "Bearer"})


def _authorize(request: Request, scope: Scope) -> Caller:
    caller: Caller = request.state.caller
    if scope not in caller.key.scopes:
        raise HTTPException(403, f"The API key needs the scope {scope}.")
    return caller


async def _reader(request: Request) -> Caller:
    return _authorize(request, Scope.READ)


async def _account_reader(request: Request) -> Caller:
    caller: Caller = request.state.caller
    if caller.key.account is None:
        return _authorize(request, Scope.READ)
    named = {request.path_params.get("account", caller.key.account), *request.query_params.getlist("account")}
    if named != {caller.key.account}:
        raise _outside(caller.key.account)  # whether or not the other account exists
    return caller


def _outside(account: str) -> HTTPException:
    return HTTPException(403, f"The API key can only read the balances, entries, calls and statements of {account}.")


_IdempotencyKey = Annotated[
    str | None,
    Header(pattern=r"^[ -~]{1,255}$", description="Repeats within 24 hours return the first successful response."),
]


def _writer(scope: Scope) -> Callable[..., Awaitable[Caller]]:
    async def authorize(request: Request, idempotency_key: _IdempotencyKey = None) -> Caller:
        caller = _authorize(request, scope)
        content = sha256(json.dumps(request.scope["path"]).encode() + await request.body()).digest()
        return replace(caller, idempotency_key=idempotency_key, fingerprint=content)

    return authorize


Reader = Annotated[Caller, Depends(_reader)]
AccountReader = Annotated[Caller, Depends(_account_reader)]
"""Also accepts a key for one account. A route that names no `account` must keep to `Session.only_account`."""
Meter = Annotated[Caller, Depends(_writer(Scope.METER))]
Manager = Annotated[Caller, Depends(_writer(Scope.MANAGE))]
