"""The endpoints that list and inspect tasks."""

import asyncio
from collections.abc import Awaitable, Callable
from functools import partial

from fastapi import Request, Response

from orbit.model.errors import OrbitError
from orbit.model.states import TaskState
from orbit.server.http.answering import ok, path_id
from orbit.server.http.cursors import CursorScope, read_time_key
from orbit.server.http.headers import bearer
from orbit.server.http.parsing import read_caller
from orbit.server.http.query import read_choices, read_cursor, read_limit, read_name, read_query
from orbit.server.http.subscriptions import page_response
from orbit.store import task_queries as store
from orbit.store.database import Database
from orbit.wire.times import time_text


class TaskQueryEndpoints:
    """Read-only views of the tasks of the caller's application.

    Args:
        on_disk: awaited before a response, so that it shows no result that a crash could undo (JRN-17).
    """

    def __init__(self, database: Database, on_disk: Callable[[], Awaitable[None]] | None = None) -> None:
        self._database = database
        self._on_disk = on_disk or partial(asyncio.sleep, 0)

    async def details(self, request: Request) -> Response:
        """Read a task with its input."""
        body = await store.details(self._database, read_caller(request).sha256, path_id(request, "task_id"))
        await self._on_disk()
        return ok(body)

    async def list(self, request: Request) -> Response:
        """List tasks by creation time and ID."""
        token = bearer(request)
        query = read_query(request, {"limit", "cursor", "state", "queue"}, repeatable={"state"})
        limit, queue, cursor = read_limit(query), read_name(query, "queue"), read_cursor(query)
        states = read_choices(query, "state", [str(state) for state in TaskState])
        scope = CursorScope(token, "tasks", queue, states)
        page = partial(store.page, self._database, token.sha256, queue=queue, states=states)
        try:
            after = None if cursor is None else read_time_key(scope, cursor)
        except OrbitError:
            await page(limit=1, after=None)  # an authorization error takes precedence
            raise
        rows = await page(limit=limit + 1, after=after)
        await self._on_disk()
        following = scope.write(time_text(rows[limit - 1][0]), rows[limit - 1][1]) if len(rows) > limit else None
        return page_response([body for _, _, body in rows[:limit]], following)
