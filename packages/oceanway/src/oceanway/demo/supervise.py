"""Sets up the demo's server, five databases and thirteen processes, and starts and stops them in order."""

import os
import secrets
import subprocess
import sys
import time
from collections.abc import Generator, Mapping
from contextlib import AbstractContextManager, ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from threading import Event
from typing import Final, NamedTuple
from urllib.parse import urlsplit

import httpx
import psycopg
from psycopg import sql

from oceanway.installation.databases import named_dsn
from oceanway.installation.layout import PROCESSES, SERVED, Database, Kind, Process
from oceanway.pipeline.billing.finalization.gate import open_gate
from seapost.database import EmbeddedServer
from seapost.harness import DemoFailed, Supervisor, free_ports
from seapost.internal import check_dsn, inherited_environment, scratch_folder

HOST: Final = "127.0.0.1"
PRIVATE: Final = "private"
SERVER_SETTINGS: Final[Mapping[str, str]] = {"max_connections": "200", "shared_buffers": "512MB"}
READY_SECONDS_MAX: Final = 60.0
INIT_SECONDS_MAX: Final = 120.0
PAUSE_SECONDS: Final = 0.03
WORKERS: Final = tuple(one for one in PROCESSES if one.kind in {Kind.SERVE, Kind.DISPATCH, Kind.WORK})
OCEANWAY: Final = ("-c", "from oceanway.cli.main import main; main()")
"""The command that runs `oceanway` with this interpreter."""
PRELOAD: Final = ("oceanway.cli.preload",)

_SETTINGS: Final = """\
[dispatch]
{}batch_size = 200
lease_seconds = 5
timeout_seconds = 10
backoff_base_seconds = 0.1
backoff_max_seconds = 1
breaker_open_seconds = 0.3

[work]
{}batch = 50
lease_seconds = 5
idle_seconds_max = 0.2
failure_seconds_max = 1
"""


class Linger(NamedTuple):
    """Seconds for which deliveries and work items wait to fill a batch.

    Larger batches cost less, but each stage of billing takes that much longer.
    """

    delivery: float
    work: float


@dataclass(frozen=True, slots=True)
class Platform:
    """The demo's installation.

    Attributes:
        folder: settings, keys, logs and ledger; private.
        config: the settings file of every process.
        dsns: the five databases, with all rights.
        addresses: where each owner listens.
    """

    folder: Path
    config: Path
    dsns: Mapping[Database, str]
    addresses: Mapping[str, str]

    @property
    def ledger(self) -> Path:
        """The path of the driver's log."""
        return self.folder / "ledger.jsonl"


def open_folder() -> AbstractContextManager[Path]:
    """A temporary directory for the run."""
    return scratch_folder("oceanway-demo-")


@contextmanager
def open_platform(
    folder: Path,
    server_dsn: str | None,
    server_settings: Mapping[str, str] = SERVER_SETTINGS,
    *,
    linger: Linger | None = None,
) -> Generator[Platform]:
    """Create temporary databases on the given server, or on a temporary one, and drop them on exit.

    Without `linger`, the processes use their default batching delays.
    """
    with ExitStack() as stack:
        prefix = f"oceanway_demo_{secrets.token_hex(4)}"
        if server_dsn is None:
            server = stack.enter_context(EmbeddedServer(folder / "data", settings=server_settings))
            stack.callback(server.stop, immediate=True)  # the data is deleted, so no checkpoint is needed
            server_dsn = server.dsn()
        else:
            stack.callback(_drop_databases, check_dsn(server_dsn), prefix)
        yield _prepare(folder / PRIVATE, server_dsn, prefix, linger)


