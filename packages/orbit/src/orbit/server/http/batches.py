"""The endpoints that submit, confirm or rerun several tasks in one request (TSK-11)."""

import json
from collections.abc import Sequence
from dataclasses import replace

from fastapi import Request, Response

from orbit.access.token import secret_digest
from orbit.model.codes import ErrorCode
from orbit.model.errors import OrbitError
from orbit.server.http.answering import ok, problem_members
from orbit.server.http.body import read_body
from orbit.server.http.parsing import read_caller
from orbit.store.answer import Answer
from orbit.store.tasks import Confirmation, Rerun, Submission
from orbit.tasks.service import Tasks
from orbit.wire.batches import ConfirmBatch, ConfirmItem, RerunBatch, RerunItem, SubmitBatch, SubmitItem, read_batch


class BatchEndpoints:
    """A malformed batch is refused whole; a well-formed one gets an outcome per item."""

    def __init__(self, tasks: Tasks) -> None:
        self._tasks = tasks

    async def submit(self, request: Request) -> Response:
        """Submit tasks."""
        items = read_batch(SubmitItem, await read_body(request, bytes_max=SubmitBatch.bytes_max))
        orders = [
            Submission(
                one.body.queue,
                one.body.input,
                one.body.effect_policy,
                one.body.max_attempts,
                one.body.idempotency_key,
                one.fingerprint,
                one.body.start_time,
            )
            for one in items
        ]
        token = read_caller(request)
        outcomes = await self._tasks.submit_batch(token, orders)
        conflicts = {
            index: replace(orders[index], request_sha256=items[index].equivalent_fingerprint)
            for index, one in enumerate(outcomes)
            if isinstance(one, OrbitError) and one.code is ErrorCode.IDEMPOTENCY_CONFLICT
        }
        if conflicts:
            repeats = await self._tasks.submit_batch(token, list(conflicts.values()))
            for index, one in zip(conflicts, repeats, strict=True):
                outcomes[index] = one
        return _outcomes(request, "task", outcomes)

    async def confirm(self, request: Request) -> Response:
        """Confirm attempts."""
        items = read_batch(ConfirmItem, await read_body(request, bytes_max=ConfirmBatch.bytes_max))
        orders = [
            Confirmation(
                one.body.attempt_id,
                secret_digest(one.body.lease_secret),
                one.body.outcome,
                one.body.effect or "none",
                bool(one.body.retryable),
                one.body.result,
            )
            for one in items
        ]
        return _outcomes(request, "receipt", await self._tasks.confirm_batch(read_caller(request), orders))

    async def rerun(self, request: Request) -> Response:
        """Rerun tasks."""
        items = read_batch(RerunItem, await read_body(request, bytes_max=RerunBatch.bytes_max))
        orders = [
            Rerun(
                one.body.task_id, one.body.expected_revision, one.body.reason, one.body.idempotency_key, one.fingerprint
            )
            for one in items
        ]
        return _outcomes(request, "task", await self._tasks.rerun_batch(read_caller(request), orders))


def _outcomes(request: Request, member: str, outcomes: Sequence[Answer | OrbitError]) -> Response:
    items = (
        f'{{"{member}":{one.body},"replayed":{json.dumps(one.replayed)},"problem":null}}'
        if isinstance(one, Answer)
        else json.dumps({member: None, "replayed": False, "problem": problem_members(request.scope, one)})
        for one in outcomes
    )
    return ok('{"items":[' + ",".join(items) + "]}")
