"""Unique keys for Django's tasks (TSK-07)."""
# pyright: basic
# Django has no types of its own.

from contextvars import ContextVar
from dataclasses import dataclass
from typing import Any, Final, Protocol, cast

from seapost.adapters._django.routing import project_alias
from seapost.adapters.django import _append_unless_taken
from seapost.contracts.envelope import PreparedEvent
from seapost.django._tasks.options import warn_if_ignored
from seapost.django._tasks.packages import Task, TaskResult
from seapost.outbox.append import Key
from seapost.tasks.unique import UniqueKey, checked_key

_IGNORED: Final = "never gets AlreadyEnqueued"


class Enqueuer[**Given, ResultT](Protocol):
    """What `unique` returns: the task's two methods that enqueue."""

    def enqueue(self, /, *args: Given.args, **kwargs: Given.kwargs) -> ResultT:
        """Like the task's `enqueue`. Raises `AlreadyEnqueued` while a job with the same key waits or runs."""
        ...

    async def aenqueue(self, /, *args: Given.args, **kwargs: Given.kwargs) -> ResultT:
        """The same as `enqueue`, in a coroutine."""
        ...


@dataclass(frozen=True, slots=True)
class Keyed:
    """An `Enqueuer` that calls the task's own `enqueue`, so that mocks, tracers and other backends see that."""

    task: Task
    key: str

    def enqueue(self, /, *args: object, **kwargs: object) -> TaskResult:
        """See `Enqueuer`."""
        token = KEYED.set(self)
        try:
            result = self.task.enqueue(*args, **kwargs)
        finally:
            KEYED.reset(token)
        warn_if_ignored(result, _IGNORED)
        return result

    async def aenqueue(self, /, *args: object, **kwargs: object) -> TaskResult:
        """See `Enqueuer`."""
        token = KEYED.set(self)
        try:
            result = await self.task.aenqueue(*args, **kwargs)
        finally:
            KEYED.reset(token)
        warn_if_ignored(result, _IGNORED)
        return result


KEYED: Final[ContextVar[Keyed | None]] = ContextVar("seapost_unique", default=None)
"""Carries the key to the backend, because Django's `enqueue` passes on only the task's arguments."""


def unique[**Given, ResultT](task: Enqueuer[Given, ResultT], key: Key | None) -> Enqueuer[Given, ResultT]:
    """Give a job a unique key, as in `unique(export, user.pk).enqueue(...)`.

    While a job of this task with the same key is waiting or running, `enqueue` stores nothing and raises
    `AlreadyEnqueued`, which has that job's ID. Other backends ignore the key.

    Raises:
        InvalidSetting: the key is not a string, an integer, a UUID or None, which is no key.
    """
    return task if key is None else cast("Any", Keyed(task, checked_key(key)))


def append_unique(event: PreparedEvent, key: UniqueKey) -> None:
    """Store the job unless its key is taken. Python raises `AlreadyEnqueued`, so the transaction stays usable."""
    key.require_free(_append_unless_taken(event, key.locking(), project_alias()))
