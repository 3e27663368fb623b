"""Traces the events that a projection's database accepted back to the producers that the settings name.

An event does not say which database it came from, and several databases may use one producer name. So one that no named
database has is either lost, as in a restore, or from a database that is not named. It counts as lost only on evidence:

- that database was restored, and the event is from the time that the restore skipped;
- an earlier proof saw it in that database;
- that database has given its revision to another event;
- `destination reconcile` has found that database's lost events, up to this one.

Any other is untraced. That fails no proof, but each one says so.
"""

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import cache
from typing import Any, Final
from uuid import UUID

from psycopg import Connection

from seapost.model.delivery_set import ProjectionTarget
from seapost.store import completeness as store
from seapost.store.projection_feed import FIRST

PAGE: Final = 5_000
LISTED_MAX: Final = 10_000
"""As many as one waiver takes."""


@dataclass(slots=True)
class Origins:
    """Where the accepted events are. Waived ones are neither lost nor untraced.

    Attributes:
        newest: by the name of a database, the last accepted event that it has.
        lost_counts, lost: by the name of a database, how many events it has lost, and the first of them.
        untraced: by the producer name in their envelopes, how many other events none of the databases has.
    """

    newest: dict[str, UUID] = field(default_factory=dict[str, UUID])
    lost_counts: Counter[str] = field(default_factory=Counter[str])
    lost: dict[str, list[UUID]] = field(default_factory=dict[str, list[UUID]])
    untraced: Counter[str] = field(default_factory=Counter[str])


def trace(local: Connection[Any], databases: Mapping[str, Connection[Any]], target: ProjectionTarget) -> Origins:
    """Ask each database for every accepted event of the version's types."""

    @cache
    def seen_at(name: str) -> set[UUID]:
        return store.seen(local, target=target, producer=name)

    found, after = Origins(), FIRST
    while page := store.accepted(local, target=target, after=after, limit=PAGE):
        after, strays = page[-1].event_id, [one for one in page if not one.is_waived]
        for name, connection in databases.items():
            known = store.known(connection, event_ids=[one.event_id for one in page])
            if own := [event_id for event_id, is_own in known.items() if is_own]:
                found.newest[name] = max(own)
            strays = [one for one in strays if one.event_id not in known]
        for name, connection in databases.items() if strays else ():
            evident = store.lost(connection, target=target, events=strays) | seen_at(name)
            if lost := [one.event_id for one in strays if one.event_id in evident]:
                found.lost_counts[name] += len(lost)
                found.lost[name] = [*found.lost.get(name, ()), *lost][:LISTED_MAX]
            strays = [one for one in strays if one.event_id not in evident]
        found.untraced.update(one.key.producer for one in strays)
    return found
