"""Tells a projection in another database which of the revisions that it waits for will never be sent to it (OPS-11)."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace

from seapost.contracts.envelope import read_envelope
from seapost.dispatcher.context import Context
from seapost.model.delivery import Claim, UnroutedRevision
from seapost.model.delivery_set import ProjectionTarget
from seapost.model.outcome import ErrorCode, Retryable
from seapost.store import projections as store
from seapost.store.projections import AggregateKey, Gap
from seapost.transport.protocol import REVISIONS_MAX, awaited_revision


@dataclass(frozen=True, slots=True)
class UnroutedRevisions:
    """A `Supply`: the types of a producer's events that are not routed to the projection, without their payloads."""

    context: Context

    def is_request(self, answer: Retryable) -> bool:
        """Whether the answer names the revision that the projection waits for."""
        return answer.code is ErrorCode.REVISION_GAP and awaited_revision(answer.reference) is not None

    async def supply(self, asking: Mapping[int, tuple[Claim, Retryable]]) -> dict[int, Claim]:
        """The claims whose awaited revision is unrouted, with those of their aggregate."""
        wanted: dict[ProjectionTarget, dict[int, Gap]] = {}
        for position, (claim, answer) in asking.items():
            if (target := claim.member.projection) is not None and (expected := awaited_revision(answer.reference)):
                envelope = read_envelope(claim.envelope)
                key = AggregateKey(envelope.producer, envelope.aggregate.kind, envelope.aggregate.id)
                wanted.setdefault(target, {})[position] = Gap(key, expected, envelope.aggregate.revision)
        supplied: dict[int, Claim] = {}
        for target, gaps in wanted.items():
            found = await self._find(target, gaps, max(1, REVISIONS_MAX // len(wanted)))
            for position, gap in gaps.items():
                if (revisions := found.get(gap.key)) is not None:
                    supplied[position] = replace(asking[position][0], revisions=revisions)
        return supplied

    async def _find(
        self, target: ProjectionTarget, gaps: Mapping[int, Gap], limit: int
    ) -> dict[AggregateKey, tuple[UnroutedRevision, ...]]:
        widest: dict[AggregateKey, Gap] = {}
        for gap in gaps.values():
            other = widest.get(gap.key, gap)
            widest[gap.key] = Gap(gap.key, min(gap.expected, other.expected), max(gap.seen, other.seen))
        async with self.context.session() as connection:
            rows = await store.unrouted(connection, target=target, gaps=list(widest.values()), limit=limit)
        found: dict[AggregateKey, list[UnroutedRevision]] = {}
        for one in rows:
            found.setdefault(AggregateKey(one.producer, one.kind, one.id), []).append(one)
        return {key: tuple(revisions) for key, revisions in found.items()}
