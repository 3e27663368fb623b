"""Runs `oceanway up` for a benchmark."""

import json
import subprocess
import sys
from collections.abc import Generator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from oceanway.bench.waiting import wait_for
from oceanway.client import Client
from oceanway.client.transport import CREDENTIALS_FILE
from oceanway.demo import supervise
from seapost.harness import DemoFailed
from seapost.internal import inherited_environment, last_lines

LOG: Final = "up.log"
START_SECONDS_MAX: Final = 300.0


@dataclass(frozen=True, slots=True)
class Up:
    """The process, with its working directory and environment."""

    process: subprocess.Popen[bytes]
    folder: Path
    environment: dict[str, str]

    def client(self) -> Client:
        """Wait until it is ready, and return a client for it.

        Raises:
            DemoFailed: it exited.
        """
        log, process = self.folder / LOG, self.process
        wait_for(
            "oceanway up",
            lambda: process.poll() is None and "is ready" not in log.read_text(encoding="utf-8"),
            START_SECONDS_MAX,
        )
        if process.poll() is not None:
            raise DemoFailed(f"oceanway up exited with code {process.returncode}:\n{last_lines(log)}")
        saved = json.loads((self.folder / CREDENTIALS_FILE).read_bytes())
        return Client(saved["url"], saved["key"])


@contextmanager
def started(folder: Path, source: Path | None, *options: str) -> Generator[Up]:
    """Start this release, or the one in the directory `source`, and kill it on exit."""
    environment = {name: value for name, value in inherited_environment().items() if not name.startswith("OCEANWAY_")}
    if source is not None:
        environment["PYTHONPATH"] = str(source.absolute())
    command = [sys.executable, *supervise.OCEANWAY, "up", "--port", "0", "--no-console", *options]
    with (
        (folder / LOG).open("w", encoding="utf-8") as output,
        subprocess.Popen(command, cwd=folder, env=environment, stdout=output, stderr=output) as process,  # noqa: S603 - our own program
    ):
        try:
            yield Up(process, folder, environment)
        finally:
            process.kill()
