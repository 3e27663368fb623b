"""Traces the events that a projection's database accepted back to the producers that the settings name.

An event does not say which database it came from, only the name of its producer. That name belongs to a database which
has one of its events. An event of that name which no database has was lost, as in a restore.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Final
from uuid import UUID

from seapost.store import completeness as store
from seapost.store.projection_feed import FIRST

if TYPE_CHECKING:
    from collections.abc import Mapping

    from psycopg import Connection

    from seapost.model.delivery_set import ProjectionTarget

PAGE: Final = 5_000
LISTED_MAX: Final = 10_000
"""As many as one waiver takes."""


@dataclass(slots=True)
class Origins:
    """What no named database has, apart from waived events.

    Attributes:
        lost_counts, lost: by the name of a database, how many events it has lost, and the first of them.
        unnamed: the producers whose events come from none of these databases.
    """

    lost_counts: Counter[str] = field(default_factory=Counter[str])
    lost: dict[str, list[UUID]] = field(default_factory=dict[str, list[UUID]])
    unnamed: list[str] = field(default_factory=list[str])


def trace(local: Connection[Any], databases: Mapping[str, Connection[Any]], target: ProjectionTarget) -> Origins:
    """Ask each database for every accepted event of the version's types."""
    homes: dict[str, str] = {}
    counts: Counter[str] = Counter()
    strays: defaultdict[str, list[UUID]] = defaultdict(list)
    after = FIRST
    while page := store.accepted(local, target=target, after=after, limit=PAGE):
        after, event_ids = page[-1].event_id, [one.event_id for one in page]
        explained: set[UUID] = set()
        for name, connection in databases.items():
            known = store.known(connection, event_ids=event_ids)
            homes |= {one.producer: name for one in page if known.get(one.event_id)}
            explained.update(known)
        for event_id, producer, is_waived in page:
            if event_id not in explained and not is_waived:
                counts[producer] += 1
                if counts[producer] <= LISTED_MAX:
                    strays[producer].append(event_id)
    found = Origins(unnamed=sorted(strays.keys() - homes.keys()))
    for producer in sorted(strays.keys() & homes.keys()):
        found.lost_counts[homes[producer]] += counts[producer]
        found.lost.setdefault(homes[producer], []).extend(strays[producer])
    return found
