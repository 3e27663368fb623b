"""The application of a row. Except for tasks it uses only what 0.5.0 has. Its jobs write a journal of their calls."""

import asyncio
import os
import re
import time
import types

import seapost
from seapost.inbox.drivers import Transactions
from tests.workloads.rows import CEILING

FAILURE_SECONDS = 0.05


class Service:
    """What the events of one type call. Its limits apply in each process."""

    def __init__(self, work, jobs, journal) -> None:
        self._work, self._jobs, self._journal = work, jobs, journal
        self._turns, self._calls = asyncio.Semaphore(work.queues_above or CEILING), 0

    def _note(self, what, events) -> None:
        os.write(self._journal, f"{time.time()} {what} {' '.join(str(one.number) for one in events)}\n".encode())

    async def call(self, events, attempt=1):
        """Sleep or fail, as the first event's job says."""
        work, job = self._work, self._jobs[events[0].number]
        self._note("start", events)
        is_down = work.outage[0] <= time.time() - events[0].zero_ms / 1_000 < work.outage[1]
        if is_down or attempt <= job.failures or self._calls == work.refuses_above:
            await asyncio.sleep(FAILURE_SECONDS)
            self._note("fail", events)
            raise ConnectionError
        self._calls += 1
        async with self._turns:
            await asyncio.sleep(job.seconds)
        self._calls -= 1
        self._note("end", events)

    def hold(self, event, *, computes=False):
        """Keep the thread for the job's time."""
        self._note("start", [event])
        until = time.monotonic() + self._jobs[event.number].seconds
        while (left := until - time.monotonic()) > 0:
            sum(range(100)) if computes else time.sleep(left)
        self._note("end", [event])


class SlowIdle(Transactions):
    """An adapter for tasks that open no transaction."""

    threads, open = 1, None

    def __init__(self, seconds) -> None:
        self._seconds = seconds

    def idle(self):
        """As a connection that is slow to close."""
        time.sleep(self._seconds)

    def close(self):
        """It has no connection."""


def _register(inbox, kind, work, service) -> None:
    async def effect(event, received):
        await service.call([event], received.attempt_number)

    async def handler(_transaction, event, received):
        await service.call([event], received.attempt_number)

    async def batch(_transaction, events):
        await service.call(events)

    async def write(_transaction, _event, _prepared):
        pass

    prepared = {"prepare": effect, "prepare_concurrency": work.concurrency}
    decorator, options, function = {
        "effect": (inbox.effect, {"concurrency": work.concurrency}, effect),
        "prepare": (inbox.consumer, prepared, write),
        "handler": (inbox.consumer, {}, handler),
        "batch": (inbox.batch, {"size_max": work.batch_size}, batch),
        "prepared batch": (inbox.batch, {"size_max": work.batch_size, **prepared}, write),
    }[work.kind]
    decorator(kind, **options)(function)


def _queue(row, service):
    adapter = SlowIdle(row.idle_seconds) if row.idle_seconds else None
    queue = seapost.Queue("jobs", concurrency=row.works[0].concurrency, transactions=adapter)

    async def run(number: int, zero_ms: int):
        await service.call([types.SimpleNamespace(number=number, zero_ms=zero_ms)])

    def sleep(number: int, zero_ms: int):
        service.hold(types.SimpleNamespace(number=number, zero_ms=zero_ms))

    def compute(number: int, zero_ms: int):
        service.hold(types.SimpleNamespace(number=number, zero_ms=zero_ms), computes=True)

    async def block(number: int, zero_ms: int):
        sleep(number, zero_ms)

    bodies = {"await": run, "sleep": sleep, "compute": compute, "block": block}
    tasks = [
        queue.task(name=f"work{number}", priority=work.priority)(bodies[work.body])
        for number, work in enumerate(row.works)
    ]
    return queue, queue, [task.event for task in tasks]


def _endpoint(service):
    from aiohttp import web  # noqa: PLC0415 - few rows need it

    async def receive(request):
        number = int(re.search(r'"number":(\d+)', await request.text())[1])
        await service.call([types.SimpleNamespace(number=number, zero_ms=0)])
        return web.Response()

    def serve(port):
        site = web.Application()
        site.router.add_post("/", receive)
        web.run_app(site, host="127.0.0.1", port=port, handler_cancellation=True, print=None)

    return serve


def build(row, jobs, journal):
    """The application, its inbox or the server of its webhook, and what makes the events of each work."""
    if row.works[0].kind == "task":
        return _queue(row, Service(row.works[0], jobs, journal))
    application, inbox, kinds = seapost.Application("shop"), seapost.Inbox("jobs"), []
    fields = {"__annotations__": {"number": int, "zero_ms": int}, "__module__": __name__}
    for number, work in enumerate(row.works):
        if work.tenant and kinds:
            kinds.append(kinds[0])
            continue
        name = f"work{number}"
        kind = types.new_class(name, (seapost.Event,), {"type": f"{name}@1"}, lambda body: body.update(fields))
        application.route(kind, seapost.Destination("jobs", **row.route))
        if work.kind == "webhook":
            return application, _endpoint(Service(work, jobs, journal)), [kind]
        _register(inbox, kind, work, Service(work, jobs, journal))
        kinds.append(kind)
    return application, inbox, kinds
