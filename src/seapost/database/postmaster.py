"""Finds the PostgreSQL server of a data directory.

`pg_ctl` trusts the process ID in `postmaster.pid`. After a crash or a reboot that ID may belong to any program, and in
a copied directory it names the original's server. So the process itself is inspected.
"""

import subprocess
from contextlib import suppress
from pathlib import Path
from typing import Final

from seapost.model.errors import UnsupportedDatabase

PID_FILE: Final = "postmaster.pid"
PROCESSES: Final = Path("/proc")


def lock_lines(directory: Path) -> list[str]:
    """The lines of `postmaster.pid`; none if it is missing."""
    try:
        return (directory / PID_FILE).read_text(errors="replace").splitlines()
    except FileNotFoundError:
        return []


def running_in(directory: Path) -> int | None:
    """The ID of the server that provably runs in this directory, or None."""
    process_id = _recorded(directory)
    return process_id if process_id is not None and _serves(process_id, directory) else None


def remove_stale_locks(directory: Path) -> None:
    """Remove the lock files of a server that is gone. PostgreSQL refuses to start while their ID is in use.

    Raises:
        UnsupportedDatabase: the ID belongs to a PostgreSQL server that may be using the directory.
    """
    process_id = _recorded(directory)
    if process_id is None:
        return
    if _serves(process_id, directory) is not False:
        raise UnsupportedDatabase(
            f"{directory / PID_FILE} names the PostgreSQL process {process_id}, which may be using that directory. "
            "Stop the process if it is, or else remove the file."
        )
    for lock in (*directory.glob(".s.PGSQL.*.lock"), directory / PID_FILE):
        lock.unlink(missing_ok=True)


def _recorded(directory: Path) -> int | None:
    first = "".join(lock_lines(directory)[:1]).strip()
    return int(first) if first.isdecimal() else None


def _serves(process_id: int, directory: Path) -> bool | None:
    """Whether the process is the directory's server; None for a server whose directory is unknown."""
    arguments = _arguments(process_id)
    if Path(arguments[0]).name not in {"postgres", "postmaster"}:
        return False
    with suppress(OSError):  # a server works in its data directory, but not every system shows that
        return (PROCESSES / str(process_id) / "cwd").samefile(directory)
    if arguments[1:2] == ["-D"] and (named := Path("".join(arguments[2:3]))).is_absolute():
        with suppress(OSError):
            return named.samefile(directory)
    return None


def _arguments(process_id: int) -> list[str]:
    """The command line; one empty string if the process has exited."""
    if (PROCESSES / "self").exists():
        try:
            return (PROCESSES / str(process_id) / "cmdline").read_text(errors="surrogateescape").split("\0")
        except FileNotFoundError, ProcessLookupError, PermissionError:
            return [""]
    listed = subprocess.run(  # noqa: S603 - a fixed program and a number
        ["/bin/ps", "-ww", "-o", "args=", "-p", str(process_id)], check=False, capture_output=True, text=True
    )
    return [part.strip() for part in listed.stdout.partition(" -D ")]  # both paths may contain spaces
