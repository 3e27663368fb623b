"""Keeps the events that a projection was offered and did not apply, so that proofs and later versions have them."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from seapost.inbox.examine import Accepted, Refused
from seapost.model.outcome import Acknowledged, ErrorCode, NonRetryable, Outcome
from seapost.store import projections as store

if TYPE_CHECKING:
    from collections.abc import Mapping

    from seapost.database.pool import AsyncPool
    from seapost.model.delivery_set import ProjectionTarget
    from seapost.transport.protocol import IncomingDelivery

KEEP_SECONDS_MAX: Final = 2.0
_UNREADABLE: Final = frozenset({ErrorCode.SCHEMA_UNKNOWN, ErrorCode.SCHEMA_INVALID})


def is_genuine(found: Accepted | Refused) -> bool:
    """Whether a delivery's digest, identity and route are right, whatever this version makes of its payload."""
    return isinstance(found, Accepted) or (
        isinstance(found.outcome, NonRetryable) and found.outcome.code in _UNREADABLE
    )


def is_failure(outcome: Outcome) -> bool:
    """Whether the version could not apply the event. A deferred one was not tried."""
    return not isinstance(outcome, Acknowledged) and outcome.code not in {ErrorCode.DEFERRED, ErrorCode.DIGEST_CONFLICT}


async def keep(pool: AsyncPool, target: ProjectionTarget, deliveries: Mapping[int, IncomingDelivery]) -> None:
    """Store these events in a transaction of their own; that of their handlers was rolled back."""
    async with pool.connection() as connection:
        await store.offer(
            connection, target=target, events=[(one.event_id, one.envelope) for one in deliveries.values()]
        )
