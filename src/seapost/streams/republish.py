"""Publishes a chain's manifests and the events that they list again, from the outbox or its archives (STR-05)."""

import re
from collections import Counter
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from uuid import UUID, uuid4

from seapost.model.errors import InvalidArgument
from seapost.model.redelivery import Selection
from seapost.model.streams import NAME
from seapost.store import streams as store
from seapost.upkeep import redelivery as jobs


@dataclass(slots=True)
class Republished:
    """What a republication has queued, or would. Dispatchers do the publishing.

    Attributes:
        left_out: numbers of events by a redelivery job's reasons, `expired`, or `unfinished`.
        expired_at: set if retention has deleted selected manifests; the time of the last of them.
        jobs: the keys of the replay jobs, one for each 10,000 events.
    """

    events: int = 0
    manifests: int = 0
    left_out: Counter[str] = field(default_factory=Counter[str])
    expired_at: datetime | None = None
    jobs: list[str] = field(default_factory=list[str])

    @property
    def is_complete(self) -> bool:
        """Whether nothing was left out."""
        return not self.left_out and self.expired_at is None


async def republish(
    connection: store.Connection,
    destination: str,
    *,
    since: datetime | None,
    until: datetime | None,
    case: str | None,
    actor: str,
    authorization: UUID | None = None,
    subscriber: str | None = None,
    done: Republished | None = None,
) -> Republished:
    """Queue what was published from `since` on and before `until`. Without a `case`, only count the events.

    With a `subscriber`, the others ignore it. Repeating it is harmless, also after an interruption. The result
    is added to `done`, that of another destination.
    """
    if since and until and since >= until:
        raise InvalidArgument("since must be before until.")
    if subscriber is not None and not re.fullmatch(NAME, subscriber):
        raise InvalidArgument("subscriber must be a subscription's lower-case name of 1 to 100 characters.")
    done, began_at, run = done or Republished(), None, uuid4().hex[:12]
    while True:
        page = await store.listed(connection, destination, since, until, began_at, subscriber)
        began_at, done.expired_at = page.began_at, done.expired_at or page.expired_at
        if page.last_at is None:
            return done
        since = page.last_at + timedelta(microseconds=1)
        selection = Selection(destination=destination, event_ids=page.event_ids)
        preview = await jobs.preview_redelivery(connection, "replay", selection)
        done.left_out += Counter({reason: one.count for reason, one in preview.problems.items()})
        done.left_out += Counter(expired=page.expired)
        if case is None:
            done.events += preview.total
            continue
        done.jobs.append(key := f"republish-{run}-{len(done.jobs) + 1}")
        await store.address(connection, key, subscriber)
        job = await jobs.run_redelivery(
            connection, preview, key=key, case=case, actor=actor, authorization=authorization
        )
        done.events += job.processed
        done.manifests += await store.resend(connection, destination, page, actor, subscriber)
        if job.state != "finished":
            done.left_out["unfinished"] += max(1, preview.total - job.processed)
            return done
