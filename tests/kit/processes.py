"""Starting, killing, stopping and waking real processes from a test, and waiting for what they report."""

import signal
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Final, Self

import psutil

from seapost.harness.forking import ForkedProcess, start_fork_server
from tests.kit.commands import environment
from tests.kit.eventually import eventually
from tests.kit.forked import PRELOAD
from tests.kit.orders import Order

LOG_LINES: Final = 15


PROGRAM: Final = """
import json, os, sys
from seapost.telemetry.sink import SINK
from tests.kit.worker import Order, work
code = work(Order.from_document(json.loads(sys.argv[1])))
SINK.flush()
os._exit(code)  # without waiting for a handler's thread
"""


class Nursery:
    """Starts workers from the fork server, and kills those that remain at the end of the block."""

    def __init__(self) -> None:
        start_fork_server(PRELOAD)
        self._started = 0
        self._workers: list[Worker] = []

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_exception: object) -> None:
        for worker in self._workers:
            worker.kill()

    def start(self, order: Order, folder: Path) -> Worker:
        """Fork one process; its files are called after it."""
        self._started += 1
        place = folder / f"{self._started}-{order.name}"
        worker = Worker(replace(order, report=f"{place}.report", log=f"{place}.log"))
        self._workers = [worker, *(other for other in self._workers if other.lives)]
        return worker


class Worker:
    """One forked process."""

    def __init__(self, order: Order) -> None:
        self.order = order
        variables = environment({"TZ": "America/New_York"})  # the process's zone must not matter (F19)
        self._process = ForkedProcess.logging_to(Path(order.log), ["-c", PROGRAM, order.to_line()], variables)
        self.process_id = self._process.pid

    @property
    def code(self) -> int | None:
        """The exit code, the negated number of the fatal signal, or None while it runs."""
        return self._process.poll()

    @property
    def is_stopped(self) -> bool:
        """Whether SIGSTOP has suspended it."""
        try:
            return psutil.Process(self.process_id).status() == psutil.STATUS_STOPPED
        except psutil.NoSuchProcess:
            return False

    @property
    def lives(self) -> bool:
        """Whether it has not ended."""
        return self.code is None

    @property
    def reports(self) -> list[str]:
        """What it has reported so far."""
        try:
            return Path(self.order.report).read_text(encoding="utf-8").splitlines()
        except FileNotFoundError:
            return []

    @property
    def log(self) -> str:
        """What it has logged so far."""
        try:
            return Path(self.order.log).read_text(encoding="utf-8")
        except FileNotFoundError:
            return ""

    @property
    def owner(self) -> str:
        """The dispatcher's name for this start."""
        return next(line for line in self.reports if line.startswith("owner ")).removeprefix("owner ")

    def signal(self, number: signal.Signals) -> None:
        """Send one signal, if it lives."""
        self._process.send_signal(number)

    def kill(self) -> None:
        """End it at once; return when it is gone."""
        self.signal(signal.SIGKILL)
        self.await_end()

    def stop(self) -> None:
        """Freeze it; return when it is frozen."""
        self.signal(signal.SIGSTOP)
        self.await_stopped()

    def wake(self) -> None:
        """Let a frozen one go on."""
        self.signal(signal.SIGCONT)

    def end(self) -> int:
        """Ask it to stop in order and wait; returns its exit code."""
        self.signal(signal.SIGTERM)
        return self.await_end()

    def await_end(self) -> int:
        """Wait until it is gone, by whatever cause."""
        self._await(lambda: False, "gone")
        assert self.code is not None
        return self.code

    def await_stopped(self) -> None:
        """Wait until it is frozen."""
        self._await(lambda: self.is_stopped, "frozen")
        assert self.is_stopped, f"ended instead of freezing: {self}"

    def await_report(self, word: str, *, count: int = 1) -> None:
        """Wait until it has reported the word so many times; fails when it ends before."""
        self._await(lambda: self.reports.count(word) >= count, word)
        assert self.reports.count(word) >= count, f"ended before {word!r}: {self}"

    def _await(self, question: Callable[[], bool], what: str) -> None:
        """Wait for an answer or for the end; on failure show what the process has said."""
        try:
            eventually(lambda: question() or not self.lives, what=what)
        except AssertionError as error:
            raise AssertionError(f"{error}: {self}") from None

    def __str__(self) -> str:
        tail = "\n".join(self.log.splitlines()[-LOG_LINES:])
        return f"{self.order.part} {self.order.name} (code {self.code}, reports {self.reports[-5:]})\n{tail}\n"
