"""Calls of the task functions: one function, one transaction, one round trip (LCK-14)."""

from collections.abc import Sequence
from dataclasses import astuple, dataclass, fields
from datetime import datetime
from typing import Any

from psycopg import AsyncConnection

from orbit.model.codes import CODE_OF_SQLSTATE, ErrorCode
from orbit.model.errors import OrbitError
from orbit.store.answer import Answer, Settled
from orbit.store.calls import call

CONFIRMED_STATUS = 200
SUBMITTED_STATUS = 201
RERUN_REFUSALS = frozenset(
    {
        ErrorCode.TASK_NOT_FOUND,
        ErrorCode.TASK_STATE_CONFLICT,
        ErrorCode.REVISION_CONFLICT,
        ErrorCode.IDEMPOTENCY_CONFLICT,
        ErrorCode.APPLICATION_QUOTA_EXCEEDED,
    }
)
"""Errors that concern one task, so that a bulk rerun continues with the next."""


@dataclass(frozen=True, slots=True)
class Submission:
    """The arguments of `task_submit_v2` other than the token; None selects the default."""

    queue: str
    input_json: str
    effect_policy: str | None
    max_attempts: int | None
    idempotency_key: str
    request_sha256: str
    start_at: datetime | None = None


@dataclass(frozen=True, slots=True)
class Cancellation:
    """The arguments of `task_cancel_v1` other than the token."""

    task_id: str
    expected_revision: int | None
    reason: str | None
    idempotency_key: str
    request_sha256: str


@dataclass(frozen=True, slots=True)
class Rerun:
    """The arguments of `task_rerun_v2` other than the token."""

    task_id: str
    expected_revision: int
    reason: str
    idempotency_key: str
    request_sha256: str


@dataclass(frozen=True, slots=True)
class ResolutionOrder:
    """The arguments of `task_resolve_v1` other than the token; `result_given` tells omitted from null (TSK-18)."""

    task_id: str
    expected_revision: int
    outcome: str
    result_json: str | None
    result_given: bool
    reason: str
    idempotency_key: str
    request_sha256: str


@dataclass(frozen=True, slots=True)
class Confirmation:
    """The arguments of `attempt_confirm_v3` other than the token; `result_json` is None if there is no result."""

    attempt_id: str
    secret_sha256: bytes
    outcome: str
    effect: str
    retryable: bool
    result_json: str | None


@dataclass(frozen=True, slots=True)
class WorkerClaim:
    """The arguments of `task_claim_v2` other than the token.

    Attributes:
        secrets_sha256: one digest for each attempt that the claim may begin.
        available_from: tasks that became available earlier are skipped; None means no bound.
    """

    queue: str
    worker_id: str
    max_tasks: int
    secrets_sha256: Sequence[bytes]
    available_from: datetime | None


@dataclass(frozen=True, slots=True)
class ClaimedTask:
    """A task claimed by a worker.

    Attributes:
        line: position in the claim, from 1; the secret with this number belongs to it.
        available_at: since when the task could be claimed; if applications take turns, since when the queue's oldest
            ready task could.
        input_json: exact text of the input.
    """

    line: int
    task_id: str
    attempt_id: str
    number: int
    lease_expires_at: datetime
    available_at: datetime
    input_json: str


@dataclass(frozen=True, slots=True)
class Recovery:
    """The outcome of recovering an attempt; the optional fields are None if it no longer needed recovery."""

    recovered: bool
    event_type: str | None
    sequence: int | None
    wake_queue_id: str | None
    application_ids: Sequence[str | None]


async def submit(connection: AsyncConnection[Any], token_sha256: bytes, order: Submission) -> Answer:
    """Submit a task (TX-01)."""
    rows = await call(
        connection,
        "select response_status, response_json, replayed, wake_queue_id"
        " from orbit.task_submit_v2(%s, %s, %s, %s, %s, %s, %s, %s)",
        (
            token_sha256,
            order.queue,
            order.input_json,
            order.effect_policy,
            order.max_attempts,
            order.idempotency_key,
            order.request_sha256,
            order.start_at,
        ),
    )
    return _settled(rows).answer


async def get(connection: AsyncConnection[Any], token_sha256: bytes, task_id: str) -> str:
    """Read the body of a task (TX-15)."""
    ((body,),) = await call(connection, "select orbit.task_get_v1(%s, %s)", (token_sha256, task_id))
    return body


async def cancel(connection: AsyncConnection[Any], token_sha256: bytes, order: Cancellation) -> Settled:
    """Cancel a task (TX-04)."""
    rows = await call(
        connection,
        "select response_status, response_json, replayed, wake_queue_id, orbit.task_applications_v1(array[%s], null)"
        " from orbit.task_cancel_v1(%s, %s, %s, %s, %s, %s)",
        (
            order.task_id,
            token_sha256,
            order.task_id,
            order.expected_revision,
            order.reason,
            order.idempotency_key,
            order.request_sha256,
        ),
    )
    return _settled(rows)


async def resolve(connection: AsyncConnection[Any], token_sha256: bytes, order: ResolutionOrder) -> Settled:
    """Give a task its authoritative result (TX-05)."""
    rows = await call(
        connection,
        "select response_status, response_json, replayed, wake_queue_id, orbit.task_applications_v1(array[%s], null)"
        " from orbit.task_resolve_v1(%s, %s, %s, %s, %s, %s, %s, %s, %s)",
        (
            order.task_id,
            token_sha256,
            order.task_id,
            order.expected_revision,
            order.outcome,
            order.result_json,
            order.result_given,
            order.reason,
            order.idempotency_key,
            order.request_sha256,
        ),
    )
    return _settled(rows)


