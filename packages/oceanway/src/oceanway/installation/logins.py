"""Creates a login role for each process, with minimal privileges and its own password (GEN-07).

Passwords are generated here, sent to the server as SCRAM verifiers, and stored in a file that only its owner can read.
"""

import os
import secrets
from collections.abc import Iterable
from pathlib import Path
from typing import Any, Final

from psycopg import Connection, conninfo

from oceanway.installation import store
from oceanway.installation.layout import LOGIN_PREFIX, PROCESSES, Database, Kind, Process
from oceanway.installation.secret import Secret, Source
from oceanway.installation.settings import password_file
from seapost.internal import check_dsn, connect

PASSWORD_BYTES: Final = 32
MODE: Final = 0o600


def processes_of(database: Database) -> tuple[Process, ...]:
    """The processes that log in to a database."""
    return tuple(process for process in PROCESSES if process.database is database)


def other_installation(dsn: str, database: Database, prefix: str, name: str | None = None) -> str | None:
    """Find a database of another installation that already uses this installation's login role names.

    Args:
        name: this installation's database, which need not exist yet; by default the one in `dsn`.
    """
    with connect(check_dsn(dsn), autocommit=True) as connection:
        for process in processes_of(database):
            used = store.databases_of(connection, process.login_under(prefix))
            if used and (name or connection.info.dbname) not in used:
                return min(used)
    return None


def ensure_logins(dsn: str, database: Database, folder: Source, prefix: str = LOGIN_PREFIX) -> list[str]:
    """Create a database's login roles and restrict connections to them. Return the roles that got a new password.

    Args:
        dsn: a superuser, or a login that may create roles and grant the roles of the services' schemas.
        folder: the directory of the password file. With a secret, every password is set.
    """
    name = str(conninfo.conninfo_to_dict(check_dsn(dsn)).get("dbname", ""))
    passwords = folder if isinstance(folder, Secret) else _Passwords(password_file(folder))
    changed: list[str] = []
    with connect(dsn, autocommit=True) as connection, connection.transaction():
        for process in processes_of(database):
            login = process.login_under(prefix)
            if _ensure_login(connection, login, name, passwords):
                changed.append(login)
            for role in process.roles:
                store.grant_role(connection, role, login)
            if process.kind in {Kind.WORK, Kind.DRIVE}:
                store.grant_registry(connection, login)
        store.confine(connection, name, [process.login_under(prefix) for process in processes_of(database)])
        if isinstance(passwords, _Passwords):
            passwords.save()
    return changed


def _ensure_login(connection: Connection[Any], login: str, database: str, passwords: _Passwords | Secret) -> bool:
    exists = store.login_role_exists(connection, login)
    if isinstance(passwords, Secret):
        password = passwords.password(login).encode()
    elif exists and passwords.knows(database, login):
        return False
    else:
        password = passwords.make(database, login)
    verifier = connection.pgconn.encrypt_password(password, login.encode(), b"scram-sha-256").decode()
    if exists:
        store.set_password(connection, login, verifier)
    else:
        store.create_login_role(connection, login, verifier)
    return True


class _Passwords:
    """The lines of one password file: `*:*:database:role:password`."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._lines = path.read_text(encoding="utf-8").splitlines() if path.exists() else []
        self._changed = False

    def knows(self, database: str, role: str) -> bool:
        return any(line.startswith(_start(database, role)) for line in self._lines)

    def make(self, database: str, role: str) -> bytes:
        password = secrets.token_urlsafe(PASSWORD_BYTES)
        self._lines = [*_without(self._lines, _start(database, role)), _start(database, role) + password]
        self._changed = True
        return password.encode()

    def save(self) -> None:
        if not self._changed:
            return
        self._path.parent.mkdir(mode=0o755, parents=True, exist_ok=True)
        new = self._path.with_suffix(".new")
        new.unlink(missing_ok=True)
        with os.fdopen(os.open(new, os.O_WRONLY | os.O_CREAT | os.O_EXCL, MODE), "w", encoding="utf-8") as file:
            file.write("".join(f"{line}\n" for line in self._lines))
        new.replace(self._path)


def _start(database: str, role: str) -> str:
    escaped = database.replace("\\", "\\\\").replace(":", "\\:")
    return f"*:*:{escaped}:{role}:"


def _without(lines: Iterable[str], start: str) -> list[str]:
    return [line for line in lines if not line.startswith(start)]
