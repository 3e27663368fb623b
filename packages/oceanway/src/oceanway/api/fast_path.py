"""Admits and closes simple calls on the event loop, without a thread, a transaction block or a separate key lookup.

The statement that writes also checks the key, so a revocation applies at once. A request that is not simple, or that is
rejected, has changed nothing and goes on to its route, which gives the answer.
"""

import re
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass
from functools import cache
from typing import Final, LiteralString
from uuid import UUID

from fastapi import HTTPException, Request, Response
from psycopg.rows import dict_row
from pydantic import TypeAdapter, ValidationError
from pydantic_core import to_json
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from oceanway.api import keys, runs, sources
from oceanway.api.problems import REJECTIONS
from oceanway.api.requests import BODY_BYTES_MAX, BODY_SECONDS_MAX, bearer, read_json
from oceanway.api.store import OUTAGES, Names, Row
from oceanway.contracts.errors import translating
from oceanway.wire import Admission, Closure, Id
from seapost.internal import AsyncPool, Refusal, read_body

_PATH: Final = re.compile(r"/v1/runs(?:/([^/]+)/close)?")
_ID: Final = TypeAdapter[str](Id)
_ATTEMPT: Final = TypeAdapter[UUID | None](UUID | None)


@dataclass(frozen=True, slots=True)
class FastPath:
    """ASGI middleware in front of the routes.

    Attributes:
        pool: autocommit connections to billing's database.
        known: the keys that the routes have authenticated, by digest. No body is read for any other key.
        respond: the application's response to an error.
    """

    app: ASGIApp
    pool: AsyncPool
    known: dict[bytes, keys.Key]
    respond: Callable[[Request, Exception], Awaitable[Response]]

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Answer the request, or pass it on."""
        path = scope["type"] == "http" and scope["method"] == "POST" and _PATH.fullmatch(scope["path"])
        if not path:
            return await self.app(scope, receive, send)
        request = Request(scope, receive)
        digest = keys.digest(bearer(request))
        key = self.known.get(digest)
        if key is None or "idempotency-key" in request.headers:
            return await self.app(scope, receive, send)
        body, answer = b"", None
        try:
            body = await read_body(request, bytes_max=BODY_BYTES_MAX, seconds_max=BODY_SECONDS_MAX)
            with suppress(HTTPException, ValidationError, *REJECTIONS):
                attempt_id = _ATTEMPT.validate_python(request.query_params.get("attempt_id"))
                answer = await self._answer(digest, Names(key.tenant), path[1], read_json(body), attempt_id)
        except (Refusal, *OUTAGES) as error:
            self.known.pop(digest, None)  # the key is unchecked, so its next request goes to the route
            answer = await self.respond(request, error)
        return await (
            self.app(scope, _replaying(body, receive), send) if answer is None else answer(scope, receive, send)
        )

    async def _answer(
        self, digest: bytes, names: Names, run_id: str | None, body: object, attempt_id: UUID | None
    ) -> Response | None:
        guard = digest, names.tenant, keys.Scope.METER.value
        if run_id is None:
            new = Admission.model_validate(body)
            if new.own_run:
                return None
            if new.estimate:
                books = await self._call(
                    "price_book_read_v1", guard, names.stored(new.price_book), new.price_book_version
                )
                if not books:
                    return None
                reservation = runs.estimated(new, books[0]["version"], books[0]["prices"])
            else:
                reservation = None
            rows = await self._call(
                "call_admit_v2", guard, *runs.admission_arguments(names, new, reservation, attempt_id)
            )
        else:
            closure, stored = Closure.model_validate(body), names.stored(_ID.validate_python(run_id))
            found = await self._call("run_prices_v2", guard, stored)
            if not found or found[0]["units"] is not None:
                return None
            reported = runs.stored_usage(found[0], closure.usage) if closure.usage else None
            for claims in (sources.of_langchain, sources.of_run):
                wanted = claims(found[0], closure.usage or {}, reported.obj if reported else ())
                if wanted and await self._call(sources.CLAIM, guard, sources.argument(wanted)):
                    return None
            rows = await self._call("run_close_v3", guard, stored, closure.outcome, reported, attempt_id)
        return Response(to_json(runs.shown(names, rows[0])), media_type="application/json") if rows else None

    async def _call(self, function: LiteralString, guard: tuple[object, ...], *arguments: object) -> list[Row]:
        connection = await self.pool.getconn()
        try:
            with translating():
                cursor = connection.cursor(row_factory=dict_row)
                await cursor.execute(_statement(function, len(arguments)), (*arguments, *guard))
                return await cursor.fetchall()
        finally:
            await self.pool.putconn(connection)


@cache
def _statement(function: LiteralString, count: int) -> bytes:
    return f"select * from api.{function}({','.join(['%s'] * count)}) where api.key_require_v1(%s, %s, %s)".encode()  # noqa: S608 - literals


def _replaying(body: bytes, receive: Receive) -> Receive:
    unread: list[Message] = [{"type": "http.request", "body": body}]

    async def replay() -> Message:
        return unread.pop() if unread else await receive()

    return replay
