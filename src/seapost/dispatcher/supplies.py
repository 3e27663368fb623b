"""Looks up the information that a consumer needs before it can apply an event, so that the event can be sent again.

`request.py` calls the functions in `SUPPLIES` when a consumer's answer asks for one of two things:

- The definition of the *delivery set*, a stored version of all routes (REF-11). A consumer checks each event's route,
  its `member`, and asks if it does not know the version under which the event was routed.
- The *unrouted revisions* of an aggregate (OPS-11). An *aggregate* is the entity that an event is about, and its events
  are numbered as *revisions*. A *projection* derives tables from them, in that order. If it has applied revision 3 and
  receives 5, it waits for 4. If 4 has a type that is not routed to the projection, it will never come, and the
  projection must be told so.

Neither is sent unasked, except to a projection with a *serial queue*, which applies all its events one at a time. That
always gets its unrouted revisions.
"""

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from seapost.contracts.envelope_reader import read_envelope
from seapost.dispatcher.context import Context
from seapost.model.delivery import Claim, UnroutedRevision
from seapost.model.delivery_set import ProjectionTarget
from seapost.model.failure import Want
from seapost.model.outcome import Retryable
from seapost.store import delivery_set, projections
from seapost.store.projections import AggregateKey, Gap
from seapost.transport.protocol import DEFINITIONS_MAX, REVISIONS_MAX

Requests = Sequence[tuple[Claim, Retryable]]


async def _definitions(context: Context, requests: Requests) -> list[Claim]:
    """Copies of the claims with their delivery set's definition. Those whose set is not stored here are left out."""
    digests = list(dict.fromkeys(claim.member.definition.digest for claim, _ in requests))
    async with context.session() as connection:
        found = await delivery_set.candidates(connection, digests[:DEFINITIONS_MAX])
    return [replace(one, definition=text) for one, _ in requests if (text := found.get(one.member.definition.digest))]


async def _revisions(context: Context, requests: Requests) -> list[Claim]:
    """Copies of the claims with their aggregate's unrouted revisions. Those without any are left out.

    The consumer learns the number and event type of each such revision, but not its payload.
    """
    asking: list[tuple[Claim, ProjectionTarget, AggregateKey]] = []
    wanted: dict[ProjectionTarget, dict[AggregateKey, Gap]] = {}
    for claim, retry in requests:
        if (target := claim.member.projection) is not None and (expected := retry.failure.revision):
            envelope = read_envelope(claim.envelope)
            key = AggregateKey(envelope.producer, envelope.aggregate.kind, envelope.aggregate.id)
            gaps, seen = wanted.setdefault(target, {}), envelope.aggregate.revision
            other = gaps.get(key, Gap(key, expected, seen))
            gaps[key] = Gap(key, min(expected, other.expected), max(seen, other.seen))
            asking.append((claim, target, key))
    found: dict[tuple[ProjectionTarget, AggregateKey], list[UnroutedRevision]] = {}
    for target, gaps in wanted.items():
        limit = max(1, REVISIONS_MAX // len(wanted))
        async with context.session() as connection:
            for one in await projections.unrouted(connection, target=target, gaps=list(gaps.values()), limit=limit):
                found.setdefault((target, AggregateKey(one.producer, one.kind, one.id)), []).append(one)
    return [replace(one, revisions=tuple(found[target, key])) for one, target, key in asking if (target, key) in found]


async def with_unrouted(context: Context, claims: list[Claim]) -> list[Claim]:
    """The claims of a serial queue, each with the unrouted revisions before it, as far as those fit a request.

    They are sent unasked, because later events would overtake one that had to ask and be sent again.
    """
    target, event_ids = claims[0].member.projection, [claim.fence.event_id for claim in claims]
    assert target is not None  # noqa: S101 - only a projection has a serial queue
    async with context.session() as connection:
        found = await projections.unrouted_before(connection, target=target, event_ids=event_ids, limit=REVISIONS_MAX)
    # `found` is by position in `claims`. If it was cut off, its last entry may be incomplete, so stop before that.
    if sum(map(len, found.values())) >= REVISIONS_MAX:
        claims = claims[: max(1, *found)]
    return [replace(one, revisions=tuple(found[at])) if at in found else one for at, one in enumerate(claims)]


SUPPLIES: Final = {Want.DEFINITION: _definitions, Want.REVISION: _revisions}
"""Each returns the claims that are worth sending again. A consumer needs the definition first."""
