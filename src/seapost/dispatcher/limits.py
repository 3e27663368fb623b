"""Applies the limits of this worker's code to the jobs that it has claimed (TSK-31).

A claim goes by the limit key that each job was enqueued with, and by the number that a worker declared last. So it can
block a job without reading it. A deployment may have changed both since, which `limit_confirm_v1` then corrects.
"""

import asyncio
from collections.abc import Mapping, Sequence
from functools import partial

from seapost.dispatcher.context import Context
from seapost.model.delivery import Claim, Fence
from seapost.model.limits import Limits, has_stored_key
from seapost.store import delivery


class LimitCheck:
    """That of one destination. Without limits, it sends one statement, after the first claim that takes a job."""

    def __init__(self, context: Context, destination: str, limits: Limits) -> None:
        self._context, self._destination, self._limits = context, destination, limits
        self._sent_numbers: Mapping[str, int] | None = None
        # An earlier worker may have given keys to jobs that were enqueued without one, and need none any more.
        self._queue_has_keys = True

    async def allowed(self, connection: delivery.Connection, claims: list[Claim]) -> list[Claim]:
        """Those that may start. The others have been released."""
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
        """These are settled."""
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
        """On the job's thread. A refused job is released with its outcome, which also removes its start record."""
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
