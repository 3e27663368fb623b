"""One supervised dispatcher. It receives its job, and then the number of stop signals, over an inherited socket."""

import asyncio
import os
import signal
import sys
import threading
import traceback
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from multiprocessing.connection import Connection

from seapost.runtime.cli.failures import CommandFailure, debugging, failure_of
from seapost.runtime.lifecycle.event_loop import exit_after, run_worker
from seapost.runtime.lifecycle.logs import configure_logging
from seapost.runtime.lifecycle.user_code import load
from seapost.runtime.processes.job import LOOPBACK, DispatchArguments, Started, StopReport, share
from seapost.runtime.signals import STOP_SIGNALS, StopSignals
from seapost.runtime.workers import dispatching


class _Parent:
    """The connection to the supervisor. A thread reads it, because a handler may block the event loop."""

    def __init__(self, connection: Connection, job: DispatchArguments) -> None:
        self._connection = connection
        self._job = job
        self._signals = 0
        self._notify: Callable[[], object] = lambda: None
        threading.Thread(target=self._listen, name="seapost-parent", daemon=True).start()

    def send(self, message: Started | StopReport | CommandFailure) -> None:
        with suppress(OSError):  # `_listen` handles a dead supervisor
            self._connection.send(message)

    def control(self, orders: StopSignals) -> None:
        loop = asyncio.get_running_loop()

        def catch_up() -> None:
            while orders.count < self._signals:
                orders.order()

        # systemd signals both this process and the supervisor, which must not count as two signals.
        for number in STOP_SIGNALS:
            loop.remove_signal_handler(number)
            signal.signal(number, lambda _number, _frame: self._stop(1))
        self._notify = lambda: loop.call_soon_threadsafe(catch_up)
        catch_up()

    def _listen(self) -> None:
        with suppress(EOFError, OSError):
            while True:
                self._stop(self._connection.recv())
        self._stop(1)

    def _stop(self, signals: int) -> None:
        if not self._signals:
            exit_after(self._job.stop_seconds_max, "the dispatcher did not stop in time")
        self._signals = max(self._signals, signals)
        with suppress(RuntimeError):  # the event loop has ended
            self._notify()


def _plan(job: DispatchArguments, index: int, parent: _Parent) -> dispatching.Work:
    settings = job.settings
    if settings.monitor.port is not None:
        settings = replace(settings, monitor=settings.monitor.model_copy(update={"host": LOOPBACK, "port": 0}))
    work = dispatching.plan_work(
        settings, names=job.destinations, loaded=[load(app) for app in job.apps], wait_seconds=job.wait_seconds
    )

    def started(port: int | None) -> None:
        parent.send(Started(port, sorted(work.destinations)))

    return replace(
        work,
        destinations=share(work.destinations, index, job.processes),
        maintain=job.maintain and index == 0,
        on_started=started,
    )


def main(index: int, descriptor: int) -> int:
    """Run until stopped and return the exit code. Errors go to the supervisor, which prints one for all children."""
    os.set_inheritable(descriptor, False)  # noqa: FBT003 - positional only
    connection = Connection(descriptor)
    job: DispatchArguments = connection.recv()
    parent = _Parent(connection, job)
    configure_logging(job.settings.log.level, output=job.settings.log.output)
    try:
        report, code = run_worker(dispatching.run(_plan(job, index, parent), parent.control), job.loop)
    except Exception as error:  # noqa: BLE001 - reported by the supervisor
        if debugging():
            traceback.print_exception(error)
        failure = failure_of(error)
        parent.send(failure)
        return failure.code
    else:
        parent.send(StopReport(report))
        return code
    finally:
        exit_after(job.stop_seconds_max, "a thread of the application did not end")


if __name__ == "__main__":
    sys.exit(main(*map(int, sys.argv[1:])))
