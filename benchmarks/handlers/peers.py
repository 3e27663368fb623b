"""The task queues that the section `redis` compares: their settings, and what a crash costs each."""

from dataclasses import dataclass, replace
from typing import Final

PREFETCH: Final = 100
PGQUEUER_BATCH: Final = 500


@dataclass(frozen=True, slots=True)
class Peer:
    """One system with one kind of function. The first of its packages names the system."""

    name: str
    packages: tuple[str, ...]
    settings: str
    durability: str
    is_async: bool = False
    is_on_redis: bool = True
    keeps_result: bool = False
    uses_processes: bool = False

    @property
    def system(self) -> str:
        """As in `peer_app`."""
        return self.packages[0]


_FLUSHED: Final = "on disk; survives its worker"
_ACKNOWLEDGED: Final = "in memory; survives its worker"
PLAIN: Final = Peer("seapost, `def`", ("seapost", "psycopg"), "defaults", _FLUSHED, is_on_redis=False)
ASYNC: Final = replace(PLAIN, name="seapost, `async def`", is_async=True)
KEEPING: Final = replace(PLAIN, name="seapost, `def` with `keep_result`", keeps_result=True)
TASKIQ: Final = Peer(
    "Taskiq, `async def`",
    ("taskiq", "taskiq-redis"),
    f"`RedisStreamBroker`, `--max-prefetch {PREFETCH}`, `--no-parse`",
    _ACKNOWLEDGED,
    is_async=True,
)
TASKIQ_PLAIN: Final = replace(TASKIQ, name="Taskiq, `def`", is_async=False)
DRAMATIQ: Final = Peer("Dramatiq, `def`", ("dramatiq",), f"threads, a prefetch of at least {PREFETCH}", _ACKNOWLEDGED)
HUEY: Final = Peer("Huey, `def`", ("huey",), "threads, no results or health checks", "in memory; lost with its worker")
ARQ: Final = Peer("arq, `async def`", ("arq",), "no results, a poll every 10 ms", _ACKNOWLEDGED, is_async=True)
PGQUEUER: Final = Peer(
    "PgQueuer, `async def`",
    ("pgqueuer", "asyncpg"),
    f"batches of {PGQUEUER_BATCH}, a semaphore for the concurrency",
    _FLUSHED,
    is_async=True,
    is_on_redis=False,
)
IN_PROCESS: Final = replace(PLAIN, name="seapost, `def` with `process=True`", uses_processes=True)
PREFORK: Final = Peer(
    "Celery, prefork",
    ("celery",),
    "the prefork pool, no results",
    "in memory; lost with its worker",
    uses_processes=True,
)
IN_WORKER: Final = (ASYNC, PLAIN, KEEPING, TASKIQ, TASKIQ_PLAIN, DRAMATIQ, HUEY, ARQ, PGQUEUER)
"""The peers whose jobs run in the worker's own process."""
PEERS: Final = {one.name: one for one in (*IN_WORKER, IN_PROCESS, PREFORK)}
