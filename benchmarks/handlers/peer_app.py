"""The producer and the worker of the peer that BENCH_PEER names. Each imports only that peer's packages."""

import asyncio
import fcntl
import json
import logging
import os
import sys
import time
from importlib import import_module
from threading import Lock
from typing import Any, Final

from benchmarks.handlers.peers import PEERS, PGQUEUER_BATCH, PREFETCH
from benchmarks.handlers.workloads import ENTRYPOINT, Work
from benchmarks.systems.system import FILLER

APPEND_BATCH: Final = 400
_PEER: Final = PEERS[os.environ["BENCH_PEER"]]
_DSN: Final = os.environ["BENCH_DSN"]
_REDIS: Final = os.environ["BENCH_BROKER_URL"]
_WORK: Final = Work()
_CONCURRENCY: Final = _WORK.workload.concurrency
_LOCK: Final = Lock()
_LOCK_FILE: Final = os.open(os.environ["BENCH_PROGRESS"], os.O_WRONLY)


def job(number: int, filler: str) -> int | None:
    """Sleep or compute if the workload says so, and count the call."""
    del filler
    _WORK.progress.note_call()
    if _WORK.workload.wait_seconds:
        time.sleep(_WORK.workload.wait_seconds)
    if _WORK.workload.computations:
        sum(one * one for one in range(_WORK.workload.computations))
    if _PEER.uses_processes:
        fcntl.lockf(_LOCK_FILE, fcntl.LOCK_EX)
        _WORK.progress.note_return()
        fcntl.lockf(_LOCK_FILE, fcntl.LOCK_UN)
    else:
        with _LOCK:
            _WORK.progress.note_return()
    return number if _PEER.keeps_result else None


async def job_async(number: int, filler: str) -> None:
    """The same in the event loop."""
    del number, filler
    await _WORK.wait()
    _WORK.progress.note_return()


def _become(*command: object) -> None:
    os.execv(sys.executable, [sys.executable, "-m", *map(str, command)])  # noqa: S606 - the peer's own command


def _hold() -> None:
    """Say that the backlog is stored, and wait for the word to release it."""
    print(flush=True)
    sys.stdin.readline()


class _System:
    async def open(self) -> None:
        """Prepare the store, and connect the producer."""

    async def enqueue(self, number: int) -> None:
        """Store one job, as a request would."""
        raise NotImplementedError

    async def fill(self, jobs: int) -> None:
        """Store a backlog and hold it, on PostgreSQL in an open transaction."""
        for number in range(jobs):
            await self.enqueue(number)
        _hold()

    def work(self) -> None:
        """Run one worker until it is killed."""
        raise NotImplementedError


class _Seapost(_System):
    def __init__(self) -> None:
        self._seapost, self._runtime = import_module("seapost"), import_module("seapost.runtime")
        self._jobs = self._seapost.Queue(concurrency=_CONCURRENCY)
        declare = self._jobs.task(name=ENTRYPOINT, keep_result=_PEER.keeps_result, process=_PEER.uses_processes)
        self._task = declare(job_async if _PEER.is_async else job)
        self._connection: Any = None

    async def open(self) -> None:
        await asyncio.to_thread(self._runtime.migrate)
        await asyncio.to_thread(self._runtime.apply_routes, self._jobs)
        self._connection = import_module("psycopg").connect(_DSN, autocommit=True)

    async def enqueue(self, number: int) -> None:
        with self._connection.transaction():
            self._task.enqueue(self._connection, number, FILLER)

    async def fill(self, jobs: int) -> None:
        with self._connection.transaction():
            for first in range(0, jobs, APPEND_BATCH):
                numbers = range(first, min(first + APPEND_BATCH, jobs))
                self._seapost.append_many(self._connection, [self._task.event(one, FILLER) for one in numbers])
            self._connection.execute("analyze seapost.delivery_ready")
            _hold()

    def work(self) -> None:
        self._runtime.Worker(self._jobs, initializer=None).run()


class _PgQueuer(_System):
    _connection: Any = None
    _queries: Any = None

    async def _driver(self) -> object:
        self._connection = await import_module("asyncpg").connect(_DSN)
        return import_module("pgqueuer.db").AsyncpgDriver(self._connection)

    async def open(self) -> None:
        self._queries = import_module("pgqueuer").Queries(await self._driver())
        await self._queries.install()

    async def enqueue(self, number: int) -> None:
        async with self._connection.transaction():
            await self._queries.enqueue(ENTRYPOINT, json.dumps([number, FILLER]).encode())

    async def fill(self, jobs: int) -> None:
        payloads = [json.dumps([number, FILLER]).encode() for number in range(jobs)]
        async with self._connection.transaction():
            await self._queries.enqueue([ENTRYPOINT] * jobs, payloads, [0] * jobs)
            await self._connection.execute("analyze pgqueuer")
            _hold()

    def work(self) -> None:
        import_module("uvloop").run(self._serve())

    async def _serve(self) -> None:
        queue = import_module("pgqueuer").PgQueuer(await self._driver())
        places = asyncio.Semaphore(_CONCURRENCY)  # its own limit counts in the database, which is slower

        async def handle(one: Any) -> None:  # noqa: ANN401 - PgQueuer's own type
            async with places:
                await job_async(*json.loads(one.payload))

        queue.entrypoint(ENTRYPOINT)(handle)
        await queue.run(batch_size=PGQUEUER_BATCH, max_concurrent_tasks=4 * PGQUEUER_BATCH)


