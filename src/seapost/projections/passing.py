"""Passes over the revisions of event types that a version does not handle, for deliveries and feeds alike (OPS-11).

The database decides which they are (`projection_awaited_v1`), and is asked only where revisions are not consecutive.
An aggregate passes over a revision when it applies a later one, so its stored revision is always an applied event's.
"""

from collections.abc import Iterable, Mapping
from typing import Any
from uuid import UUID

from psycopg import Connection

from seapost.model.delivery_set import ProjectionTarget
from seapost.store import projections as store
from seapost.store.projections import AggregateKey, Awaited, Gap, RevisionAdvance


class Successors:
    """The next revision that a version needs after a stored or arriving one.

    Args:
        met: the stored revisions of the locked aggregates.
        arriving: the aggregate and revision of each event, in revision order within an aggregate.
    """

    def __init__(
        self,
        transaction: Connection[Any],
        target: ProjectionTarget,
        met: Mapping[AggregateKey, int],
        arriving: Iterable[tuple[AggregateKey, int]],
    ) -> None:
        reached = dict(met)
        holes: list[Gap] = []
        for key, revision in arriving:
            if revision > reached[key]:
                if revision > reached[key] + 1:
                    holes.append(Gap(key, reached[key] + 1, revision))
                reached[key] = revision
        found = store.awaited(transaction, target=target, gaps=holes) if holes else []
        self._awaited: dict[tuple[AggregateKey, int], Awaited] = {
            (hole.key, hole.expected - 1): one for hole, one in zip(holes, found, strict=True)
        }

    def after(self, key: AggregateKey, revision: int) -> int:
        """The revision to apply next."""
        found = self._awaited.get((key, revision))
        return revision + 1 if found is None else found.revision

    def is_delayed_after(self, key: AggregateKey, revision: int) -> bool:
        """Whether that revision's event is not due yet. Waiting for it is no gap."""
        found = self._awaited.get((key, revision))
        return found is not None and found.is_delayed


def advances(
    met: Mapping[AggregateKey, int], applied: Iterable[tuple[AggregateKey, int, UUID]]
) -> list[RevisionAdvance]:
    """How far each aggregate moved, given the aggregate, revision and ID of each applied event in order."""
    last: dict[AggregateKey, tuple[int, UUID]] = {}
    passed: dict[AggregateKey, tuple[int, int]] = {}
    for key, revision, event_id in applied:
        before = last[key][0] if key in last else met[key]
        if between := range(before + 1, revision):
            count, total = passed.get(key, (0, 0))
            passed[key] = (count + len(between), total + (before + revision) * len(between) // 2)
        last[key] = (revision, event_id)
    return [RevisionAdvance(key, met[key], *moved, *passed.get(key, (0, 0))) for key, moved in last.items()]
