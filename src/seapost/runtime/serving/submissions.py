"""Makes all submissions of one form a single action with a single answer, whichever web processes receive them."""

import asyncio
import json
from collections.abc import Awaitable, Callable
from contextlib import suppress
from hashlib import sha256
from time import monotonic
from typing import Any, Final
from uuid import UUID

from seapost.database.cancellation import shielded
from seapost.model.errors import SeapostError
from seapost.runtime.databases import acting
from seapost.runtime.settings import Settings
from seapost.store.calls import call_async

Answers = Callable[[UUID, str | None], Awaitable[str | None]]
"""Calls the function `console_answer_v1` of the database that the action changes, and commits."""

WAIT_SECONDS: Final = 25.0


async def once(answers: Answers, form: object, act: Callable[[], Awaitable[Any]]) -> Any:  # noqa: ANN401 - JSON
    """Return what `act` returns, as JSON keeps it. If this form was submitted before, return that answer instead.

    Args:
        form: the user, the address and all fields, one of which is random for each rendering of the form.
        act: if it raises, the form can be submitted again.
    """
    task = asyncio.create_task(_once(answers, form, act))
    try:
        return await shielded(task)
    except asyncio.CancelledError:  # the second click aborts the first request, and Django under ASGI cancels its view
        await asyncio.gather(shielded(task), return_exceptions=True)
        raise


async def _once(answers: Answers, form: object, act: Callable[[], Awaitable[Any]]) -> Any:  # noqa: ANN401 - JSON
    key, deadline = UUID(bytes=sha256(repr(form).encode()).digest()[:16]), monotonic() + WAIT_SECONDS
    while (answer := await answers(key, None)) == "":
        if monotonic() >= deadline:
            raise SeapostError("This action is still running, or was interrupted. Open the list to see what is left.")
        await asyncio.sleep(0.2)
    if answer is None:
        answer = ""
        try:
            answer = json.dumps(await act())
        finally:
            with suppress(Exception):  # the user needs the action's own outcome more
                await answers(key, answer)
    return json.loads(answer)


async def outbox_answers(settings: Settings, form: UUID, answer: str | None) -> str | None:
    """With its settings, the `Answers` of an outbox."""
    async with acting(settings.database) as connection:
        return (await call_async(connection, "select seapost.console_answer_v1(%s, %s)", (form, answer)))[0][0]
