"""Starts named processes, restarts those that exit, and counts the kills that the operating system confirms."""

import os
import signal
import subprocess
import threading
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from seapost.harness.forking import ForkedProcess, start_fork_server
from seapost.model.errors import SeapostError

__all__ = ["CRASHES_MAX", "DemoFailed", "SupervisedProgram", "Supervisor", "inherited_environment", "last_lines"]

CRASHES_MAX: Final = 5
LOG_LINES_SHOWN: Final = 30
WARNING_LENGTH_MAX: Final = 600
REAP_SECONDS_MAX: Final = 10.0
STOP_SECONDS_MAX: Final = 25.0


class DemoFailed(SeapostError):
    """The demo did not finish, so its result is inconclusive."""


@dataclass(slots=True)
class SupervisedProgram:
    """A supervised program, across its restarts.

    Attributes:
        restarts: False for a program that is expected to finish with exit code 0.
        process: None once the supervisor has shut it down.
        kills: exits caused by `Supervisor.kill`.
        crashes: unexpected exits.
    """

    name: str
    arguments: Sequence[str]
    environment: Mapping[str, str]
    log: Path
    restarts: bool = True
    process: ForkedProcess | None = None
    is_stopped: bool = False
    starts: int = 0
    kills: int = 0
    crashes: int = 0

    @property
    def is_running(self) -> bool:
        """Whether the process exists, even if it is suspended."""
        return self.process is not None and self.process.poll() is None

    def last_lines(self) -> str:
        """The end of its log."""
        return last_lines(self.log)

    def send_signal(self, number: signal.Signals) -> None:
        """Signal the process, if there is one."""
        if self.process is not None:
            self.process.send_signal(number)
            self.is_stopped = number is signal.SIGSTOP


class Supervisor:
    """The processes of one run. Each has its own session, so Ctrl-C reaches only the supervising process.

    Args:
        folder: a private directory for the logs.
        environment: variables for all processes; by default `inherited_environment()`.
        preload: modules to import once for all processes.
    """

    def __init__(
        self, folder: Path, environment: Mapping[str, str] | None = None, *, preload: Sequence[str] = ()
    ) -> None:
        self.members: dict[str, SupervisedProgram] = {}
        self._folder = folder
        self._environment = inherited_environment() if environment is None else environment
        self._lock = threading.Lock()  # or `tend` would count a kill by another thread as a crash
        start_fork_server(preload)

    @property
    def kills(self) -> int:
        """The number of confirmed kills."""
        return sum(member.kills for member in self.members.values())

    def start(
        self, name: str, *arguments: str, environment: Mapping[str, str] | None = None, restarts: bool = True
    ) -> None:
        """Start a Python program, given as `-m MODULE`, `-c CODE` or a script, followed by its arguments."""
        variables = {**self._environment, **(environment or {})}
        self.members[name] = SupervisedProgram(name, arguments, variables, self._folder / f"{name}.log", restarts)
        _launch(self.members[name])

    def kill(self, name: str) -> bool:
        """Send SIGKILL and restart the process. Return False if it had already exited."""
        member = self.members[name]
        with self._lock:
            if member.process is None or not member.is_running:
                return False
            member.process.kill()
            if member.process.wait(REAP_SECONDS_MAX) != -signal.SIGKILL:
                return False
            member.kills += 1
            _launch(member)
            return True

    def restart(self, name: str) -> None:
        """Shut a process down gracefully and start it again."""
        self.end([name])
        _launch(self.members[name])

    def tend(self) -> None:
        """Restart the processes that exited unexpectedly.

        Raises:
            DemoFailed: a process keeps failing. The message contains the end of its log.
        """
        with self._lock:
            for member in self.members.values():
                code = None if member.process is None else member.process.poll()
                if code is None or (code == 0 and not member.restarts):
                    continue
                member.crashes += 1
                if member.crashes > CRASHES_MAX or not member.restarts:
                    raise DemoFailed(f"{member.name} exited with code {code}; last log lines:\n{member.last_lines()}")
                _launch(member)

    def warnings(self) -> str:
        """The last warning or error that each process logged."""
        found: list[str] = []
        for member in self.members.values():
            lines = [line for line in _lines(member.log) if '"level": "warning"' in line or '"level": "error"' in line]
            found += [f"{member.name}: {line[:WARNING_LENGTH_MAX]}" for line in lines[-1:]]
        return "\n".join(found)

    def end(self, names: Sequence[str], *, grace_seconds: float = STOP_SECONDS_MAX) -> dict[str, int]:
        """Send SIGTERM, and SIGKILL after the grace period. Return the exit codes."""
        members = [self.members[name] for name in names]
        codes: dict[str, int] = {}
        with self._lock:
            for member in members:
                member.send_signal(signal.SIGTERM)
                member.send_signal(signal.SIGCONT)
            deadline = time.monotonic() + grace_seconds
            for member in members:
                if member.process is None:
                    continue
                try:
                    codes[member.name] = member.process.wait(max(0.0, deadline - time.monotonic()))
                except subprocess.TimeoutExpired:
                    member.process.kill()
                    codes[member.name] = member.process.wait(REAP_SECONDS_MAX)
                member.process = None
        return codes

    def close(self) -> None:
        """Kill all processes and wait for them."""
        self.end(list(self.members), grace_seconds=0)


def inherited_environment() -> dict[str, str]:
    """The current environment without the variables that would redirect or reconfigure a demo."""
    settings = ("DATABASE_URL", "OCEANWAY_", "ORBIT_", "PG", "SEAPOST_")
    return {name: value for name, value in os.environ.items() if name == "PGPASSWORD" or not name.startswith(settings)}


def last_lines(log: Path) -> str:
    """The end of a log file."""
    return "\n".join(_lines(log)[-LOG_LINES_SHOWN:])


def _lines(log: Path) -> list[str]:
    return log.read_text(encoding="utf-8", errors="replace").splitlines()


def _launch(member: SupervisedProgram) -> None:
    try:
        member.process = ForkedProcess.logging_to(member.log, member.arguments, member.environment)
    except (EOFError, OSError) as error:
        raise DemoFailed(f"{member.name} cannot be started: {error}") from error
    member.starts += 1
    member.is_stopped = False
