"""The system user that runs the embedded server under root, because PostgreSQL refuses to run as root."""

import fcntl
import os
import pwd
import subprocess
import tempfile
import threading
from collections.abc import Generator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Final

from seapost.model.errors import UnsupportedDatabase

SYSTEM_USER: Final = "embedded_postgres"
USER_TRIES_MAX: Final = 20
USER_PAUSE_SECONDS: Final = 0.1


@dataclass(frozen=True, slots=True)
class SystemUser:
    """The account that runs the server under root; `initdb` needs a user with a name."""

    name: str
    user_id: int
    group_id: int


def wheel_user() -> SystemUser:
    """Return the wheel's system user, creating it if necessary.

    Creation is serialized: several concurrent `useradd` calls can succeed with different IDs, of which only the last
    is kept. Another program may still block `useradd` briefly.
    """
    failure: Exception | None = None
    for _ in range(USER_TRIES_MAX):
        try:
            with _user_creation_lock():
                entry = _find_or_make_user()
        except (OSError, subprocess.CalledProcessError) as error:
            failure = error
            threading.Event().wait(USER_PAUSE_SECONDS)
        else:
            return SystemUser(entry.pw_name, entry.pw_uid, entry.pw_gid)
    raise UnsupportedDatabase(
        f"PostgreSQL cannot run as root, and the system user {SYSTEM_USER} could not be created; create it, or run as "
        "another user."
    ) from failure


@contextmanager
def _user_creation_lock() -> Generator[None]:
    """Hold a machine-wide lock, on a directory that always exists, so that no lock file is needed."""
    folder = os.open(tempfile.gettempdir(), os.O_RDONLY)
    try:
        fcntl.flock(folder, fcntl.LOCK_EX)
        yield
    finally:
        os.close(folder)


def _find_or_make_user() -> pwd.struct_passwd:
    try:
        return pwd.getpwnam(SYSTEM_USER)
    except KeyError:
        subprocess.run(["useradd", "--system", SYSTEM_USER], check=True, capture_output=True)  # noqa: S603, S607 - fixed command, its folder differs
        return pwd.getpwnam(SYSTEM_USER)
