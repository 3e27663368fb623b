"""Records a history: one line when an operation begins, and one when its response arrives.

Each line is appended with a single write, so several processes can share a file and a killed process leaves only
complete lines. An interrupted operation has no end, which tells the checker that its outcome is unknown.
"""

import os
import uuid
from datetime import UTC, datetime
from pathlib import Path
from types import TracebackType
from typing import Any, Final, Self

from orbit.history.operations import Operation

MODE: Final = 0o600


class HistoryRecorder:
    """Appends one process's operations to a history file. Close it or use it as a context manager.

    Args:
        path: history file; created with owner-only permissions if missing.
        process: name of the recording process, such as a worker's name.
    """

    def __init__(self, path: Path, *, process: str) -> None:
        self.process = process
        self._file = os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_CLOEXEC, MODE)

    def begin[OperationT: Operation](self, kind: type[OperationT], **members: Any) -> OperationT:
        """Record the start of an operation. Pass the return value to `end`."""
        operation = kind(id=uuid.uuid4().hex, process=self.process, begin=datetime.now(UTC), **members)
        self._write(operation)
        return operation

    def end[OperationT: Operation](self, operation: OperationT, **members: Any) -> OperationT:
        """Record the completion of an operation and its response."""
        known = {name: getattr(operation, name) for name in operation.model_fields_set}
        ended = type(operation).model_validate(known | members | {"end": datetime.now(UTC)})
        self._write(ended)
        return ended

    def note[OperationT: Operation](self, kind: type[OperationT], *, begin: datetime, **members: Any) -> OperationT:
        """Record an operation that has just completed, in a single line.

        Args:
            begin: a time no later than the operation took effect; for a lease, 30 seconds before its expiry.
        """
        operation = kind(id=uuid.uuid4().hex, process=self.process, begin=begin, end=datetime.now(UTC), **members)
        self._write(operation)
        return operation

    def close(self) -> None:
        """Close the file."""
        os.close(self._file)

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()

    def _write(self, operation: Operation) -> None:
        # `op` identifies the kind of line, so it must be written even though it has a default.
        line = operation.model_dump_json(exclude_none=True) + "\n"
        os.write(self._file, line.encode("utf-8", "surrogatepass"))
