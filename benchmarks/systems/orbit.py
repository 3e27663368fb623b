"""Orbit through its SDK, against an `orbit serve` of its own."""

import asyncio
import time
from contextlib import AsyncExitStack
from typing import Final
from uuid import uuid4

import psycopg

from benchmarks.systems.system import SETTLE_SECONDS_MAX, payload
from orbit.bench.hosting import old_snapshot
from orbit.bench.serving import serving
from orbit.bench.stock import new_tenant, produce_results, result_text
from orbit.sdk import NewTask, OrbitApiError, Receipt, TaskClaim, TaskClient, TaskRunner
from orbit.sdk.consumer import AsyncEventConsumer
from orbit.sdk.management import AsyncManagementClient
from orbit.sdk.values import ReceivedEvent
from orbit.store.schema import orbit_tree
from orbit.tasks.fence import CommitMode
from seapost.database import migrate

CAPACITY: Final = 32
RESULT_BYTES: Final = 1_024
PULL_SECONDS: Final = 5.0
COPY_RESULT: Final = """
    insert into orbit.result_events (event_id, namespace_id, queue_id, task_id, type, sequence, snapshot_json)
    select orbit.id_new(split_part(event_id, '_', 1)), namespace_id, queue_id, task_id, type, sequence + n,
        snapshot_json
    from orbit.result_events cross join generate_series(1, %s::integer) as n order by n"""


class Orbit:
    """Args: commit: the server's commit mode."""

    def __init__(self, commit: str) -> None:
        self._commit = CommitMode(commit)
        self._stack = AsyncExitStack()
        self._consuming = AsyncExitStack()
        self._permits = asyncio.Semaphore(0)
        self._seen: set[str] = set()
        self._wanted = 0
        self._reached = asyncio.Event()
        self.settings = f"{commit} commit"

    def versions(self) -> dict[str, str]:
        """None: Orbit has the version of Seapost."""
        return {}

    async def setup(self, dsn: str, *, install: bool) -> None:
        """Migrate, create a namespace with one queue and start the server."""
        del install
        self._dsn = dsn
        await asyncio.to_thread(migrate, dsn, tree=orbit_tree())
        self._tenant = await new_tenant(dsn, "bench", 1)
        self._url = self._stack.enter_context(serving(dsn, self._commit))

    async def produce(self, count: int) -> None:
        """Fill the journal with copies of one real result; confirming each would take longer than delivering it."""
        produce_results(self._dsn, self._tenant, 1, result_text(RESULT_BYTES))
        async with await psycopg.AsyncConnection.connect(self._dsn, autocommit=True) as connection:
            await connection.execute("set session_replication_role = replica")
            await connection.execute(COPY_RESULT, (count - 1,))
            await connection.execute("vacuum analyze")

    async def hold_snapshot(self) -> None:
        """Until the process ends."""
        await self._stack.enter_async_context(old_snapshot(self._dsn))

    async def subscribe(self) -> None:
        """Read the journal from its start through a new subscription; the handlers wait until `deliver` is called."""
        await self._consuming.aclose()
        token, (queue,) = self._tenant.token, self._tenant.queue_names
        async with AsyncManagementClient(self._url, token) as management:
            made = await management.create_subscription(
                name=f"results-{uuid4().hex[:8]}", queue=queue, from_sequence=0, max_pending=CAPACITY
            )
        self._permits, self._seen = asyncio.Semaphore(0), set()
        consumer = AsyncEventConsumer(
            self._url, token, made.subscription_id, self._handle, capacity=CAPACITY, wait=PULL_SECONDS
        )
        running = asyncio.create_task(consumer.run())

        async def stop() -> None:
            self._allow(2 * CAPACITY)
            await asyncio.gather(consumer.stop(), running)

        self._consuming.push_async_callback(stop)
        await self.deliver(1)

    async def deliver(self, count: int) -> float:
        """Seconds until so many further events were handled. Each needs an earlier one's acknowledgement."""
        self._wanted = len(self._seen) + count
        self._reached.clear()
        started = time.monotonic()
        self._allow(count)
        async with asyncio.timeout(SETTLE_SECONDS_MAX):
            await self._reached.wait()
        return time.monotonic() - started

    def _allow(self, count: int) -> None:
        for _ in range(count):
            self._permits.release()

    async def _handle(self, event: ReceivedEvent) -> None:
        await self._permits.acquire()
        if event.event_id in self._seen:
            self._permits.release()  # a redelivery is no progress
        self._seen.add(event.event_id)
        if len(self._seen) >= self._wanted:
            self._reached.set()

    async def complete(self, count: int, concurrency: int) -> float:
        """Seconds from the first submission to the last result's receipt, with one producer beside one runner."""
        token, (queue,) = self._tenant.token, self._tenant.queue_names
        receipts: list[Receipt] = []
        runner = TaskRunner(self._url, token, concurrency=concurrency, tasks_max=count, on_receipt=receipts.append)
        loop, has_task = asyncio.get_running_loop(), asyncio.Event()

        @runner.task(queue)
        async def handle(task: TaskClaim) -> int:
            return task.input["number"]

        def submit(producer: TaskClient) -> None:
            for number, outcome in enumerate(producer.submit_many(NewTask(queue, payload(n)) for n in range(count))):
                if isinstance(outcome, OrbitApiError):
                    raise outcome
                if not number:
                    loop.call_soon_threadsafe(has_task.set)

        async def work() -> None:
            await has_task.wait()  # on an empty queue it would sleep for half of a turn
            await runner.run_async()

        with TaskClient(self._url, token, worker_id="producer") as producer:
            started = time.monotonic()
            await asyncio.gather(asyncio.to_thread(submit, producer), work())
            seconds = time.monotonic() - started
        if (succeeded := sum(receipt.task_state == "succeeded" for receipt in receipts)) != count:
            raise RuntimeError(f"{succeeded} of {count} tasks succeeded")
        return seconds

    async def close(self) -> None:
        """Stop the consumer, then the server."""
        await self._consuming.aclose()
        await self._stack.aclose()
