"""Checks claimed jobs against the concurrency limits that this worker's code declares (TSK-31).

A task with `limit=2, per="account"` runs at most two jobs at once for each account. Each job stores a *limit key* for
that when it is enqueued, and the database stores the number that a worker declared last. The claim enforces the limit
from those two, so it can block a job without reading its arguments.

A deployment may have changed the key or the number since. So after a claim, the worker sends its own to
`limit_confirm_v1`, which corrects the stored ones and releases the jobs that are then over their limit.

`claim.py` passes every claim of a task queue through `LimitCheck.allowed`. A `Claim` is one leased job, its `envelope`
is the job's stored JSON, and its `Fence` identifies the lease. An empty key means that the task has no limit.
"""

import asyncio
from collections.abc import Mapping, Sequence
from functools import partial

from seapost.dispatcher.context import Context
from seapost.model.delivery import Claim, Fence
from seapost.model.limits import Limits, has_stored_key
from seapost.store import delivery


class LimitCheck:
    """The check for one destination. If no task has a limit, it normally costs one statement, after the first job."""

    def __init__(self, context: Context, destination: str, limits: Limits) -> None:
        self._context, self._destination, self._limits = context, destination, limits
        self._sent_numbers: Mapping[str, int] | None = None
        # A job may still have a limit key from an earlier deployment. Assume so until the database says otherwise.
        self._queue_has_keys = True

    async def allowed(self, connection: delivery.Connection, claims: list[Claim]) -> list[Claim]:
        """Return the claims that may start, and release the others.

        A job's key is unknown until Django has imported its task. Such a job passes, and is checked on its thread.
        """
        loop, keys = asyncio.get_running_loop(), dict[Fence, str]()
        for claim in claims:
            if (key := self._limits.key_of(claim.envelope)) is None:
                self._limits.late_checks[claim.fence.event_id] = partial(self._allows, loop, claim)
            elif self._needs_check(claim, key):
                keys[claim.fence] = key
        if self._sent_numbers is None and not (claims or self._limits.numbers):
            return claims
        if not keys and self._limits.numbers == self._sent_numbers:
            return claims
        refused = await self._refused(connection, keys, releases=True)
        return [claim for claim in claims if claim.fence not in refused]

    def forget(self, claims: Sequence[Claim]) -> None:
        """Drop the postponed checks of these claims, which have been settled."""
        if self._limits.late_checks:
            for claim in claims:
                self._limits.late_checks.pop(claim.fence.event_id, None)

    def _needs_check(self, claim: Claim, key: str) -> bool:
        return bool(key) or self._queue_has_keys or has_stored_key(claim.envelope)

    async def _refused(self, connection: delivery.Connection, keys: dict[Fence, str], *, releases: bool) -> set[Fence]:
        numbers = self._limits.numbers
        allowed, self._queue_has_keys = await delivery.confirm_limits(
            connection, destination=self._destination, numbers=numbers, keys=keys, releases=releases
        )
        self._sent_numbers = numbers
        return {fence for fence in keys if fence.event_id not in allowed}

    def _allows(self, loop: asyncio.AbstractEventLoop, claim: Claim) -> bool:
        """Make the postponed check. It runs on the job's thread, and asks the database through the event loop.

        A refused job is not released here, but when its outcome is stored. If the job has only one attempt, that also
        takes back the record that it has started (`starts.py`).
        """
        key = self._limits.key_of(claim.envelope)
        if key is None or not self._needs_check(claim, key):
            return True

        async def ask() -> bool:
            async with self._context.session() as connection:
                return not await self._refused(connection, {claim.fence: key}, releases=False)

        try:
            return asyncio.run_coroutine_threadsafe(ask(), loop).result(self._context.settings.database_seconds_max)
        except Exception:  # noqa: BLE001 - the next claim knows the task, and reports a database that is still away
            return False
