"""Task queues, and how a destination's settings combine with what its inboxes declare."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from typing import TYPE_CHECKING

from seapost.inbox.inbox import Inbox
from seapost.model.task_names import BACKOFF_MAX_SECONDS

if TYPE_CHECKING:
    from seapost.dispatcher.settings import DestinationSettings
    from seapost.inbox.sharing import Sharing
    from seapost.runtime.settings import DestinationEntry


class TaskQueue(Inbox):
    """A queue of Django's tasks, which has its own defaults for the longest delay and for lingering (DJG-01).

    Attributes:
        sharing: a quicker way to perform several of its tasks in one call.
    """

    backoff_max_seconds = BACKOFF_MAX_SECONDS
    linger_seconds = 0.0
    sharing: Sharing | None = None


def with_retries(entry: DestinationEntry, inboxes: Iterable[Inbox]) -> DestinationSettings:
    """The destination's settings, which go before those of its inboxes."""
    own = [one for one in inboxes if one.destination == entry.worker.name]
    worker, declared = entry.worker, max((one.max_attempts for one in own if one.max_attempts), default=None)
    is_default = worker.backoff_max_seconds == type(worker)(name=worker.name).backoff_max_seconds
    queues = [one for one in own if isinstance(one, TaskQueue)]
    # An entry that was built in code has no `sets_backoff`, so its value has to tell.
    if is_default and not entry.sets_backoff and queues:
        worker = replace(worker, backoff_max_seconds=max(queues[0].backoff_max_seconds, worker.backoff_base_seconds))
    if not (worker.linger_seconds or entry.sets_linger) and queues:
        worker = replace(worker, linger_seconds=queues[0].linger_seconds)
    return replace(worker, max_attempts=worker.max_attempts or declared)