async def rerun(connection: AsyncConnection[Any], token_sha256: bytes, order: Rerun, *, in_batch: bool) -> Settled:
    """Queue a task in `needs_review` or `failed` again (TSK-22)."""
    rows = await call(
        connection,
        "select response_status, response_json, replayed, wake_queue_id"
        " from orbit.task_rerun_v2(%s, %s, %s, %s, %s, %s, %s)",
        (token_sha256, *astuple(order), in_batch),
    )
    return _settled(rows)


async def confirm(connection: AsyncConnection[Any], token_sha256: bytes, order: Confirmation) -> Settled:
    """Confirm the result of an attempt (TX-03)."""
    ((body, replayed, *wake),) = await call(
        connection,
        "select response_json, replayed, wake_queue_id, orbit.task_applications_v1(null, array[%s])"
        " from orbit.attempt_confirm_v3(%s, %s, %s, %s, %s, %s, %s)",
        (
            order.attempt_id,
            token_sha256,
            order.attempt_id,
            order.secret_sha256,
            order.outcome,
            order.effect,
            order.retryable,
            order.result_json,
        ),
    )
    return Settled(Answer(CONFIRMED_STATUS, body, replayed), *wake)


async def submit_batch(
    connection: AsyncConnection[Any], token_sha256: bytes, orders: Sequence[Submission]
) -> list[Answer | OrbitError]:
    """Submit several tasks (TSK-11); one outcome each, in their order."""
    rows = await call(
        connection,
        "select response_json, replayed, error_state, error_message from orbit.task_submit_batch_v2("
        "%s, %b::text[], %b::text[], %s::text[], %s::integer[], %b::text[], %b::text[], %s::timestamptz[])",
        (token_sha256, *_columns(Submission, orders)),
    )
    return [
        Answer(SUBMITTED_STATUS, body, replayed) if state is None else OrbitError(CODE_OF_SQLSTATE[state], message)
        for body, replayed, state, message in rows
    ]


async def confirm_batch(
    connection: AsyncConnection[Any], token_sha256: bytes, orders: Sequence[Confirmation]
) -> list[Settled | OrbitError]:
    """Confirm several attempts (TSK-11); one outcome each, in their order."""
    rows = await call(
        connection,
        "select response_json, replayed, error_state, wake_queue_id,"
        " (select orbit.task_applications_v1(null, %b::text[])) from orbit.attempt_confirm_batch_v3("
        "%s, %b::text[], %b::bytea[], %b::text[], %b::text[], %b::boolean[], %b::text[])",
        ([order.attempt_id for order in orders], token_sha256, *_columns(Confirmation, orders)),
    )
    return [
        Settled(Answer(CONFIRMED_STATUS, body, replayed), *wake)
        if state is None
        else OrbitError(CODE_OF_SQLSTATE[state])
        for body, replayed, state, *wake in rows
    ]


def _columns(kind: type[Submission | Confirmation], orders: Sequence[object]) -> list[list[object]]:
    """One array per field; the fields are in the order of the SQL function's parameters."""
    return [[getattr(order, field.name) for order in orders] for field in fields(kind)]


async def heartbeat(
    connection: AsyncConnection[Any], token_sha256: bytes, attempt_id: str, secret_sha256: bytes, progress: str | None
) -> datetime:
    """Renew the lease of an attempt (TX-07) and return the new deadline."""
    ((deadline,),) = await call(
        connection,
        "select orbit.attempt_heartbeat_v2(%s, %s, %s, %s)",
        (token_sha256, attempt_id, secret_sha256, progress),
    )
    return deadline


async def claim(
    connection: AsyncConnection[Any], token_sha256: bytes, order: WorkerClaim
) -> tuple[list[ClaimedTask], int | None]:
    """Begin attempts (TX-02). Return the tasks, in order, and the queue's limit if that left one waiting."""
    rows = await call(
        connection,
        "select i, task_id, attempt_id, number, lease_expires_at, available_at, input_json, max_running"
        " from orbit.task_claim_v2(%s, %s, %s, %s, %b, %s)",
        (
            token_sha256,
            order.queue,
            order.worker_id,
            order.max_tasks,
            list(order.secrets_sha256),
            order.available_from,
        ),
    )
    return [ClaimedTask(*row[:-1]) for row in rows if row[0] is not None], rows[0][-1] if rows else None


async def expired(
    connection: AsyncConnection[Any], limit: int, token_sha256: bytes | None = None, queue: str | None = None
) -> list[str]:
    """List the IDs of attempts with an expired lease, in one queue or, without token and queue, in the database."""
    rows = await call(connection, "select * from orbit.attempt_expired_v1(%s, %s, %s)", (token_sha256, queue, limit))
    return [attempt_id for (attempt_id,) in rows]


async def recover(connection: AsyncConnection[Any], attempt_id: str) -> Recovery:
    """Recover the task of one lost attempt (TX-06)."""
    (row,) = await call(
        connection,
        "select recovered, event_type, sequence, wake_queue_id, orbit.task_applications_v1(null, array[%s])"
        " from orbit.attempt_recover_v1(%s)",
        (attempt_id, attempt_id),
    )
    return Recovery(*row)


async def fence(connection: AsyncConnection[Any]) -> None:
    """Return when all earlier commits are flushed to disk."""
    await call(connection, "select orbit.journal_fence_v1()")


def _settled(rows: Sequence[tuple[Any, ...]]) -> Settled:
    ((status, body, replayed, *wake),) = rows
    return Settled(Answer(status, body, replayed), *wake)
