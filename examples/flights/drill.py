"""The restore drill: the whole run comes back from an archive on a second server, and its counters with it.

`DRILL=1` does this after the run, as `make archive-drill` does. Every finished event is archived with its facts and
restored where nothing else is; the consumers' own handlers then count the archived events again. What is compared is
read by plain SQL from both servers; that the drill says it passed is asked for as well, and is not enough.
"""

from collections.abc import Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass
from datetime import datetime
from importlib import metadata
from pathlib import Path
from typing import Any, Final, LiteralString
from uuid import UUID

import psycopg

import seapost
from examples.flights.consumers import mileage, punctuality
from examples.flights.databases import ACTOR, OBSERVER, SOURCE, TABLES, Databases
from examples.flights.facts import read_mileage, read_punctuality
from examples.flights.interrupts import held_back
from seapost.database import EmbeddedServer
from seapost.projections import Folded
from seapost.upkeep import Archive, Drill, Export, Folder, places_at

_DIGESTS: Final[LiteralString] = """
select event_id, '', digest from seapost.event
union all select event_id, destination, receipt_digest from seapost.delivery_acknowledgement"""

REPLAYED: Final = ((punctuality, read_punctuality), (mileage, read_mileage))
"""The consumers, and what reads the table of each."""

Digests = dict[tuple[UUID, str], bytes]
"""Of every event, and of the receipt behind each of its deliveries."""


@dataclass(frozen=True, slots=True)
class Drilled:
    """What came back.

    Attributes:
        events, deliveries: on the second server.
        digests_equal: of events and receipts, the same on both servers.
        digests_different: on one server only, or another one there.
        projections_equal: consumers' tables that are the same, row by row, after the replay.
        has_passed: whether the drill found every line of the archive again.
    """

    events: int
    deliveries: int
    digests_equal: int
    digests_different: int
    projections_equal: int
    has_passed: bool

    @property
    def holds(self) -> bool:
        """Whether everything came back as it was."""
        return self.has_passed and self.digests_different == 0 < self.events and self.projections_equal == len(REPLAYED)

    def line(self) -> str:
        """The last line of a run with a drill."""
        return (
            f"evidence: events={self.events} deliveries={self.deliveries} digests_equal={self.digests_equal}"
            f" digests_different={self.digests_different} projections_equal={self.projections_equal}"
        )


def _replay(inbox: seapost.Inbox) -> seapost.Projection:
    """What a consumer does with each event, as a projection that is built from archives."""
    projection = seapost.Projection(inbox.name, "1", migration=TABLES[inbox.name])

    @projection.on_many(*(handler.event for handler in inbox.handlers.values()))
    def fold(transaction: psycopg.Connection[Any], items: Sequence[Folded]) -> None:
        for item in items:
            pair = (item.event.event_type, item.event.event_schema_version)
            inbox.handlers[pair].function(transaction, item.event)

    return projection


def drill(databases: Databases, folder: Path) -> Drilled:
    """Archive the run into the folder, restore it on a second server there, and compare both."""
    archives = Folder(folder / "private" / "archives")
    with closing(databases.observe(SOURCE)) as source:
        Export(source, archives, kind="event", before=_now(source), actor=ACTOR).run()
        before = _digests(source)
    server = EmbeddedServer(folder / "second", durable=False)
    try:
        with held_back():
            server.start()
        evidence = Drill(
            [Archive(place) for place in places_at(archives)],
            server.dsn(),
            actor=ACTOR,
            runtime=f"seapost {metadata.version('seapost')}",
            projections=[_replay(inbox) for inbox, _ in REPLAYED],
        ).run()
        with psycopg.connect(server.dsn(), autocommit=True, application_name=OBSERVER) as restored:
            after = _digests(restored)
            equal = _equal_tables(databases, restored)
    finally:
        server.stop(immediate=True)
    return compare(before, after, projections_equal=equal, has_passed=evidence.outcome == "passed")


def compare(before: Digests, after: Digests, *, projections_equal: int, has_passed: bool) -> Drilled:
    """Hold the digests of the second server against those of the first."""
    events = sum(not destination for _, destination in after)
    same = len(before.items() & after.items())
    return Drilled(
        events=events,
        deliveries=len(after) - events,
        digests_equal=same,
        digests_different=len(before.keys() | after.keys()) - same,
        projections_equal=projections_equal,
        has_passed=has_passed,
    )


def _now(source: psycopg.Connection) -> datetime:
    row = source.execute("select clock_timestamp()").fetchone()
    assert row is not None  # noqa: S101 - for the type checker
    return row[0]


def _digests(connection: psycopg.Connection) -> Digests:
    rows = connection.execute(_DIGESTS, binary=True).fetchall()
    return {(event_id, destination): bytes(digest) for event_id, destination, digest in rows}


def _equal_tables(databases: Databases, restored: psycopg.Connection) -> int:
    """How many consumers' tables have the same rows on both servers."""
    equal = 0
    for inbox, read in REPLAYED:
        with closing(databases.observe(inbox.name)) as consumer:
            mine: Mapping[str, object] = read(consumer)
            equal += bool(mine) and mine == read(restored)
    return equal
