"""The server's task operations, which take and return exact JSON text (section 14).

Every change is one SQL function call (LCK-14). After the commit, pulls that wait for the queue's results are woken
(WSS-17); in fenced mode, the response then waits for the flush. No task state is kept in the process, so several
servers can share a database.
"""

from __future__ import annotations

import json
from collections.abc import Awaitable, Callable, Sequence
from datetime import datetime
from typing import TYPE_CHECKING, Any, Final

from psycopg import AsyncConnection

from orbit.access.token import TokenDigest, new_secret
from orbit.model.codes import ErrorCode
from orbit.model.errors import OrbitError
from orbit.model.limits import RECOVERED_PER_CLAIM_MAX, WORKER_CLAIM_MAX
from orbit.store import tasks as store
from orbit.store.answer import Answer, Settled
from orbit.tasks.exact_text import checked_text
from orbit.tasks.fence import CommitMode, FlushFence
from orbit.tasks.floors import ClaimFloors
from orbit.wire.times import time_text

if TYPE_CHECKING:
    from orbit.journal.wake import WakeHub
    from orbit.store.database import Database

RECOVERY_BATCH: Final = 256
"""How many lost attempts `recover` fetches per query."""


class Tasks:
    """All operations on tasks and attempts.

    Args:
        database: its sessions must commit as `commit_mode` says (`fence.session_dsn`).
        wakes: notifies waiting pulls of new results.
        commit_mode: whether each result is flushed separately or at the shared fence.
        may_recover: false while workers have not had time to renew their leases after an outage (TSK-12).

    Every method raises OrbitError with the codes of section 20 that the specification names for the operation.
    """

    def __init__(
        self,
        database: Database,
        wakes: WakeHub,
        commit_mode: CommitMode = CommitMode.PLAIN,
        may_recover: Callable[[], Awaitable[bool]] | None = None,
    ) -> None:
        self._may_recover = may_recover
        self._database = database
        self._wakes = wakes
        self._fence = FlushFence(database) if commit_mode is CommitMode.FENCED else None
        self._floors = ClaimFloors()

    async def submit(
        self,
        token: TokenDigest,
        *,
        queue: str,
        input_json: str,
        effect_policy: str | None = None,
        max_attempts: int | None = None,
        start_at: datetime | None = None,
        idempotency_key: str,
        request_sha256: str,
    ) -> Answer:
        """Submit a task; 201 with its body."""
        exact = checked_text(input_json, ErrorCode.REQUEST_TOO_LARGE)
        order = store.Submission(queue, exact, effect_policy, max_attempts, idempotency_key, request_sha256, start_at)
        return await self._database.run(lambda connection: store.submit(connection, token.sha256, order))

    async def get(self, token: TokenDigest, *, task_id: str) -> str:
        """Return the body of a task; in fenced mode, only after that state is on disk."""
        body = await self._database.run(lambda connection: store.get(connection, token.sha256, task_id))
        await self.on_disk()
        return body

    async def claim(self, token: TokenDigest, *, queue: str, worker_id: str, maximum: int) -> str:
        """Start up to `maximum` attempts. If there is none to start, recover the queue's lost ones (TSK-12).

        Returns:
            The response body, with the lease secrets, which are not stored.
        """
        if not 1 <= maximum <= WORKER_CLAIM_MAX:
            raise OrbitError(ErrorCode.VALIDATION_FAILED, f"max must be 1 to {WORKER_CLAIM_MAX}")
        secrets, digests = zip(*(new_secret() for _ in range(maximum)), strict=True)
        key = (token.sha256, queue)
        bound = self._floors.bound(key)
        claimed, max_running = await self._claim(token, queue, worker_id, digests, bound)
        if not claimed:
            lost = await self._database.run(
                lambda connection: store.expired(connection, RECOVERED_PER_CLAIM_MAX, token.sha256, queue)
            )
            if await self._recover_each(lost) or (bound is not None and self._floors.may_rescan(key)):
                claimed, max_running = await self._claim(token, queue, worker_id, digests, None)
        items = (_claim_body(task, secret) for task, secret in zip(claimed, secrets, strict=False))
        end = "]}" if max_running is None else f'],"max_running":{max_running}}}'
        return '{"items":[' + ",".join(items) + end

    async def heartbeat(
        self, token: TokenDigest, *, attempt_id: str, secret_sha256: bytes, progress_json: str | None = None
    ) -> datetime:
        """Set the deadline of an attempt to now plus the queue's lease duration, and return it."""
        return await self._database.run(
            lambda connection: store.heartbeat(connection, token.sha256, attempt_id, secret_sha256, progress_json)
        )

    async def confirm(
        self,
        token: TokenDigest,
        *,
        attempt_id: str,
        secret_sha256: bytes,
        outcome: str,
        effect: str = "none",
        retryable: bool = False,
        result_json: str | None = None,
    ) -> Answer:
        """Confirm the result of an attempt; 200 with the receipt, which is the original one for a retry (SRC-08)."""
        exact = None if result_json is None else checked_text(result_json, ErrorCode.RESULT_TOO_LARGE)
        order = store.Confirmation(attempt_id, secret_sha256, outcome, effect, retryable, exact)
        return await self._settle(lambda connection: store.confirm(connection, token.sha256, order))

    async def submit_batch(self, token: TokenDigest, orders: Sequence[store.Submission]) -> list[Answer | OrbitError]:
        """Submit tasks that `read_batch` has checked; a refused one does not affect the others (TSK-11)."""
        return await self._database.run(lambda connection: store.submit_batch(connection, token.sha256, orders))

    async def confirm_batch(
        self, token: TokenDigest, orders: Sequence[store.Confirmation]
    ) -> list[Answer | OrbitError]:
        """Confirm results that `read_batch` has checked; a refused one does not affect the others (TSK-11)."""
        try:
            outcomes = await self._database.run(
                lambda connection: store.confirm_batch(connection, token.sha256, orders)
            )
            wakes = {one.wake_queue_id: one.application_ids for one in outcomes if not isinstance(one, OrbitError)}
            for queue_id, application_ids in wakes.items():
                self._wakes.wake_queue(queue_id, application_ids)
            return [one if isinstance(one, OrbitError) else one.answer for one in outcomes]
        finally:
            await self.on_disk()

    async def cancel(
        self,
        token: TokenDigest,
        *,
        task_id: str,
        expected_revision: int | None,
        reason: str | None = None,
        idempotency_key: str,
        request_sha256: str,
    ) -> Answer:
        """Cancel a task; 200 with its body."""
        order = store.Cancellation(task_id, expected_revision, reason, idempotency_key, request_sha256)
        return await self._settle(lambda connection: store.cancel(connection, token.sha256, order))

    async def resolve(
        self,
        token: TokenDigest,
        *,
        task_id: str,
        expected_revision: int,
        outcome: str,
        result_json: str | None,
        result_given: bool,
        reason: str,
        idempotency_key: str,
        request_sha256: str,
    ) -> Answer:
        """Give a task that needs review its authoritative result; 200 with its body.

        Without a result (`result_given` false), a success has null and other outcomes keep the earlier one (TSK-18).
        """
        exact = checked_text("null" if result_json is None else result_json, ErrorCode.RESULT_TOO_LARGE)
        order = store.ResolutionOrder(
            task_id, expected_revision, outcome, exact, result_given, reason, idempotency_key, request_sha256
        )
        return await self._settle(lambda connection: store.resolve(connection, token.sha256, order))

    async def rerun(self, token: TokenDigest, order: store.Rerun, *, in_batch: bool = False) -> Answer:
        """Queue a task in `needs_review` or `failed` again; 200 with its body."""
        return await self._settle(lambda connection: store.rerun(connection, token.sha256, order, in_batch=in_batch))

    async def rerun_batch(self, token: TokenDigest, orders: Sequence[store.Rerun]) -> list[Answer | OrbitError]:
        """Rerun tasks in order, each in its own transaction, so that no queue stays locked for the whole batch."""
        outcomes: list[Answer | OrbitError] = []
        for order in orders:
            try:
                outcomes.append(await self.rerun(token, order, in_batch=True))
            except OrbitError as error:
                if error.code not in store.RERUN_REFUSALS:
                    raise
                outcomes.append(error)
        return outcomes

    async def recover(self) -> int:
        """Recover the lost attempts of the whole database (TSK-12); returns how many there were.

        An attempt whose rows stay locked is left for the next time.
        """
        recovered = 0
        while True:
            lost = await self._database.run(lambda connection: store.expired(connection, RECOVERY_BATCH))
            done = await self._recover_each(lost)
            recovered += done
            if done == 0 or len(lost) < RECOVERY_BATCH:
                return recovered

    async def _recover_each(self, attempt_ids: Sequence[str]) -> int:
        if self._may_recover is not None and not await self._may_recover():
            return 0
        recovered = 0
        for attempt_id in attempt_ids:
            try:
                recovery = await self._database.run(
                    lambda connection, attempt_id=attempt_id: store.recover(connection, attempt_id)
                )
            except OrbitError as error:
                if error.code is not ErrorCode.SERVICE_BUSY:
                    raise
                continue
            self._wakes.wake_queue(recovery.wake_queue_id, recovery.application_ids)
            recovered += recovery.recovered
        return recovered

    async def _claim(
        self, token: TokenDigest, queue: str, worker_id: str, digests: Sequence[bytes], bound: datetime | None
    ) -> tuple[list[store.ClaimedTask], int | None]:
        order = store.WorkerClaim(queue, worker_id, len(digests), digests, bound)
        claimed, max_running = await self._database.run(lambda connection: store.claim(connection, token.sha256, order))
        first = claimed[0].available_at if claimed else None
        self._floors.note((token.sha256, queue), bounded=bound is not None, first=first)
        return claimed, max_running

    async def _settle(self, work: Callable[[AsyncConnection[Any]], Awaitable[Settled]]) -> Answer:
        """Commit a result, wake the waiting pulls, and return the response once the result is on disk.

        An error also waits for the flush, because it reveals state that a crash must not undo.
        """
        try:
            settled = await self._database.run(work)
            self._wakes.wake_queue(settled.wake_queue_id, settled.application_ids)
            return settled.answer
        finally:
            await self.on_disk()

    async def on_disk(self) -> None:
        """Return when every result that has been read so far is flushed."""
        if self._fence is not None:
            await self._fence.passed()


def _claim_body(task: store.ClaimedTask, secret: str) -> str:
    head = json.dumps(
        {
            "task_id": task.task_id,
            "attempt_id": task.attempt_id,
            "number": task.number,
            "lease_secret": secret,
            "lease_expires_at": time_text(task.lease_expires_at),
        },
        separators=(",", ":"),
    )
    return f'{head[:-1]},"input":{task.input_json}}}'
