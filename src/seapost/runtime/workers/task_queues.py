"""How a destination's settings combine with what its inboxes declare, for a worker and for `run_until_idle`."""

from collections.abc import Iterable

from seapost.dispatcher.settings import DestinationSettings, ResolvedSettings
from seapost.inbox.inbox import Inbox
from seapost.tasks.inbox import TaskQueue


def with_declared(settings: DestinationSettings, inboxes: Iterable[Inbox]) -> ResolvedSettings:
    """What the destination's inboxes declare replaces each setting that is not set."""
    own = [one for one in inboxes if one.destination == settings.name]
    attempts = max((one.max_attempts or 0 for one in own), default=0) or None
    if (queue := next((one for one in own if isinstance(one, TaskQueue)), None)) is None:
        return settings.resolved(max_attempts=attempts)
    return settings.resolved(
        max_attempts=attempts,
        backoff_max_seconds=queue.backoff_max_seconds,
        linger_seconds=queue.linger_seconds,
        policies=queue.policies,
        durations=queue.durations,
    )
