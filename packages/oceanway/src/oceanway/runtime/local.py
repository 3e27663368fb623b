"""Prepares the installation that `oceanway up` runs: server, databases, settings file and first API key."""

import fcntl
import json
import os
import socket
import tempfile
import time
from collections.abc import Generator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from itertools import count
from pathlib import Path
from typing import Final
from urllib.parse import urlsplit

from psycopg import conninfo, errors

from oceanway.api.keys import create_key, list_keys
from oceanway.client.transport import CREDENTIALS_FILE
from oceanway.installation.databases import named_dsn
from oceanway.installation.layout import SERVED, Database, Kind, process_of
from oceanway.installation.settings import Settings, load_settings
from oceanway.runtime import installing
from seapost.database import EmbeddedServer
from seapost.errors import InvalidSetting
from seapost.internal import connect, listen, url_of, write_stderr

BEGIN: Final = "# `oceanway up` rewrites this block at every start. Add your own settings below it.\n"
END: Final = "# End of the generated block.\n"
FROZEN_RETRY_SECONDS: Final = 2.0
SERVER_SETTINGS: Final = {"shared_buffers": "32MB", "jit": "off", "autovacuum_naptime": "1min"}
"""The naptime is PostgreSQL's default: autovacuum starts a process for each of eight databases in that time."""


@contextmanager
def open_installation(file: Path, dsn: str | None, prefix: str) -> Generator[tuple[Settings, dict[str, socket.socket]]]:
    """Create or migrate the installation, and yield its settings and a listener for each service."""
    folder = file.parent / CREDENTIALS_FILE.parent
    with ExitStack() as stack:
        stack.enter_context(_locked(folder))
        settings = load_settings(file if file.exists() else None)
        text = file.read_text(encoding="utf-8-sig") if file.exists() else ""
        is_configured = settings.databases.core is not None
        if (
            dsn
            and is_configured
            and _address(named_dsn(dsn, f"{prefix}_core")) != _address(settings.dsn(Database.CORE))
        ):
            raise InvalidSetting(f"--dsn: {file.name} names other databases; omit --dsn, or use another directory.")
        if BEGIN not in text and (dsn or is_configured):
            services = {owner: stack.enter_context(_listen(settings, owner)) for owner in SERVED}
        else:
            server = stack.enter_context(EmbeddedServer(folder / "postgres", settings=SERVER_SETTINGS))
            dsn, prefix = server.dsn(), "oceanway"
            services = {  # the environment overrides the generated addresses
                owner: stack.enter_context(
                    _listen(settings, owner) if os.environ.get(f"OCEANWAY_ADDRESSES_{owner.upper()}") else listen()
                )
                for owner in SERVED
            }
            databases = _table("databases", {one: server.dsn(f"{prefix}_{one}") for one in Database})
            addresses = _table("addresses", {owner: url_of(listener) for owner, listener in services.items()})
            _replace(file, _with_block(text, databases + addresses))
        _prepare_when_writable(file, dsn or None, prefix)
        yield load_settings(file if file.exists() else None), services


def _prepare_when_writable(file: Path, dsn: str | None, prefix: str) -> None:
    """Setup always writes, so it waits for the end of a write freeze."""
    for attempt in count():
        with suppress(errors.ReadOnlySqlTransaction):
            list(installing.prepare(file, server=dsn, prefix=prefix))
            return
        if not attempt:
            write_stderr("oceanway: a database is read-only; waiting until it accepts writes")
        time.sleep(FROZEN_RETRY_SECONDS)


def save_credentials(settings: Settings, file: Path, url: str) -> None:
    """Write the file that `Client()` reads. The key survives restarts, and stays revoked if it was revoked."""
    key = ""
    with suppress(OSError, ValueError, KeyError, TypeError):
        key = str(json.loads(file.read_bytes())["key"])
    with connect(settings.process_dsn(process_of(Kind.DRIVE, "billing"))) as connection:
        if key.partition(".")[0] not in {known.id for known in list_keys(connection)}:
            key = create_key(connection)
    _replace(file, json.dumps({"url": url, "key": key}) + "\n")


@contextmanager
def _locked(folder: Path) -> Generator[None]:
    folder.mkdir(mode=0o755, parents=True, exist_ok=True)
    (folder / ".gitignore").write_text("*\n", encoding="utf-8")
    with (folder / "up.lock").open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise InvalidSetting(f"`oceanway up` is already running in {folder.parent}.") from None
        yield


def _listen(settings: Settings, owner: str) -> socket.socket:
    parts = urlsplit(settings.address(owner))
    if parts.scheme != "http" or parts.hostname is None or parts.port is None:
        raise InvalidSetting(f"addresses.{owner}: must have the form http://host:port.")
    return listen(parts.hostname, parts.port, setting=f"addresses.{owner}")


def _address(dsn: str) -> list[object]:
    parameters = conninfo.conninfo_to_dict(dsn)
    return [parameters.get(name) for name in ("host", "port", "dbname")]


def _table(name: str, values: Mapping[str, str]) -> str:
    return f"[{name}]\n" + "".join(
        f"{key} = {json.dumps(value, ensure_ascii=False)}\n" for key, value in values.items()
    )


def _with_block(text: str, block: str) -> str:
    before, after = (text.partition(BEGIN)[0], text.partition(END)[2]) if BEGIN in text else ("", text)
    if (BEGIN in text) != (END in text) or any(
        table in f"\n{before}{after}" for table in ("\n[addresses]", "\n[databases]")
    ):
        raise InvalidSetting("With the embedded server, [databases] and [addresses] belong to the generated block.")
    return f"{before}{BEGIN}{block}{END}{after}"


def _replace(file: Path, text: str) -> None:
    """Write a file atomically, readable only by its owner."""
    with tempfile.NamedTemporaryFile("w", encoding="utf-8", dir=file.parent, delete=False) as new:
        new.write(text)
    Path(new.name).replace(file)
