"""Learns the types of the revisions between a version's events, so that it can pass over those that it does not handle.

A dispatcher reports them with its deliveries. Events fetched from a producer or an archive have none (OPS-11).
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Sequence
from contextlib import suppress
from itertools import islice
from typing import Any, Final

from psycopg import Connection

from seapost.contracts.envelope_reader import read_envelope
from seapost.model.delivery import UnroutedRevision
from seapost.model.delivery_set import ProjectionTarget
from seapost.model.errors import ArchiveUnreadable
from seapost.store import completeness as store
from seapost.store import projections
from seapost.store.projections import AggregateKey, Gap
from seapost.upkeep.archive.reading import sealed_archive
from seapost.upkeep.archive.source import flagged_envelopes

HOLES_MAX: Final = 200_000
ASKED_TOGETHER: Final = 1_000
NOTED_TOGETHER: Final = 5_000
CANCELLED: Final = "seapost.cancelled@1"
"""The type of a cancelled revision, as in `projection_revision_types`."""


def fill_holes(local: Connection[Any], producer: Connection[Any], target: ProjectionTarget) -> None:
    """Ask the producer, and then its archives beyond the horizon. What remains is a real gap, or another producer's."""
    archives = store.forgotten(producer, kinds=None)
    if producer is local and not archives:
        return
    before: set[Gap] = set()
    while (holes := store.holes(local, target=target, limit=HOLES_MAX)) and set(holes) != before:
        before, known = set(holes), 0
        for start in () if producer is local else range(0, len(holes), ASKED_TOGETHER):
            found = store.revision_types(producer, gaps=holes[start : start + ASKED_TOGETHER], limit=NOTED_TOGETHER)
            known += len(found)
            _note(local, found)
        for archive in () if known else archives:
            with suppress(ArchiveUnreadable):  # the proof then names the awaited revisions
                envelopes = flagged_envelopes(sealed_archive(archive.location, archive.manifest_digest.hex()))
                _note(local, _within(holes, envelopes))


def note_preceding(
    local: Connection[Any], producer: Connection[Any], handled: Collection[str], envelopes: Iterable[bytes]
) -> None:
    """Note the unhandled revisions just before these events, which are about to be copied.

    A follower may read a copy at once. If that had to wait for `fill_holes`, later events would overtake it (ORD-02).
    """
    events = [(one.producer, one.aggregate) for one in map(read_envelope, envelopes)]
    revisions = {(AggregateKey(name, one.kind, one.id), one.revision) for name, one in events}
    while gaps := [Gap(key, revision - 1, revision) for key, revision in revisions if revision > 1]:
        found = store.revision_types(producer, gaps=gaps, limit=NOTED_TOGETHER)
        _note(local, unhandled := [one for one in found if one.event_type.partition("@")[0] not in handled])
        asked = {(gap.key, gap.expected) for gap in gaps}
        revisions = asked & {(AggregateKey(one.producer, one.kind, one.id), one.revision) for one in unhandled}


def _within(holes: Sequence[Gap], envelopes: Iterable[tuple[bytes, bool]]) -> Iterable[UnroutedRevision]:
    ranges: defaultdict[AggregateKey, list[range]] = defaultdict(list)
    for hole in holes:
        ranges[hole.key].append(range(hole.expected, hole.seen))
    for text, is_cancelled in envelopes:
        envelope = read_envelope(text)
        key = AggregateKey(envelope.producer, envelope.aggregate.kind, envelope.aggregate.id)
        if any(envelope.aggregate.revision in one for one in ranges.get(key, ())):
            yield UnroutedRevision(
                *key, envelope.aggregate.revision, CANCELLED if is_cancelled else envelope.event_type
            )


def _note(local: Connection[Any], revisions: Iterable[UnroutedRevision]) -> None:
    rest = iter(revisions)
    while part := list(islice(rest, NOTED_TOGETHER)):
        projections.note_revisions(local, revisions=part)
