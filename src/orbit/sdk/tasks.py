"""The producer and worker operations (section 14), each built as a `Call`."""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime
from email.utils import parsedate_to_datetime
from typing import Any, Final

from orbit.model.exact_json import DEPTH_AROUND_INPUT, raw_elements, raw_members, text_of
from orbit.model.limits import WORKER_CLAIM_MAX
from orbit.sdk.addresses import segment
from orbit.sdk.answers import RawAnswer, reading
from orbit.sdk.batches import start_text
from orbit.sdk.requests import Call, body_of, get, keyed, with_member
from orbit.sdk.values import Receipt, Task, TaskClaim
from orbit.wire.answers import AttemptLease

ATTEMPTS: Final = "/v1/worker/attempts"


def submit(
    queue: str,
    input: Any,  # noqa: A002, ANN401 - part of the interface
    *,
    effect_policy: str = "unsafe",
    max_attempts: int = 3,
    start_at: datetime | None = None,
    idempotency_key: str | None = None,
) -> Call[Task]:
    """Submit a task. Pass `effect_policy="safe"` if it is safe to run more than once, and `start_at` to defer it."""
    members = {
        "queue": queue,
        "effect_policy": effect_policy,
        "max_attempts": max_attempts,
        "start_at": start_text(start_at),
    }
    call = keyed("/v1/tasks", reading(Task), members, idempotency_key)
    return with_member(call, "input", text_of(input))


def claim_tasks(
    queue: str, worker_id: str, most: int, on_limit: Callable[[int], None] | None = None
) -> Call[list[TaskClaim]]:
    """Claim ready tasks. Not idempotent: if the response is lost, the leases expire.

    `on_limit` gets the queue's `max_running` if that left a task waiting.
    """

    def read(answer: RawAnswer) -> list[TaskClaim]:
        body = raw_members(answer.text, around=DEPTH_AROUND_INPUT)
        if on_limit is not None and body.get("max_running", "").isdecimal():
            on_limit(int(body["max_running"]))
        return [TaskClaim.from_text(item) for item in raw_elements(body["items"], WORKER_CLAIM_MAX)]

    members = {"queue": queue, "worker_id": worker_id, "max": most}
    return Call("POST", "/v1/worker/claims", read, body=body_of(members), repeatable=False, raw=True)


def heartbeat(claim: TaskClaim) -> Call[None]:
    """Renew an attempt's lease. Raises Conflict if the lease has been lost."""

    def read(body: Any) -> None:  # noqa: ANN401
        AttemptLease.model_validate(body)

    path = f"{ATTEMPTS}/{segment(claim.attempt_id)}/heartbeat"
    return Call("POST", path, read, body=body_of({"lease_secret": claim.lease_secret}))


def renew(claim: TaskClaim) -> Call[float]:
    """A heartbeat that returns the seconds left on the lease, whatever the local clock says; 0 if unknown."""

    def read(answer: RawAnswer) -> float:
        deadline = datetime.fromisoformat(AttemptLease.model_validate_json(answer.text).lease_expires_at)
        date = answer.headers.get("Date")
        return 0.0 if date is None else (deadline - parsedate_to_datetime(date)).total_seconds()

    beat = heartbeat(claim)
    return Call(beat.method, beat.path, read, body=beat.body, raw=True)


def confirm(
    claim: TaskClaim,
    *,
    outcome: str,
    effect: str = "none",
    retryable: bool = False,
    result: Any = None,  # noqa: ANN401 - any JSON value
    result_text: str | None = None,
) -> Call[Receipt]:
    """Confirm an attempt, optionally with a `result` value or a `result_text` to store byte for byte.

    An identical retry returns the same receipt; different content raises Conflict. On return, the result and its
    notification are durable.
    """
    if result is not None and result_text is not None:
        raise ValueError("pass either result or result_text, not both")
    members = {"lease_secret": claim.lease_secret, "outcome": outcome, "effect": effect, "retryable": retryable}
    call = Call("POST", f"{ATTEMPTS}/{segment(claim.attempt_id)}/result", reading(Receipt), body=body_of(members))
    text = text_of(result) if result is not None else result_text
    return call if text is None else with_member(call, "result", text)


def attempts_left(claim: TaskClaim) -> Call[int]:
    """How many attempts the task has after this one. Needs `tasks:read`."""
    return get(f"/v1/tasks/{segment(claim.task_id)}", lambda body: reading(Task)(body).max_attempts - claim.number)
