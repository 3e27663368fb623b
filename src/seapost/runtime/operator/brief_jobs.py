"""Runs a redelivery job within a web request. No process would resume it, so it ends with the request."""

from contextlib import suppress
from datetime import timedelta
from time import monotonic
from typing import Final
from uuid import UUID

from seapost.model.redelivery import RedeliveryJob, RedeliveryOptions, RedeliveryPreview
from seapost.runtime.operator.redelivery import Redelivery

ABANDONED_AFTER: Final = timedelta(minutes=10)
_OPTIONS: Final = RedeliveryOptions(wait_seconds=2)


class _OutOfTime(Exception):
    pass


async def run_briefly(
    jobs: Redelivery,
    preview: RedeliveryPreview,
    *,
    key: str,
    case: str,
    seconds: float,
    authorization: UUID | None = None,
) -> RedeliveryJob:
    """Cancel the job if it waits or takes too long. Afterwards cancel those whose requests died long ago."""
    deadline, left = monotonic() + seconds, preview.total

    def progress(count: int) -> None:
        nonlocal left
        if (left := left - count) > 0 and monotonic() >= deadline:
            raise _OutOfTime

    job = None
    with suppress(_OutOfTime):
        job = await jobs.run(
            preview, key=key, case=case, authorization=authorization, options=_OPTIONS, progress=progress
        )
    if job is None or job.state == "running":
        job = await jobs.cancel(key)
    for one in await jobs.jobs():
        is_old = one.state == "running" and one.started_at < job.started_at - ABANDONED_AFTER
        if is_old and one.idempotency_key.startswith(("admin-", "console-")):
            await jobs.cancel(one.idempotency_key)
    return job
