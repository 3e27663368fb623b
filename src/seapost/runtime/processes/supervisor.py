"""Starts the dispatcher processes, restarts those that exit, and stops them together.

Children are fresh interpreters. A fork server would die, and lose their exit codes, when systemd signals the whole
service, and its children skip the exit handlers that flush an application's traces and error reports.
"""

import math
import signal
import subprocess
import sys
import time
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from multiprocessing import Pipe
from typing import Final

from seapost.runtime.cli.exit_codes import ABANDONED, ExitCode
from seapost.runtime.cli.failures import ChildFailed, CommandFailure
from seapost.runtime.databases import dsn_of
from seapost.runtime.processes.health import Health
from seapost.runtime.processes.job import DispatchArguments, Started, StopReport
from seapost.runtime.serving.monitor import monitoring
from seapost.runtime.serving.sockets import base_url
from seapost.runtime.signals import STOP_SIGNALS, URGENT_ORDERS
from seapost.telemetry.log_events import LogEvent
from seapost.telemetry.logging import get_logger

POLL_SECONDS: Final = 0.05
BACKOFF_BASE_SECONDS: Final = 0.5
BACKOFF_MAX_SECONDS: Final = 30.0
STABLE_SECONDS: Final = 60.0

_LOG: Final = get_logger("seapost.supervisor")
_MISCONFIGURED: Final = (ExitCode.SETTING, ExitCode.SCHEMA)


def restart_delay(previous_seconds: float, uptime_seconds: float) -> float:
    """Twice the previous delay, or the shortest one after a process that stayed up."""
    if uptime_seconds >= STABLE_SECONDS:
        return BACKOFF_BASE_SECONDS
    return min(BACKOFF_MAX_SECONDS, max(BACKOFF_BASE_SECONDS, 2 * previous_seconds))


class _Child:
    """One process and what it has reported. It has its own session, so Ctrl-C reaches only the supervisor."""

    def __init__(self, job: DispatchArguments, index: int) -> None:
        self.started: Started | None = None
        self.result: StopReport | CommandFailure | None = None
        self.launched_at = time.monotonic()
        self._connection, theirs = Pipe()
        with theirs:
            self.process = subprocess.Popen(  # noqa: S603 - this interpreter, with fixed arguments
                [sys.executable, "-P", "-m", "seapost.runtime.processes.child", str(index), str(theirs.fileno())],
                stdin=subprocess.DEVNULL,
                pass_fds=[theirs.fileno()],
                start_new_session=True,
            )
        self.send(job)

    def send(self, message: DispatchArguments | int) -> None:
        with suppress(OSError):  # `poll` reports the exit
            self._connection.send(message)

    def poll(self) -> int | None:
        """Read pending messages, and return the exit code if there is one."""
        code = self.process.poll()
        with suppress(EOFError, OSError):
            while self._connection.poll():
                message = self._connection.recv()
                if isinstance(message, Started):
                    self.started = message
                else:
                    self.result = message
        return code

    def close(self) -> None:
        self.process.kill()
        self.process.wait()
        self.poll()
        self._connection.close()

    def report(self) -> dict[str, object]:
        report = self.result.report if isinstance(self.result, StopReport) else {"drained": self.started is None}
        return {**report, "pid": self.process.pid, "exitCode": self.process.returncode}


@dataclass(slots=True)
class _Slot:
    """One process index, across restarts."""

    index: int
    child: _Child | None = None
    restarts: int = 0
    delay_seconds: float = 0.0
    start_at: float = -math.inf

    @property
    def started(self) -> Started | None:
        child = self.child  # the monitor's threads read this too
        return child.started if child else None


