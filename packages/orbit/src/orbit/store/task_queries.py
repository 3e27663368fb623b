"""Reads of tasks on behalf of a credential (TSK-16)."""

from collections.abc import Sequence
from datetime import datetime

from orbit.store.database import Database


async def details(database: Database, token_sha256: bytes, task_id: str) -> str:
    """The body of a task with its input and reason."""
    ((body,),) = await database.call("select orbit.task_details_v1(%s, %s)", token_sha256, task_id)
    return body


async def page(
    database: Database,
    token_sha256: bytes,
    *,
    queue: str | None,
    states: Sequence[str],
    limit: int,
    after: tuple[datetime, str] | None,
) -> list[tuple[datetime, str, str]]:
    """Creation time, ID and summary of at most `limit` tasks, oldest first."""
    query = "select * from orbit.task_list_v1(%s, %s, %s::text[], %s, %s, %s)"
    return await database.call(query, token_sha256, queue, list(states), limit, *(after or (None, None)))
