"""The three programs as their users run them: real processes, with nothing of this one's environment in the way."""

import json
import os
import signal
import subprocess
import sys
import threading
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryFile
from types import TracebackType
from typing import IO, Any, Final, Self

from tests.kit.eventually import eventually
from tests.kit.forked import Child, command

PROGRAM: Final = Path(sys.executable).with_name("seapost")
ORBIT: Final = Path(sys.executable).with_name("orbit")
SECONDS_MAX: Final = 60.0


@dataclass(frozen=True, slots=True)
class Finished:
    """What a command left behind."""

    code: int
    stdout: str
    stderr: str

    @property
    def document(self) -> Any:  # noqa: ANN401 - JSON is what the command made of it
        """Standard output as the one JSON document that it must be."""
        return json.loads(self.stdout)


def environment(changes: Mapping[str, str] | None = None) -> dict[str, str]:
    """The environment of a command: that of this process without any setting of ours."""
    kept = {name: value for name, value in os.environ.items() if not name.startswith(("SEAPOST_", "ORBIT_", "PG"))}
    return {**kept, "PYTHONUNBUFFERED": "1", "COLUMNS": "200", **(changes or {})}


def seapost(*arguments: str, folder: Path, env: Mapping[str, str] | None = None, stdin: str = "") -> Finished:
    """Run one command of `seapost` to its end."""
    return forked(command("seapost", *arguments), folder=folder, env=env, stdin=stdin)


def orbit(*arguments: str, folder: Path, env: Mapping[str, str] | None = None) -> Finished:
    """Run one command of `orbit` to its end."""
    return forked(command("orbit", *arguments), folder=folder, env=env)


def oceanway(*arguments: str, folder: Path, env: Mapping[str, str] | None = None) -> Finished:
    """Run one command of `oceanway` to its end."""
    return forked(command("oceanway", *arguments), folder=folder, env=env)


def forked(arguments: Sequence[str], *, folder: Path, env: Mapping[str, str] | None, stdin: str = "") -> Finished:
    """Run a Python program to its end, in a process from the fork server."""
    with TemporaryFile("w+") as source, TemporaryFile("w+") as out, TemporaryFile("w+") as err:
        source.write(stdin)
        source.seek(0)
        child = Child(arguments, cwd=folder, env=environment(env), stdin=source, stdout=out, stderr=err)
        try:
            code = child.wait(SECONDS_MAX)
        finally:
            child.kill()
        out.seek(0)
        err.seek(0)
        return Finished(code, out.read(), err.read())


def finished(
    program: Path, arguments: Sequence[str], *, folder: Path, env: Mapping[str, str] | None, stdin: str = ""
) -> Finished:
    """Run one command of a program to its end, in a fresh interpreter."""
    done = subprocess.run(
        [program, *arguments],
        cwd=folder,
        env=environment(env),
        input=stdin,
        capture_output=True,
        text=True,
        timeout=SECONDS_MAX,
        check=False,
    )
    return Finished(done.returncode, done.stdout, done.stderr)


class Running:
    """A command that goes on; its lines are read as they come, and it never outlives the block."""

    def __init__(
        self, *arguments: str, folder: Path, env: Mapping[str, str] | None = None, program: Path = PROGRAM
    ) -> None:
        options = {"cwd": folder, "env": environment(env), "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
        if program in {PROGRAM, ORBIT} and arguments[0] != "dev":  # reloading needs a fresh interpreter
            self._process = Child(command(program.name, *arguments), **options)
        else:
            self._process = subprocess.Popen([program, *arguments], stdin=subprocess.DEVNULL, text=True, **options)
        self.stdout: list[str] = []
        self.stderr: list[str] = []
        self._readers = [
            threading.Thread(target=self._read, args=(self._process.stdout, self.stdout), daemon=True),
            threading.Thread(target=self._read, args=(self._process.stderr, self.stderr), daemon=True),
        ]
        for reader in self._readers:
            reader.start()

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        if self._process.poll() is None:
            self._process.kill()
        self._process.wait()
        for reader in self._readers:
            reader.join()
        for stream in (self._process.stdout, self._process.stderr):
            if stream is not None:
                stream.close()

    @property
    def process_id(self) -> int:
        """Process id of the command."""
        return self._process.pid

    @property
    def is_running(self) -> bool:
        """Whether the command has not ended."""
        return self._process.poll() is None

    def signal(self, number: signal.Signals) -> None:
        """Send one signal."""
        self._process.send_signal(number)

    def finish(self, seconds_max: float = SECONDS_MAX) -> Finished:
        """Wait for the end."""
        code = self._process.wait(seconds_max)
        for reader in self._readers:
            reader.join()
        return Finished(code, "".join(self.stdout), "".join(self.stderr))

    def logged(self, event: str) -> dict[str, Any]:
        """Wait for the first log record with this `event`; fails when the command ends without it."""

        def look() -> dict[str, Any] | None:
            for line in list(self.stderr):
                if line.startswith("{") and (record := json.loads(line))["event"] == event:
                    return record
            if self._process.poll() is not None:
                raise AssertionError(f"ended with {self._process.returncode} before {event}: {''.join(self.stderr)}")
            return None

        record = eventually(look, what=f"the log record {event}")
        assert record is not None
        return record

    def printed(self, test: Callable[[str], bool]) -> str:
        """Wait for the first line of standard output that passes the test."""
        line = eventually(lambda: next((line for line in list(self.stdout) if test(line)), None), what="a line")
        assert line is not None
        return line

    @staticmethod
    def _read(stream: IO[str], lines: list[str]) -> None:
        """Keep each line as it comes; the list is looked at meanwhile."""
        for line in stream:
            lines += [line]
