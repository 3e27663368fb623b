"""Journal cleanup and the retention policy. Both work in batches and can be interrupted at any point."""

import asyncio
from collections import Counter
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Final

from orbit.journal.audit_export import write_batch
from orbit.model.errors import OrbitError
from orbit.store import retention as store
from orbit.store.database import Database
from seapost.errors import InvalidSetting

ACKED_SECONDS_DEFAULT: Final = 3600
BATCH_MIN: Final = 500
"""A smaller batch ends the round. Under load, more rows keep expiring, so an empty batch might never come."""
LARGE_BATCH_MIN: Final = 30
"""The same for batches that also stop at 64 MiB."""

Batches = AsyncIterator[dict[str, int]]


async def clean_journal(
    database: Database,
    namespace: str,
    *,
    before: int,
    expire_lagging: bool = False,
    dry_run: bool = False,
    acked_seconds: int = ACKED_SECONDS_DEFAULT,
) -> tuple[store.Watermark, Counter[str]]:
    """Move the watermark towards `before`, then delete below it (P6-04). Returns the move and the rows deleted."""
    watermark = await store.advance(database, namespace, before, expire_lagging=expire_lagging, dry_run=dry_run)
    deleted = Counter(results=0, deliveries=0)
    if not dry_run:
        async for batch in _purge(database, namespace, acked_seconds):
            deleted.update(batch)
    return watermark, deleted


async def apply_policy(database: Database, audit_directory: Path | None) -> Counter[str]:
    """Delete what is older than the policy, and return the numbers by kind (P6-08).

    A step that fails does not stop the others; the first error is raised at the end.

    Raises:
        InvalidSetting: audit rows are due and there is no directory. They are kept.
        OSError: the export failed. The rows are kept.
        OrbitError: the database is busy or unreachable.
    """
    deleted: Counter[str] = Counter()
    if all(period is None for period in (await store.policy(database)).values()):
        return deleted
    steps = [_journal(database, namespace) for namespace in await store.namespaces_due(database)]
    steps += [*(_rows(database, step) for step in store.STEPS), _audit(database, audit_directory)]
    failure: OrbitError | None = None
    for step in steps:
        try:
            async for batch in step:
                deleted.update(batch)
        except OrbitError as error:
            failure = failure or error
    if failure is not None:
        raise failure
    return +deleted


async def _purge(database: Database, namespace: str, acked_seconds: int | None) -> Batches:
    after = 0
    while after is not None:
        after, results, deliveries = await store.purge(database, namespace, after, acked_seconds)
        yield {"results": results, "deliveries": deliveries}


async def _journal(database: Database, namespace: str) -> Batches:
    while await store.advance_by_age(database, namespace) >= BATCH_MIN:
        pass
    async for batch in _purge(database, namespace, None):
        yield batch


async def _rows(database: Database, step: str) -> Batches:
    count = LARGE_BATCH_MIN
    while count >= LARGE_BATCH_MIN:
        count = await store.delete_batch(database, step)
        yield {step: count}


async def _audit(database: Database, directory: Path | None) -> Batches:
    count = BATCH_MIN
    while count >= BATCH_MIN and (rows := await store.audit_due(database)):
        if directory is None:
            raise InvalidSetting("Audit rows are past their retention period; pass --audit-directory to export them.")
        await asyncio.to_thread(write_batch, directory, rows)
        count = await store.audit_exported(database, rows)
        yield {"audit": count}
