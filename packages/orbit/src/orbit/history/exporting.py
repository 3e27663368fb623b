"""Exports the database state as a history file, so that operators can verify their own data."""

import os
from pathlib import Path
from typing import Any, Final

import psycopg

from orbit.store.history import history_lines

MODE: Final = 0o600


def export_history(connection: psycopg.Connection[Any], path: Path, *, namespace: str | None = None) -> int:
    """Write the stored facts of one namespace, or of all, to a new file; return the number of lines.

    Snapshots are exported as digests; secrets and results are not exported. Use a dedicated connection.

    Raises:
        FileExistsError: the file exists; a history is never overwritten.
    """
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, MODE)
    with open(descriptor, "w", encoding="utf-8") as file:  # noqa: PTH123 - a descriptor has no path
        count = 0
        for line in history_lines(connection, namespace=namespace):
            file.write(line + "\n")
            count += 1
    return count
