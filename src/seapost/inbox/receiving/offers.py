"""Stores what a projection was offered and did not apply: failed events, and revisions that are not routed to it.

A projection is an inbox that derives tables from events, and it can have several versions. Its *completeness proof*
checks that a version has accounted for every event. So an event that was delivered, or *offered*, must leave a trace
even if it has no receipt. A later version may also be able to apply what this one could not. `Receiving` calls
`note_revisions` before it applies a request, and `keep` afterwards.

For example, version 1 rejects an event from another service. `keep` stores its envelope in the projection's database,
where the proof counts it and version 2 finds it.

A projection also applies the revisions of each aggregate, such as an invoice, in order. Suppose that revision 4 has a
type that is not routed to it. Revision 5 would wait forever, so the dispatcher sends word of revision 4 along with it,
and `note_revisions` stores that.
"""

import asyncio
from typing import Final

from seapost.database.pool import AsyncPool
from seapost.inbox.receiving.examine import Accepted, Refused
from seapost.inbox.scheduling.answers import DEFERRED, Answers
from seapost.inbox.scheduling.backlog import OpenRequest
from seapost.model.delivery_set import ProjectionTarget
from seapost.model.outcome import Acknowledged, ErrorCode, NonRetryable, Outcome, Retryable
from seapost.store import projections
from seapost.transport.protocol import DeliveryRequest

KEEP_SECONDS_MAX: Final = 2.0
_UNREADABLE: Final = frozenset({ErrorCode.SCHEMA_UNKNOWN, ErrorCode.SCHEMA_INVALID})


class Offers:
    """Does nothing for an inbox that is no projection."""

    def __init__(self, target: ProjectionTarget | None, pool: AsyncPool, answers: Answers) -> None:
        self._target, self._pool, self._answers = target, pool, answers

    async def keep(self, open_request: OpenRequest, request: DeliveryRequest, offered: set[int]) -> None:
        """Store the events that the projection failed to apply. If that fails, their rejections become retries."""
        if self._target is None:
            return
        failed = {at: request.deliveries[at] for at in offered if _is_failure(open_request.outcomes.get(at, DEFERRED))}
        # A switch of versions defers events with a failure that concerns the whole destination. Those are not stored
        # if order matters: the feed, which polls for a version's missing events, would skip and so overtake them.
        if not self._target.concurrent:
            failed = {at: one for at, one in failed.items() if not _is_general_failure(open_request.outcomes[at])}
        if not failed:
            return
        try:
            async with asyncio.timeout(KEEP_SECONDS_MAX), self._pool.connection() as connection:
                events = [(one.event_id, one.envelope) for one in failed.values()]
                await projections.offer(connection, target=self._target, events=events)
        except Exception as error:  # noqa: BLE001 - the database cannot store them now: try again later
            final = [at for at in failed if isinstance(open_request.outcomes[at], NonRetryable)]
            if final:
                open_request.outcomes.update(dict.fromkeys(final, self._answers.unavailable(error)))

    async def note_revisions(self, request: DeliveryRequest, accepted: dict[int, Accepted]) -> None:
        """Store what the producer says about the earlier revisions of the aggregates that it delivers."""
        if not request.revisions or self._target is None:
            return
        delivered = [item.received for item in accepted.values()]
        keys = {(one.producer, one.aggregate.kind, one.aggregate.id) for one in delivered}
        revisions = [one for one in request.revisions if (one.producer, one.kind, one.id) in keys]
        try:
            async with asyncio.timeout(request.timeout_seconds), self._pool.connection() as connection:
                await projections.note_revisions_async(connection, revisions=revisions)
        except Exception as error:  # noqa: BLE001 - logged; the events go on waiting, and ask again
            self._answers.unavailable(error)


def is_genuine(found: Accepted | Refused) -> bool:
    """Whether a delivery's digest, identity and route are right, whatever this version makes of its payload."""
    return isinstance(found, Accepted) or (
        isinstance(found.outcome, NonRetryable) and found.outcome.code in _UNREADABLE
    )


def _is_general_failure(outcome: Outcome) -> bool:
    return isinstance(outcome, Retryable) and outcome.failure.is_general


def _is_failure(outcome: Outcome) -> bool:
    """Whether the version could not apply the event. A deferred one was not tried."""
    return not isinstance(outcome, Acknowledged) and outcome.code not in {ErrorCode.DEFERRED, ErrorCode.DIGEST_CONFLICT}
