"""Combines a destination's retry settings with what its inboxes declare."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from typing import TYPE_CHECKING

from seapost.inbox.inbox import Inbox

if TYPE_CHECKING:
    from seapost.dispatcher.settings import DestinationSettings
    from seapost.runtime.settings import DestinationEntry


class DefaultTaskQueue(Inbox):
    """A queue of Django's tasks without `MAX_ATTEMPTS`. Unless its delays are set, it retries for about four hours."""


def with_retries(entry: DestinationEntry, inboxes: Iterable[Inbox]) -> DestinationSettings:
    """The destination's settings, which go before those of its inboxes."""
    own = [one for one in inboxes if one.destination == entry.worker.name]
    if entry.worker.max_attempts:
        return entry.worker
    if not entry.sets_backoff and any(isinstance(one, DefaultTaskQueue) for one in own):
        return replace(entry.worker, max_attempts=20, backoff_max_seconds=3_600.0)
    return replace(entry.worker, max_attempts=max((one.max_attempts for one in own if one.max_attempts), default=None))
