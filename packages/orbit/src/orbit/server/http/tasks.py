"""The endpoints of the task platform (section 14)."""

from functools import partial

from fastapi import Request, Response

from orbit.access.token import secret_digest
from orbit.model.codes import ErrorCode
from orbit.model.errors import OrbitError
from orbit.server.http.answering import IS_IDLE, answered, ok, path_id
from orbit.server.http.parsing import parse_keyed_request, parse_request, read_caller
from orbit.store.tasks import Rerun
from orbit.tasks.service import Tasks
from orbit.wire import bodies
from orbit.wire.times import time_text

TASKS = "/v1/tasks"


class TaskEndpoints:
    """Submit, read, cancel, resolve and rerun tasks; claim, renew and confirm attempts."""

    def __init__(self, tasks: Tasks) -> None:
        self._tasks = tasks

    async def submit(self, request: Request) -> Response:
        """Submit a task."""
        parsed = await parse_keyed_request(request, bodies.TaskSubmit)
        submit = partial(
            self._tasks.submit,
            parsed.token,
            queue=parsed.body.queue,
            input_json=parsed.body.input,
            effect_policy=parsed.body.effect_policy,
            max_attempts=parsed.body.max_attempts,
            start_at=parsed.body.start_time,
            **parsed.identity,
        )
        try:
            answer = await submit()
        except OrbitError as error:
            if error.code is not ErrorCode.IDEMPOTENCY_CONFLICT:
                raise
            answer = await submit(request_sha256=parsed.given.equivalent_fingerprint)
        return answered(answer, TASKS, "task_id")

    async def get(self, request: Request) -> Response:
        """Read a task."""
        token = read_caller(request)
        return ok(await self._tasks.get(token, task_id=path_id(request, "task_id")))

    async def cancel(self, request: Request) -> Response:
        """Cancel a task."""
        parsed = await parse_keyed_request(request, bodies.TaskCancel)
        answer = await self._tasks.cancel(
            parsed.token,
            task_id=path_id(request, "task_id"),
            expected_revision=parsed.body.expected_revision,
            reason=parsed.body.reason,
            **parsed.identity,
        )
        return answered(answer)

    async def resolve(self, request: Request) -> Response:
        """Give a task in review its authoritative result."""
        parsed = await parse_keyed_request(request, bodies.TaskResolve)
        answer = await self._tasks.resolve(
            parsed.token,
            task_id=path_id(request, "task_id"),
            expected_revision=parsed.body.expected_revision,
            outcome=parsed.body.outcome,
            result_json=parsed.body.result,
            result_given="result" in parsed.body.model_fields_set,
            reason=parsed.body.reason,
            **parsed.identity,
        )
        return answered(answer)

    async def rerun(self, request: Request) -> Response:
        """Queue a task again."""
        parsed = await parse_keyed_request(request, bodies.TaskRerun)
        order = Rerun(path_id(request, "task_id"), parsed.body.expected_revision, parsed.body.reason, **parsed.identity)
        return answered(await self._tasks.rerun(parsed.token, order))

    async def claim(self, request: Request) -> Response:
        """Claim tasks for a worker."""
        parsed = await parse_request(request, bodies.WorkerClaim)
        body = parsed.body
        claimed = await self._tasks.claim(
            parsed.token, queue=body.queue, worker_id=body.worker_id, maximum=body.max or 1
        )
        request.scope[IS_IDLE] = claimed.startswith('{"items":[]')
        return ok(claimed)

    async def heartbeat(self, request: Request) -> Response:
        """Renew an attempt's lease."""
        parsed = await parse_request(request, bodies.AttemptHeartbeat)
        expires_at = await self._tasks.heartbeat(
            parsed.token,
            attempt_id=path_id(request, "attempt_id"),
            secret_sha256=secret_digest(parsed.body.lease_secret),
            progress_json=parsed.body.progress,
        )
        return ok(f'{{"lease_expires_at":"{time_text(expires_at)}"}}')

    async def confirm(self, request: Request) -> Response:
        """Confirm the result of an attempt."""
        parsed = await parse_request(request, bodies.AttemptConfirm)
        answer = await self._tasks.confirm(
            parsed.token,
            attempt_id=path_id(request, "attempt_id"),
            secret_sha256=secret_digest(parsed.body.lease_secret),
            outcome=parsed.body.outcome,
            effect=parsed.body.effect or "none",
            retryable=bool(parsed.body.retryable),
            result_json=parsed.body.result,
        )
        return answered(answer)
