"""What a dispatcher knows about the limits of a queue's tasks (TSK-31)."""

from collections.abc import Callable
from typing import Final
from uuid import UUID

LIMIT_KEY: Final = "limit"
"""The payload's key for a job's limit key. It sorts just before `task`, where `seapost.limit_key_of` reads it."""
TASK_FIELD: Final = b',"task":"'
"""Its last occurrence in a canonical envelope precedes the task's name."""
NO_LIMIT: Final = ""


def has_stored_key(envelope: bytes) -> bool:
    """Whether the job was enqueued with a limit key. Otherwise the brace of its arguments precedes the task's name."""
    return envelope.endswith(b'"', 0, envelope.rfind(TASK_FIELD))


class Limits:
    """What a worker's code says about how many jobs run at once. This base knows no task.

    Attributes:
        numbers: the limit of each group, by the digest in its keys. It is replaced, and never changed.
        late_checks: by the ID of each claimed job whose task was unknown then: whether the job may start. Its thread
            calls that once it has imported the task.
    """

    def __init__(self) -> None:
        self.numbers: dict[str, int] = {}
        self.late_checks: dict[UUID, Callable[[], bool]] = {}

    def key_of(self, _envelope: bytes, /) -> str | None:
        """The limit key of a job, or `NO_LIMIT`. None if this process does not know its task."""
        return None
