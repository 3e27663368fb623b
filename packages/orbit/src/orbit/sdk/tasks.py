"""The producer and worker operations (section 14), each built as a `Call`."""

from collections.abc import Callable
from datetime import datetime
from email.utils import parsedate_to_datetime
from typing import Any, Final
from uuid import UUID

from orbit.model.exact_json import DEPTH_AROUND_INPUT, raw_elements, raw_members, text_of
from orbit.model.limits import UNCOUNTED_ATTEMPTS_MAX, WORKER_CLAIM_MAX
from orbit.sdk.addresses import segment
from orbit.sdk.answers import RawAnswer, reading
from orbit.sdk.batches import start_text
from orbit.sdk.requests import Call, body_of, get, keyed, with_member
from orbit.sdk.values import Receipt, Task, TaskClaim
from orbit.wire.answers import AttemptLease, progress_of

ATTEMPTS: Final = "/v1/worker/attempts"


def submit(
    queue: str,
    input: Any,  # noqa: A002, ANN401 - part of the interface
    *,
    effect_policy: str | None = None,
    max_attempts: int = 3,
    start_at: datetime | None = None,
    idempotency_key: str | int | UUID | None = None,
) -> Call[Task]:
    """Submit a task. Pass `effect_policy="safe"` if it is safe to run more than once, and `start_at` to defer it.

    Without a policy, the task gets its queue's, which is initially `unsafe`.
    """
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
    """Renew an attempt's lease, and send its latest `report_progress`. Raises Conflict if the lease has been lost."""

    def read(body: Any) -> None:  # noqa: ANN401
        AttemptLease.model_validate(body)

    beat = renew(claim, progress_of(claim))
    return Call(beat.method, beat.path, read, body=beat.body)


def renew(claim: TaskClaim, progress: str | None = None) -> Call[float]:
    """A heartbeat that returns the seconds left on the lease, whatever the local clock says; 0 if unknown."""

    def read(answer: RawAnswer) -> float:
        deadline = datetime.fromisoformat(AttemptLease.model_validate_json(answer.text).lease_expires_at)
        date = answer.headers.get("Date")
        return 0.0 if date is None else (deadline - parsedate_to_datetime(date)).total_seconds()

    path = f"{ATTEMPTS}/{segment(claim.attempt_id)}/heartbeat"
    call = Call("POST", path, read, body=body_of({"lease_secret": claim.lease_secret}), raw=True)
    return call if progress is None else with_member(call, "progress", progress)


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


def outlives_stop(claim: TaskClaim) -> Call[bool]:
    """Whether the task has another attempt if this one reports a stop (TSK-24). Needs `tasks:read`."""

    def read(body: Any) -> bool:  # noqa: ANN401
        most = reading(Task)(body).max_attempts
        return most > 1 and claim.number < most + UNCOUNTED_ATTEMPTS_MAX  # a stop is free, or ten earlier ones were

    return get(f"/v1/tasks/{segment(claim.task_id)}", read)