class DispatcherSupervisor:
    """Runs `job.processes` dispatchers. Use it in the main thread."""

    def __init__(self, job: DispatchArguments) -> None:
        self._job = job
        self._slots = [_Slot(index) for index in range(job.processes)]
        self._signals = 0

    def run(self) -> dict[str, object]:
        """Supervise until SIGTERM or SIGINT, and return the report of `seapost dispatch --json`.

        Raises:
            ChildFailed: a child could not start. The others have been stopped.
        """
        monitor = self._job.settings.monitor
        dsn_of(self._job.settings.database)  # starts an embedded server once
        with ExitStack() as stack:
            for number in STOP_SIGNALS:
                stack.callback(signal.signal, number, signal.signal(number, self._count_signal))
            if monitor.port is not None:
                health = Health(self._ports)
                port = stack.enter_context(
                    monitoring(monitor.host, monitor.port, health.progress, health.obstacles, health.exposition)
                )
                _LOG.info(LogEvent.SERVER_STARTED, address=base_url(monitor.host, port))
            stack.callback(self._stop)
            while not self._signals:
                for slot in self._slots:
                    self._check(slot)
                time.sleep(POLL_SECONDS)
        return self._report()

    def _count_signal(self, *_: object) -> None:
        self._signals += 1

    def _ports(self) -> list[int | None]:
        return [started.monitor_port if (started := slot.started) else None for slot in self._slots]

    def _check(self, slot: _Slot) -> None:
        if (child := slot.child) is None:
            if time.monotonic() >= slot.start_at:
                self._launch(slot)
        elif (code := child.poll()) is not None and not self._signals:
            child.close()
            slot.child = None
            how = f"was killed by signal {-code}" if code < 0 else f"exited with code {code}"
            failure = child.result
            if not isinstance(failure, CommandFailure):
                failure = CommandFailure(ExitCode.FAILED, ChildFailed.__name__, f"Process {slot.index} {how}.")
            if self._is_fatal(slot, child, failure):
                raise ChildFailed(failure)
            _schedule_restart(slot, failure.message, time.monotonic() - child.launched_at)

    def _launch(self, slot: _Slot) -> None:
        try:
            slot.child = _Child(self._job, slot.index)
        except OSError as error:
            if not slot.restarts:
                raise
            _schedule_restart(slot, f"Process {slot.index} cannot be started: {error.strerror}.", 0.0)
        else:
            _LOG.info(LogEvent.PROCESS_STARTED, process=slot.index, pid=slot.child.process.pid)

    def _is_fatal(self, slot: _Slot, child: _Child, failure: CommandFailure) -> bool:
        """A replacement that cannot start, perhaps during a deployment, must not stop the processes that work."""
        if not slot.restarts:
            return child.started is None or failure.code in _MISCONFIGURED
        return failure.code in _MISCONFIGURED and not any(other.started for other in self._slots)

    def _stop(self) -> None:
        children = [slot.child for slot in self._slots if slot.child]
        deadline = time.monotonic() + self._job.stop_seconds_max
        sent = 0
        while self._signals <= URGENT_ORDERS and time.monotonic() < deadline:
            if (signals := max(1, self._signals)) > sent:
                sent = signals
                for child in children:
                    child.send(signals)
            if None not in [child.poll() for child in children]:
                break
            time.sleep(POLL_SECONDS)
        for child in children:
            child.close()

    def _report(self) -> dict[str, object]:
        reports: list[dict[str, object]] = [
            {"process": slot.index, "restarts": slot.restarts, **(slot.child.report() if slot.child else {})}
            for slot in self._slots
        ]
        drained = all(report.get("drained") for report in reports)
        return {
            "processes": reports,
            "destinations": sorted({name for one in self._slots if one.started for name in one.started.destinations}),
            "drained": drained,
            "summary": "stopped; all leases released" if drained else ABANDONED,
        }


def _schedule_restart(slot: _Slot, reason: str, uptime_seconds: float) -> None:
    slot.restarts += 1
    slot.delay_seconds = restart_delay(slot.delay_seconds, uptime_seconds)
    slot.start_at = time.monotonic() + slot.delay_seconds
    _LOG.error(LogEvent.PROCESS_EXITED, process=slot.index, reason=reason, restart_seconds=slot.delay_seconds)
