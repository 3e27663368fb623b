"""A server of its own and shell commands, for tests that follow deployment instructions as they are written."""

import os
import re
import shutil
import signal
import socket
import subprocess
import sys
from collections.abc import Generator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

import psycopg
from psycopg.conninfo import conninfo_to_dict

from seapost.database import EmbeddedServer
from tests.kit.database import open_directory
from tests.kit.eventually import eventually
from tests.kit.serving import free_port

SECONDS_MAX: Final = 60.0
_PORT: Final = re.compile(r"\b(?:800[01]|870[0-2])\b")


@dataclass(frozen=True, slots=True)
class Started:
    """A command and the file with its output."""

    process: subprocess.Popen[bytes]
    log: Path

    @property
    def output(self) -> str:
        """What it has printed."""
        return self.log.read_text()

    def stop(self) -> None:
        """Send SIGTERM, and SIGKILL if that does not end it."""
        for order in (signal.SIGTERM, signal.SIGKILL):
            if self.process.poll() is None:
                os.killpg(self.process.pid, order)
                with suppress(subprocess.TimeoutExpired):
                    self.process.wait(SECONDS_MAX)


class Site:
    """An empty working directory, and a new server for whose administrator the `PG` variables are set."""

    def __init__(self, root: Path, server: EmbeddedServer, stack: ExitStack) -> None:
        self.root, self.folder, self.server = root, root / "work", server
        self.folder.mkdir(exist_ok=True)
        self.started: list[Started] = []
        self._stack = stack
        self._ports: dict[str, int] = {}
        [(programs,)] = self.rows("postgres", "select setting from pg_config where name = 'BINDIR'")
        given = conninfo_to_dict(server.dsn())
        self.environment = {
            **{f"PG{name.upper()}": str(given[name]) for name in ("host", "port", "user") if name in given},
            "PATH": os.pathsep.join((str(Path(sys.executable).parent), programs, os.environ["PATH"])),
            "PYTHONUNBUFFERED": "1",
            "COLUMNS": "200",
        }

    def rows(self, database: str, query: str) -> list[tuple[Any, ...]]:
        """The result of the administrator's query."""
        with psycopg.connect(self.server.dsn(database)) as connection:
            return connection.execute(query.encode()).fetchall()

    def with_free_ports(self, text: str) -> str:
        """The text with a free port for each documented one."""
        return _PORT.sub(lambda match: str(self._ports.setdefault(match[0], free_port())), text)

    def start(self, script: str, variables: Mapping[str, str] | None = None, **options: Any) -> Started:
        """Start a shell command, which ends with the site at the latest."""
        log = self.root / f"{len(self.started)}.log"
        with log.open("w") as file:
            process = subprocess.Popen(
                ["bash", "-c", self.with_free_ports(script)],
                cwd=self.folder,
                env=self.environment | {name: self.with_free_ports(text) for name, text in (variables or {}).items()},
                stdin=subprocess.DEVNULL,
                stdout=file,
                stderr=file,
                start_new_session=True,
                **options,
            )
        self.started.append(started := Started(process, log))
        self._stack.callback(started.stop)
        return started

    def wait_for_port(self, started: Started, documented: str, until=lambda: False) -> None:
        """Wait until the command listens or has ended, or `until` holds."""

        def is_settled() -> bool:
            with suppress(OSError), socket.create_connection(("127.0.0.1", int(self.with_free_ports(documented)))):
                return True
            return started.process.poll() is not None or bool(until())

        eventually(is_settled, what=f"port {documented}", deadline_seconds=SECONDS_MAX)

    @property
    def output(self) -> str:
        """What all commands have printed."""
        return "\n".join(one.output for one in self.started)


@contextmanager
def new_site(original: Site | None = None) -> Generator[Site]:
    """A site for the block, empty or a copy of a stopped one. A failure shows the output of its commands."""
    with ExitStack() as stack:
        root = open_directory()
        stack.callback(shutil.rmtree, root, ignore_errors=True)
        if original is not None:
            subprocess.run(["cp", "-a", original.folder, original.root / "server", root], check=True)
        site = Site(root, stack.enter_context(EmbeddedServer(root / "server", durable=False)), stack)
        try:
            yield site
        except Exception as error:
            error.add_note(site.output)
            raise
