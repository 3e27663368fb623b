"""`python -m benchmarks.redelivery`: redelivers a large quarantine, and checks that batches do not slow down."""

import argparse
import asyncio
import os
import statistics
import sys
import time
from itertools import pairwise
from typing import Final

import psycopg

from benchmarks import drain, fill
from benchmarks.events import kernel_database
from benchmarks.server import measured_server
from seapost.upkeep.redelivery import Selection, preview_redelivery, run_redelivery

SLOWDOWN_MAX: Final = 2.0

_QUARANTINE: Final = """
    select seapost.delivery_quarantine_v4(%(name)s, array_agg(event_id), array_agg(attempt_id), array_agg(token),
        array_agg('schema_invalid'::text), array_agg(null::text), null, null, null, null)
    from seapost.delivery_claim_v5(%(name)s, 1000, 'bench', '1 minute')"""


async def _measure(dsn: str, count: int) -> bool:
    async with await psycopg.AsyncConnection.connect(dsn, autocommit=True) as connection:
        for _ in range(0, count, 1_000):
            await connection.execute(_QUARANTINE, {"name": drain.DESTINATION})
        started = time.monotonic()
        preview = await preview_redelivery(connection, "redeliver", Selection())
        marks = [time.monotonic()]
        job = await run_redelivery(
            connection, preview, key="k", case="bench", actor="bench", progress=lambda _: marks.append(time.monotonic())
        )
        await connection.execute("select quarantined from seapost.destination_status")
        status_seconds = time.monotonic() - marks[-1]
    batches = [end - start for start, end in pairwise(marks)]
    slowdown = statistics.median(batches[-10:]) / statistics.median(batches[:10])
    print(f"{job.processed:,} deliveries: preview {marks[0] - started:.1f} s, queued in {sum(batches):.1f} s")
    print(f"longest of {len(batches)} batches {max(batches):.2f} s; last ten against first ten {slowdown:.2f}")
    print(f"counting the quarantine afterwards {status_seconds:.2f} s")
    return job.processed == count and slowdown <= SLOWDOWN_MAX


def main() -> int:
    """Print the times; return 1 if a delivery is missing or late batches are much slower than early ones."""
    parser = argparse.ArgumentParser(prog="benchmarks.redelivery")
    parser.add_argument("--deliveries", type=int, default=100_000)
    count = parser.parse_args().deliveries
    with measured_server(os.environ.get("BENCH_DSN") or None) as server, kernel_database(server) as dsn:
        with psycopg.connect(dsn, autocommit=True) as connection:
            fill.waiting(connection, drain.DESTINATION, count, envelope_bytes=600)
        return int(not asyncio.run(_measure(dsn, count)))


if __name__ == "__main__":
    sys.exit(main())