def _prepare(folder: Path, server_dsn: str, prefix: str, linger: Linger | None) -> Platform:
    dsns = {one: named_dsn(server_dsn, f"{prefix}_{one}") for one in Database}
    addresses = {owner: f"http://{HOST}:{port}" for owner, port in zip(SERVED, free_ports(len(SERVED)), strict=True)}
    config = folder / "oceanway.toml"
    lingering = ("", "") if linger is None else (f"linger_seconds = {seconds}\n" for seconds in linger)
    settings = _SETTINGS.format(*lingering)
    trust = f"[trust]\nlogin_prefix = {_quoted(prefix)}\n"
    databases = "".join(f"{name} = {_quoted(dsn)}\n" for name, dsn in dsns.items())
    owners = "".join(f"{owner} = {_quoted(address)}\n" for owner, address in addresses.items())
    with os.fdopen(os.open(config, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "w", encoding="utf-8") as file:
        file.write(f"[databases]\n{databases}\n[addresses]\n{owners}\n{trust}\n{settings}")
    command = [sys.executable, *OCEANWAY, "init", "--server", server_dsn, "--prefix", prefix, "--config", str(config)]
    done = subprocess.run(  # noqa: S603 - our own program
        command, env=inherited_environment(), capture_output=True, text=True, timeout=INIT_SECONDS_MAX, check=False
    )
    if done.returncode != 0:
        raise DemoFailed(f"the databases cannot be prepared: {done.stderr.strip()}")
    _open_gate(dsns[Database.BILLING])
    return Platform(folder, config, dsns, addresses)


def _open_gate(dsn: str) -> None:
    """Enable finalization cases, which the demo's operator resolves (CASE-25)."""
    with psycopg.connect(dsn) as connection:
        open_gate(connection, actor="oceanway.demo")


def start(platform: Platform, processes: Supervisor) -> None:
    """Start every worker, and return when the servers are ready and the other processes are running.

    Raises:
        DemoFailed: a process does not start; the message contains the end of its log.
    """
    for one in WORKERS:
        processes.start(one.workload, *OCEANWAY, one.kind.value, one.subject, "--config", str(platform.config))
    deadline = time.monotonic() + READY_SECONDS_MAX
    waiting = dict(platform.addresses)
    pause = Event()
    with httpx.Client(timeout=5.0, trust_env=False) as client:
        while waiting:
            processes.tend()
            for owner in [name for name, address in waiting.items() if _is_ready(client, address)]:
                del waiting[owner]
            if time.monotonic() > deadline:
                logs = "\n".join(processes.members[f"{Kind.SERVE}.{owner}"].last_lines() for owner in waiting)
                raise DemoFailed(f"not ready after {READY_SECONDS_MAX:.0f} s: {', '.join(waiting)}\n{logs}")
            pause.wait(PAUSE_SECONDS)


def stop(processes: Supervisor) -> dict[str, int]:
    """Stop the workers, producers of work first and servers last; return the exit codes."""
    codes: dict[str, int] = {}
    for kind in (Kind.WORK, Kind.DISPATCH, Kind.SERVE):
        codes |= processes.end([one.workload for one in WORKERS if one.kind is kind])
    return codes


def dispatchers() -> Mapping[str, Process]:
    """The dispatchers by name."""
    return {one.workload: one for one in WORKERS if one.kind is Kind.DISPATCH}


def _is_ready(client: httpx.Client, address: str) -> bool:
    parts = urlsplit(address)
    try:
        return client.get(f"{parts.scheme}://{parts.netloc}/readyz").status_code == httpx.codes.OK
    except httpx.HTTPError:
        return False


def _drop_databases(server_dsn: str, prefix: str) -> None:
    with psycopg.connect(server_dsn, autocommit=True) as connection:
        for database in Database:
            statement = sql.SQL("drop database if exists {} with (force)")
            connection.execute(statement.format(sql.Identifier(f"{prefix}_{database}")))
        for process in PROCESSES:
            connection.execute(sql.SQL("drop role if exists {}").format(sql.Identifier(process.login_under(prefix))))


def _quoted(text: str) -> str:
    """A TOML basic string."""
    return '"' + text.replace("\\", "\\\\").replace('"', '\\"') + '"'
