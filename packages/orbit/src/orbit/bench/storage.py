"""Database size over rounds of the full task lifecycle, with or without a retention policy (P6-08)."""

import tempfile
from dataclasses import dataclass
from pathlib import Path
from time import monotonic
from typing import Final

from orbit.bench.stock import SECRET_SHA256, Tenant, new_tenant, result_text
from orbit.journal.retention import apply_policy
from orbit.store import retention
from orbit.store.database import Database

BATCH: Final = 16

_SUBSCRIBE: Final = """
select response_json::json ->> 'subscription_id'
from orbit.subscription_create_v2(%s, 'bench', %s, null, 0, null, null, 'bench', repeat('0', 64), false)"""
_SUBMIT: Final = """
select orbit.task_submit_v2(%s, %s, '{}', 'safe', 1, gen_random_uuid()::text, repeat('0', 64), null) is null
from generate_series(1, %s::integer)"""
_WORK: Final = """
select orbit.attempt_confirm_v3(%s, c.attempt_id, %s, 'succeeded', 'none', false, %s) is null
from orbit.task_claim_v2(%s, %s, 'bench', 16, %s::bytea[], null) as c where c.i is not null"""
_CONSUME: Final = """
select orbit.delivery_acknowledge_v1(%s, %s, 'c', array_agg(c.delivery_id), array_agg(c.lease_epoch), %s) is null
from orbit.delivery_claim_v1(%s, %s, 'c', 16, 16, %s::bytea[], null, null, null) as c"""
_SIZE: Final = """
select sum(pg_total_relation_size(oid))::bigint from pg_class
where relnamespace = 'orbit'::regnamespace and relkind = 'r'"""


@dataclass(frozen=True, slots=True)
class StorageRound:
    """Tasks so far, the size of all tables and indexes at the round's peak, and the time of its two phases."""

    tasks: int
    size_bytes: int
    work_seconds: float
    retention_seconds: float


async def measure(dsn: str, *, rounds: int, tasks: int, retain: bool) -> list[StorageRound]:
    """Run the rounds. Each stands for one retention period and ends with a plain VACUUM, in place of autovacuum."""
    tenant = await new_tenant(dsn, "storage", 1)
    found: list[StorageRound] = []
    async with Database(dsn, part="bench", size_max=1) as database:
        ((subscription,),) = await database.call(_SUBSCRIBE, tenant.digest.sha256, tenant.queue_names[0])
        if retain:
            await retention.set_policy(database, dict.fromkeys(await retention.policy(database), 0))
        for number in range(1, rounds + 1):
            started = monotonic()
            for done in range(0, tasks, BATCH):
                await _lifecycle(database, tenant, subscription, min(BATCH, tasks - done))
            ((size,),) = await database.call(_SIZE)
            worked = monotonic()
            with tempfile.TemporaryDirectory(prefix="orbit-audit-") as directory:
                await apply_policy(database, Path(directory))
            found.append(StorageRound(number * tasks, size, round(worked - started, 3), round(monotonic() - worked, 3)))
            await database.run(lambda connection: connection.execute("vacuum (truncate false)"))
    return found


async def _lifecycle(database: Database, tenant: Tenant, subscription: str, count: int) -> None:
    token, queue, digests = tenant.digest.sha256, tenant.queue_names[0], [SECRET_SHA256] * BATCH
    await database.call(_SUBMIT, token, queue, count)
    await database.call(_WORK, token, SECRET_SHA256, result_text(1024), token, queue, digests)
    await database.call(_CONSUME, token, subscription, digests[:count], token, subscription, digests)
