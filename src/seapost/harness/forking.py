"""Starts Python programs from the standard library's fork server, so that their imports happen once."""

import atexit
import multiprocessing
import os
import runpy
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from multiprocessing import forkserver
from multiprocessing.connection import Connection, wait
from pathlib import Path
from typing import Final, Self

from seapost.database.embedded import TEMPORARY_FOLDER_MAX
from seapost.telemetry.sink import SINK

__all__ = ["ForkedProcess", "start_fork_server"]

_CONTEXT: Final = multiprocessing.get_context("forkserver")
_NAME: Final = "seapost-fork"
_POLLING: Final = threading.Lock()
"""An exit code can be read from its pipe only once, and starting a process polls all the others."""


def start_fork_server(preload: Sequence[str]) -> None:
    """Start importing `preload` in the background. A process has one fork server, so only the first call counts.

    The modules must not start threads or open connections on import.
    """
    _CONTEXT.set_forkserver_preload([__name__, *preload])
    folder = tempfile.gettempdir()
    if len(folder) > TEMPORARY_FOLDER_MAX:
        tempfile.tempdir = "/tmp"  # noqa: S108 - socket paths are short; the server makes a private directory here
    try:
        forkserver.ensure_running()
    finally:
        tempfile.tempdir = folder


class ForkedProcess:
    """A child in its own session, controlled like a `subprocess.Popen`. It dies with the process that started it.

    Args:
        arguments: those of the interpreter, starting with `-m MODULE`, `-c CODE` or a script.
        environment: all of its environment variables.
        streams: file descriptors for standard input, output and error. The caller still owns them.
        folder: its working directory.
    """

    def __init__(
        self, arguments: Sequence[str], environment: Mapping[str, str], streams: Sequence[int], folder: Path = Path()
    ) -> None:
        self.args = list(arguments)
        with ExitStack() as stack, _POLLING:
            # multiprocessing passes a descriptor to the child only inside a connection.
            carriers = [stack.enter_context(Connection(os.dup(stream))) for stream in streams]
            self._process = _CONTEXT.Process(
                name=_NAME, target=_run, args=(self.args, dict(environment), carriers, folder)
            )
            try:
                with ThreadPoolExecutor(1) as starter:  # Ctrl-C here would leave the child half of its arguments
                    starter.submit(self._process.start).result()
            except KeyboardInterrupt:
                if self._process.pid is not None:
                    self._process.kill()
                raise
        assert self._process.pid is not None  # noqa: S101 - it has started
        self.pid = self._process.pid

    @classmethod
    def logging_to(cls, log: Path, arguments: Sequence[str], environment: Mapping[str, str]) -> Self:
        """Start a process that has no input and appends its output to a private file."""
        log.touch(0o600)
        with Path(os.devnull).open("rb") as nothing, log.open("ab") as output:
            return cls(arguments, environment, (nothing.fileno(), output.fileno(), output.fileno()))

    def poll(self) -> int | None:
        """The exit code, the negated number of the fatal signal, or None while the process runs."""
        with _POLLING:
            return self._process.exitcode

    def wait(self, timeout: float | None = None) -> int:
        """Wait for the exit code, or raise `subprocess.TimeoutExpired`."""
        wait([self._process.sentinel], timeout)
        code = self.poll()
        if code is None:
            raise subprocess.TimeoutExpired(self.args, timeout or 0)
        return code

    def send_signal(self, number: int) -> None:
        """Send a signal, unless the process has exited."""
        if self.poll() is None:
            with suppress(ProcessLookupError):
                os.kill(self.pid, number)

    def kill(self) -> None:
        """Send SIGKILL."""
        self.send_signal(signal.SIGKILL)


@atexit.register
def _kill_children() -> None:
    """Runs before the exit handler of multiprocessing, which would wait for the children indefinitely."""
    for child in multiprocessing.active_children():
        if child.name == _NAME:
            child.kill()


def _die_with_parent() -> None:
    signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())
    if parent := multiprocessing.parent_process():
        parent.join()
        os.kill(os.getpid(), signal.SIGKILL)


def _run(arguments: list[str], environment: dict[str, str], streams: Sequence[Connection], folder: Path) -> None:
    os.setsid()
    for number, stream in enumerate(streams):
        with stream:
            os.dup2(stream.fileno(), number)
    sys.stdin = os.fdopen(0, closefd=False)
    sys.stdout = os.fdopen(1, "w", buffering=1, closefd=False)
    os.chdir(folder)
    os.environ.clear()
    os.environ.update(environment)
    time.tzset()
    tempfile.tempdir = None
    sys.path[:0] = filter(None, environment.get("PYTHONPATH", "").split(os.pathsep))
    threading.Thread(target=_die_with_parent, daemon=True).start()
    try:
        _execute(arguments)
    finally:
        SINK.flush()  # exit handlers do not run in a forked process


def _execute(arguments: list[str]) -> None:
    match arguments:
        case ["-m", module, *rest]:
            sys.argv = [module, *rest]
            runpy.run_module(module, run_name="__main__", alter_sys=True)
        case ["-c", code, *rest]:
            sys.argv = ["-c", *rest]
            exec(compile(code, "<string>", "exec", dont_inherit=True), {"__name__": "__main__"})  # noqa: S102
        case _:
            sys.argv = arguments
            runpy.run_path(arguments[0], run_name="__main__")
