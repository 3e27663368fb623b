"""Ports, directories, servers and databases that last for one run."""

import random
import shutil
import socket
import tempfile
import time
from collections.abc import Generator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final
from uuid import uuid4

import psycopg
from psycopg import conninfo, sql

from seapost.database.embedded import EmbeddedServer
from seapost.database.pool import check_dsn
from seapost.model.errors import InvalidSetting

__all__ = ["free_port", "free_ports", "scratch_database", "scratch_folder", "scratch_server"]

PORTS: Final = range(15_000, 30_000)
"""Below the ephemeral range, so that no outgoing connection takes a port while its server restarts."""
PORTS_TRIED_MAX: Final = 200
REMOVALS_MAX: Final = 50


def free_ports(count: int) -> list[int]:
    """Distinct loopback ports that are unused now."""
    found: list[int] = []
    for port in random.SystemRandom().sample(PORTS, PORTS_TRIED_MAX):
        if len(found) == count:
            return found
        with socket.socket() as probe, suppress(OSError):
            probe.bind(("127.0.0.1", port))
            found.append(port)
    raise InvalidSetting(f"Cannot find {count} free loopback ports from {PORTS.start} to {PORTS.stop}.")


def free_port() -> int:
    """A loopback port that is unused now."""
    return free_ports(1)[0]


@contextmanager
def scratch_folder(prefix: str) -> Generator[Path]:
    """A temporary directory that the database server's user can enter, with a `private` subdirectory for secrets."""
    folder = Path(tempfile.mkdtemp(prefix=prefix))
    try:
        folder.chmod(0o755)
        (folder / "private").mkdir(mode=0o700)
        yield folder
    finally:
        for _ in range(REMOVALS_MAX):  # the child of an interrupted initdb may still be creating files
            shutil.rmtree(folder, ignore_errors=True)
            if not folder.exists():
                break
            time.sleep(0.05)


@contextmanager
def scratch_server(dsn: str | None, settings: Mapping[str, str], *, prefix: str) -> Generator[str]:
    """Yield `dsn` if given, or else the superuser DSN of a temporary server with durable settings."""
    if dsn is not None:
        yield check_dsn(dsn)
        return
    with scratch_folder(prefix) as folder, EmbeddedServer(folder / "data", settings=settings) as server:
        yield server.dsn()


@contextmanager
def scratch_database(server_dsn: str, prefix: str) -> Generator[str]:
    """Yield the DSN of an empty database, and drop it afterwards even if sessions remain."""
    name = f"{prefix}_{uuid4().hex[:12]}"
    with psycopg.connect(server_dsn, autocommit=True) as admin:
        admin.execute(sql.SQL("create database {} template template0").format(sql.Identifier(name)))
    try:
        yield conninfo.make_conninfo(server_dsn, dbname=name)
    finally:
        with psycopg.connect(server_dsn, autocommit=True) as admin:
            admin.execute(sql.SQL("drop database if exists {} with (force)").format(sql.Identifier(name)))
