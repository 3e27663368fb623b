"""A projection's second source: accepted observations, which are facts that no event carries (REF-52, ORD-06).

An observation is accepted once under its own ID, and applied once to each version, with a receipt. It has no
aggregate and no order, so completeness means only that every observation accepted here was applied.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final
from uuid import UUID

from psycopg import Connection

from seapost.inbox.handlers.handler import raise_refusal
from seapost.inbox.transactions.guard import DatabaseTraits
from seapost.projections.guarded import guarded_transaction
from seapost.store import observations as store

if TYPE_CHECKING:
    from seapost.projections.projection import Projection

BATCH: Final = 500


@dataclass(frozen=True, slots=True)
class Observation:
    """An observed fact.

    Attributes:
        projection_name: the projection that it is for.
        envelope: its canonical bytes, at most 1 MiB.
    """

    observation_id: UUID
    projection_name: str
    envelope: bytes


def accept(connection: Connection[Any], observation: Observation) -> bool:
    """Accept an observation; return whether it is new.

    Raises:
        EventConflict: the ID was already accepted with different content.
    """
    return store.accept(
        connection,
        observation_id=observation.observation_id,
        projection_name=observation.projection_name,
        envelope=observation.envelope,
    )


def apply_observations(
    connection: Connection[Any],
    projection: Projection,
    apply: Callable[[Connection[Any], Observation], None],
    *,
    limit: int = BATCH,
) -> int:
    """Apply the observations that a version lacks, at most `limit`, with their receipts, in one transaction.

    Raises:
        SwitchUnderWay: a cutover has briefly locked the version.
    """
    name = projection.target.name
    with guarded_transaction(connection, projection.inbox.key, DatabaseTraits(), is_shared=False) as mutate:
        found = store.feed(connection, target=projection.target, limit=limit)
        if not found:
            return 0
        store.record(connection, target=projection.target, observations=[(one, digest) for one, _, digest in found])
        for observation_id, envelope, _ in found:
            raise_refusal(mutate(apply, Observation(observation_id, name, envelope)))
    return len(found)
