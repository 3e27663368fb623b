"""The demo's clients: a producer that submits and cancels tasks, and an operator that resolves those in review.

Both use HTTP with deterministic idempotency keys, so a request that is retried after a server crash has one effect.
"""

import asyncio
import json
from collections.abc import Sequence
from typing import Any, Final, cast

import httpx
from psycopg import AsyncConnection

from orbit.demo.flights import Fate, Flight, fate_of, result_text_of
from orbit.model.codes import ErrorCode
from orbit.model.states import EffectPolicy, Resolution
from seapost.harness import DemoFailed

PAUSE_SECONDS: Final = 0.2
POLL_SECONDS: Final = 0.3
SUBMITTERS: Final = 6
ATTEMPTS_MAX: Final = 20
"""High enough that killed workers cannot exhaust a task's attempts."""

_UNCLEAR: Final = "select task_id, revision, input_json from orbit.tasks where state = 'needs_review'"


def resolution_of(number: int) -> Resolution:
    """Return the outcome that the operator assigns to a flight in review."""
    return (Resolution.SUCCEEDED, Resolution.FAILED, Resolution.CANCELLED)[number % 3]


class Office:
    """Sends the requests of the producer or operator, retrying until they are answered.

    Args:
        client: configured with the base URL and token.
    """

    def __init__(self, client: httpx.AsyncClient) -> None:
        self._client = client

    async def ask(self, path: str, body: str, *, key: str | None = None) -> tuple[int, dict[str, Any]]:
        """Post a body, retrying with the same key while the server is unavailable; return the status and response."""
        headers = {"Content-Type": "application/json"} | ({} if key is None else {"Idempotency-Key": key})
        while True:
            try:
                answer = await self._client.post(path, content=body, headers=headers)
            except httpx.TransportError:
                await asyncio.sleep(PAUSE_SECONDS)
                continue
            if answer.status_code == httpx.codes.SERVICE_UNAVAILABLE:
                await asyncio.sleep(PAUSE_SECONDS)
                continue
            return answer.status_code, cast("dict[str, Any]", answer.json())


class UnexpectedAnswer(DemoFailed):
    """The server rejected a request that should have succeeded."""


async def produce(office: Office, flights: Sequence[Flight], *, seconds: float) -> None:
    """Submit all flights concurrently over `seconds`, and cancel those that never departed.

    Raises:
        UnexpectedAnswer: a submission or a cancellation was refused.
    """
    loop = asyncio.get_running_loop()
    started = loop.time()
    line = iter(enumerate(flights))

    async def submit_in_turn() -> None:
        for position, flight in line:
            await asyncio.sleep(max(0.0, started + position * seconds / len(flights) - loop.time()))
            await _submit(office, flight)

    async with asyncio.TaskGroup() as group:
        for _ in range(SUBMITTERS):
            group.create_task(submit_in_turn())


async def _submit(office: Office, flight: Flight) -> None:
    fate = fate_of(flight.task_input)
    body = {
        "queue": flight.queue,
        "input": flight.task_input,
        "effect_policy": EffectPolicy.UNSAFE if fate is Fate.REVIEWED else EffectPolicy.SAFE,
        "max_attempts": ATTEMPTS_MAX,
    }
    status, task = await office.ask("/v1/tasks", json.dumps(body), key=f"submit-{flight.number}")
    if status != httpx.codes.CREATED:
        raise UnexpectedAnswer(f"submission of flight {flight.number}: {task}")
    if fate is Fate.CANCELLED:
        await _cancel(office, task["task_id"], task["revision"])


async def _cancel(office: Office, task_id: str, revision: int) -> None:
    """Cancel a task, retrying with the current revision after a conflict."""
    while True:
        body = json.dumps({"expected_revision": revision, "reason": "the flight was cancelled"})
        status, answer = await office.ask(f"/v1/tasks/{task_id}/cancel", body, key=f"cancel-{task_id}-{revision}")
        if status == httpx.codes.OK:
            return
        if answer.get("code") != ErrorCode.REVISION_CONFLICT:
            raise UnexpectedAnswer(f"cancellation of {task_id}: {answer}")
        revision = int(answer["current_revision"])


async def review(office: Office, observer: AsyncConnection[Any]) -> None:
    """Resolve every task that needs review, until cancelled.

    Raises:
        UnexpectedAnswer: a resolution was rejected.
    """
    while True:
        rows = await (await observer.execute(_UNCLEAR)).fetchall()
        for task_id, revision, input_json in rows:
            await _resolve(office, str(task_id), int(revision), json.loads(input_json))
        await asyncio.sleep(POLL_SECONDS)


async def _resolve(office: Office, task_id: str, revision: int, task_input: dict[str, str | int]) -> None:
    outcome = resolution_of(int(task_input["number"]))
    result = f'"result":{result_text_of(task_input)},' if outcome is Resolution.SUCCEEDED else ""
    body = f'{{"expected_revision":{revision},"outcome":"{outcome}",{result}"reason":"looked into the outbox"}}'
    status, answer = await office.ask(f"/v1/tasks/{task_id}/resolve", body, key=f"resolve-{task_id}-{revision}")
    if status != httpx.codes.OK:
        raise UnexpectedAnswer(f"resolution of {task_id}: {answer}")
