"""A worker or client of `against_celery`: `python -m benchmarks.orbit.participants SYSTEM ROLE`.

A client reads `COUNT PAUSE` lines. It submits so many tasks, PAUSE seconds apart or at once if that is 0, and prints a
line when it has received and checked every result.
"""

import os
import sys
import threading
import time
from collections.abc import Callable, Iterator
from queue import SimpleQueue
from typing import Any, Final

from benchmarks.systems.system import payload

RESULT_SECONDS_MAX: Final = 60
WORKERS: Final = 2

Payload = dict[str, Any]
Turn = Callable[[int, float], list[object]]


def _paced(count: int, pause: float) -> Iterator[Payload]:
    started = time.monotonic()
    for number in range(count):
        if pause:
            time.sleep(max(0.0, started + number * pause - time.monotonic()))
        yield payload(number)


def _answer(turn: Turn) -> None:
    for line in sys.stdin:
        count, pause = line.split()
        results = turn(int(count), float(pause))
        if len(results) != int(count) or set(results) != set(range(int(count))):
            raise SystemExit("a result is missing or wrong")
        print("done", flush=True)


def _work(given: Payload) -> int:
    return given["number"]


def _orbit(role: str) -> None:
    from orbit import sdk  # noqa: PLC0415 - each process loads only its own system

    url, token, queue = (os.environ[f"BENCH_{name}"] for name in ("URL", "TOKEN", "QUEUE"))
    if role == "worker":

        def work(task: sdk.TaskClaim) -> int:
            return _work(task.input)

        runner = sdk.TaskRunner(url, token)
        runner.task(queue)(work)
        runner.run()
        return
    with sdk.ManagementClient(url, token) as management:
        subscription = management.create_subscription(name="results", queue=queue)
    received, client = SimpleQueue[object](), sdk.TaskClient(url, token)
    consumer = sdk.EventConsumer(
        url, token, subscription.subscription_id, lambda event: received.put(event.snapshot["result"])
    )
    threading.Thread(target=consumer.run, daemon=True).start()

    def turn(count: int, pause: float) -> list[object]:
        if pause:
            for given in _paced(count, pause):
                client.submit(queue, given)
        else:
            client.submit_many(sdk.NewTask(queue, given) for given in _paced(count, pause))
        return [received.get(timeout=RESULT_SECONDS_MAX) for _ in range(count)]

    _answer(turn)


def _celery(role: str) -> None:
    from celery import Celery  # noqa: PLC0415 - each process loads only its own system

    app: Any = Celery(broker=os.environ["BENCH_URL"], backend=os.environ["BENCH_URL"])
    task = app.task(_work, name="work")
    if role == "worker":
        app.worker_main(["worker", "--pool=prefork", f"--concurrency={WORKERS}"])
        return

    def turn(count: int, pause: float) -> list[object]:
        pending = [task.delay(given) for given in _paced(count, pause)]
        return [one.get(timeout=RESULT_SECONDS_MAX) for one in pending]

    _answer(turn)


if __name__ == "__main__":
    {"orbit": _orbit, "celery": _celery}[sys.argv[1]](sys.argv[2])