class _Taskiq(_System):
    def __init__(self) -> None:
        self.app = import_module("taskiq_redis").RedisStreamBroker(url=_REDIS, max_connection_pool_size=1_000)
        self._task = self.app.task(task_name=ENTRYPOINT)(job_async if _PEER.is_async else job)

    async def open(self) -> None:
        await self.app.startup()

    async def enqueue(self, number: int) -> None:
        await self._task.kiq(number, FILLER)

    def work(self) -> None:
        limits = (f"--max-async-tasks={_CONCURRENCY}", f"--max-threadpool-threads={_CONCURRENCY}")
        options = ("--workers=1", f"--max-prefetch={PREFETCH}", "--no-parse", "--log-level=WARNING")
        _become("taskiq", "worker", f"{__name__}:app", *limits, *options)


class _Dramatiq(_System):
    def __init__(self) -> None:
        self.app = import_module("dramatiq.brokers.redis").RedisBroker(url=_REDIS)
        self._actor = import_module("dramatiq").actor(job, actor_name=ENTRYPOINT, broker=self.app)

    async def enqueue(self, number: int) -> None:
        self._actor.send(number, FILLER)

    def work(self) -> None:
        os.environ["dramatiq_queue_prefetch"] = str(max(PREFETCH, 2 * _CONCURRENCY))  # noqa: SIM112 - its own spelling
        _become("dramatiq", f"{__name__}:app", "--processes=1", f"--threads={_CONCURRENCY}")


class _Huey(_System):
    def __init__(self) -> None:
        self.app = import_module("huey").RedisHuey(url=_REDIS, results=False)
        self._task = self.app.task()(job)

    async def enqueue(self, number: int) -> None:
        self._task(number, FILLER)

    def work(self) -> None:
        options = ("--worker-type=thread", f"--workers={_CONCURRENCY}", "--disable-health-check", "--quiet")
        _become("huey.bin.huey_consumer", f"{__name__}.app", *options)


class _Celery(_System):
    def __init__(self) -> None:
        self.app = import_module("celery").Celery(broker=_REDIS)
        self._task = self.app.task(job, name=ENTRYPOINT, ignore_result=True)

    async def enqueue(self, number: int) -> None:
        self._task.delay(number, FILLER)

    def work(self) -> None:
        _become("celery", f"--app={__name__}:app", "worker", "--pool=prefork", f"--concurrency={_CONCURRENCY}")


class _Arq(_System):
    def __init__(self) -> None:
        self._arq = import_module("arq")
        self._redis = import_module("arq.connections").RedisSettings.from_dsn(_REDIS)
        self._pool: Any = None

    async def open(self) -> None:
        self._pool = await self._arq.create_pool(self._redis)

    async def enqueue(self, number: int) -> None:
        await self._pool.enqueue_job(ENTRYPOINT, number, FILLER)

    def work(self) -> None:
        import_module("uvloop").run(self._serve())

    async def _serve(self) -> None:
        async def handle(_context: object, number: int, filler: str) -> None:
            await job_async(number, filler)

        functions = [self._arq.func(handle, name=ENTRYPOINT, keep_result=0)]
        await self._arq.Worker(
            functions, redis_settings=self._redis, poll_delay=0.01, max_jobs=_CONCURRENCY
        ).async_run()


_SYSTEMS: Final = (_Seapost, _PgQueuer, _Taskiq, _Dramatiq, _Huey, _Celery, _Arq)
logging.disable(logging.INFO)
system: Final[_System] = {one.__name__[1:].lower(): one for one in _SYSTEMS}[_PEER.system]()
app: Final[object] = getattr(system, "app", None)
"""What the command of Taskiq, Dramatiq, Huey or Celery imports."""


def produce() -> None:
    """Obey each line of standard input, `enqueue JOBS` or `fill JOBS`, and answer with the seconds that it took."""

    async def obey() -> None:
        await system.open()
        for command, jobs in map(str.split, sys.stdin):
            started = time.perf_counter()
            if command == "fill":
                await system.fill(int(jobs))
            else:
                for number in range(int(jobs)):
                    await system.enqueue(number)
            print(time.perf_counter() - started, flush=True)

    import_module("uvloop").run(obey())
