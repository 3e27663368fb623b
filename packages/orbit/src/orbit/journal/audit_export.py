"""Writes audit rows to disk before retention deletes them (P6-08)."""

import gzip
import hashlib
import os
import tempfile
from collections.abc import Sequence
from datetime import UTC
from pathlib import Path

from orbit.store.retention import AuditRow


def write_batch(directory: Path, rows: Sequence[AuditRow]) -> None:
    """Store rows durably as `DATE/TIME-DIGEST.jsonl.gz`.

    The name depends on the content, so a file is only ever replaced by an equal one. `directory` must exist: if its
    volume is missing, the export has to fail.
    """
    text = "".join(row.line + "\n" for row in rows).encode()
    first = rows[0].created_at.astimezone(UTC)
    day = directory / f"{first:%Y-%m-%d}"
    day.mkdir(exist_ok=True)
    descriptor, name = tempfile.mkstemp(dir=day, prefix=".", suffix=".tmp")
    partial = Path(name)
    try:
        with os.fdopen(descriptor, "wb") as file:
            file.write(gzip.compress(text, compresslevel=6))
            file.flush()
            os.fsync(descriptor)
        partial.replace(day / f"{first:%H%M%S}-{hashlib.sha256(text).hexdigest()[:32]}.jsonl.gz")
    finally:
        partial.unlink(missing_ok=True)
    for parent in (day, directory):
        descriptor = os.open(parent, os.O_RDONLY)
        try:
            os.fsync(descriptor)
        finally:
            os.close(descriptor)
