"""Compares a projection's source with the producers in other databases, and copies the events that it lacks.

```python
producers = Producers({"shop": partial(psycopg.connect, shop_dsn, autocommit=True)})
producers.gather(connection, orders)  # as the consumer, before a rebuild
proof = prove(connection, orders, producers=producers.consult(connection, orders))
```

The source only grows. So if it held a producer's events when they were compared, and a later snapshot shows the whole
source applied, the version has every event that was committed and due when the comparison began. The two databases
need no common snapshot. Events beyond a horizon, here or at a producer, are read from the archives.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Generator, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager
from dataclasses import dataclass, field
from datetime import UTC, datetime
from hashlib import sha256
from itertools import islice
from typing import TYPE_CHECKING, Any, Final
from uuid import UUID

import psycopg

from seapost.contracts.envelope_reader import open_envelope
from seapost.contracts.identifiers import write_timestamp
from seapost.model.errors import ArchiveUnreadable, NotReady, SeapostError
from seapost.projections.problems import producer_problems
from seapost.store import completeness as store
from seapost.store import projection_feed, projections
from seapost.store.completeness import NamedArchive, Produced
from seapost.store.projection_feed import FIRST
from seapost.upkeep.archive.reading import sealed_archive
from seapost.upkeep.archive.source import applicable_envelopes
from seapost.upkeep.holes import fill_holes, note_preceding
from seapost.upkeep.origins import Origins, trace

if TYPE_CHECKING:
    from seapost.projections.completeness import Coverage
    from seapost.projections.projection import Projection

Connection = psycopg.Connection[Any]
Connect = Callable[[], AbstractContextManager[Connection]]

PAGE: Final = 5_000
COPIED_TOGETHER: Final = 200
NAMED_MAX: Final = 10
ERROR_LENGTH_MAX: Final = 200


class Producers:
    """The producers of a projection that have databases of their own.

    Args:
        databases: for each producer's name, a function that opens an autocommit session there. `gather` needs the
            operator, auditor or keeper role; `consult` also works with that of the verifier or dispatcher.
    """

    def __init__(self, databases: Mapping[str, Connect]) -> None:
        self.databases = dict(databases)

    def consult(self, connection: Connection, projection: Projection) -> list[Coverage]:
        """Compare without changing anything. A producer that cannot be read is reported as not covered."""
        return self._coverage(connection, projection, self._each(connection, projection, copies=False))

    def gather(self, connection: Connection, projection: Projection) -> list[Coverage]:
        """Copy the missing events into the source, and report what is still missing. Requires the consumer role."""
        _Comparison(connection, projection, copies=True).read_forgotten(connection)  # a proof names what remains
        before = projection_feed.newest(connection)  # one delivered from now on may follow an event that is not fetched
        found = self._each(connection, projection, copies=True)
        covered = self._coverage(connection, projection, found)
        is_whole = all(one["isCovered"] for one in covered) if covered else None
        through = max([before, *(one.newest for one in found.values())])
        projection_feed.fetched(connection, target=projection.target, is_whole=is_whole, through=through)
        fill_holes(connection, connection, projection.target)
        return covered

    def origins(self, connection: Connection, projection: Projection) -> Origins:
        """Which of the events that this database accepted no producer has.

        Raises:
            NotReady: a producer cannot be read.
        """
        with ExitStack() as stack:
            opened: dict[str, Connection] = {}
            for name, connect in self.databases.items():
                with _reading(name):
                    producer = stack.enter_context(connect())
                    store.known(producer, event_ids=())
                    opened[name] = producer
            return trace(connection, opened, projection.target)

    def legacy_rows(self, connection: Connection, projection: Projection) -> list[str]:
        """For each producer with legacy rows that count against the projection, a description for their waiver.

        Raises:
            NotReady: a producer cannot be read.
        """
        found: list[str] = []
        for name, connect in self.databases.items():
            comparison = _Comparison(connection, projection, copies=False)
            with _reading(name), connect() as producer:
                comparison.read_set_aside(producer)
                if comparison.legacy_rows:
                    found.append(f"{store.set_aside(producer, kinds=comparison.kinds, after=None)} rows at {name}")
        return found

    def existing_revisions(self, connection: Connection, projection: Projection) -> list[str]:
        """The awaited revisions, as PRODUCER/KIND/ID/N, whose events a producer has and the version does not waive.

        Raises:
            NotReady: a producer cannot be read.
        """
        target, found = projection.target, list[str]()
        gaps, types = store.open_gaps(connection, target=target), [event_type for event_type, _ in projection.pairs]
        for name, connect in self.databases.items():
            events: list[tuple[str, Produced]] = []
            with _reading(name), connect() as producer:
                events = [
                    one for part in _batches(gaps, PAGE) for one in store.revisions(producer, gaps=part, types=types)
                ]
            archives = {event.archive for _, event in events if event.archive is not None}
            settled = {one for one in archives if store.is_archive_settled(connection, target=target, archive=one)}
            for part in _batches(events, PAGE):
                digests = {event.event_id: event.digest for _, event in part if event.archive not in settled}
                absent = set(store.absent(connection, target=target, digests=digests))
                found += [subject for subject, event in part if event.event_id in absent]
        return found

    def _each(self, connection: Connection, projection: Projection, *, copies: bool) -> dict[str, _Comparison]:
        found: dict[str, _Comparison] = {}
        for name, connect in self.databases.items():
            comparison = _Comparison(connection, projection, copies)
            try:
                with connect() as producer:
                    comparison.read_known(producer)
                    comparison.read_forgotten(producer)  # second, because the horizon may pass events meanwhile
                    comparison.read_set_aside(producer)
                    if copies:
                        fill_holes(connection, producer, projection.target)
            except psycopg.errors.InvalidSchemaName:
                continue  # the application's database has no outbox
            except (psycopg.Error, SeapostError) as error:
                comparison.error = _described(error)
            found[name] = comparison
        return found

    def _coverage(
        self, connection: Connection, projection: Projection, found: Mapping[str, _Comparison]
    ) -> list[Coverage]:
        is_read = found and not any(one.error for one in found.values())
        origins = self.origins(connection, projection) if is_read else Origins()
        return [comparison.coverage(name, origins) for name, comparison in found.items()]


@dataclass(slots=True)
class _Comparison:
    """One pass over one producer."""

    local: Connection
    projection: Projection
    copies: bool
    began: datetime = field(default_factory=lambda: datetime.now(UTC))
    newest: UUID = FIRST
    missing: int = 0
    named: list[UUID] = field(default_factory=list[UUID])
    legacy_rows: int = 0
    unread: dict[str, str] = field(default_factory=dict[str, str])
    error: str | None = None

    @property
    def kinds(self) -> list[str]:
        return [" ".join(pair) for pair in self.projection.pairs]

    def coverage(self, name: str, origins: Origins) -> Coverage:
        problems = {
            "missing": self.missing,
            "missingEvents": [str(one) for one in self.named],
            "legacyRows": self.legacy_rows,
            "lost": origins.lost_counts[name],
            "lostEvents": [str(one) for one in origins.lost.get(name, [])[:NAMED_MAX]],
            "unreadArchives": self.unread,
            "error": self.error,
        }
        remarks = {
            "newestEvent": str(origins.newest.get(name, "")),
            "untraced": origins.untraced.total(),
            "untracedProducers": sorted(origins.untraced)[:NAMED_MAX],
        }
        found = {key: value for key, value in (problems | remarks).items() if value}
        return {"name": name, "asOf": write_timestamp(self.began), "isCovered": not any(problems.values()), **found}

    def read_known(self, producer: Connection) -> None:
        """Compare the events that the producer has, or has an index of."""
        purged: defaultdict[NamedArchive, dict[UUID, bytes]] = defaultdict(dict)
        after, handled = FIRST, {event_type.partition("@")[0] for event_type, _ in self.projection.pairs}
        while page := store.produced(producer, kinds=self.kinds, after=after, limit=PAGE):
            after = page[-1].event_id
            listed = {one.event_id: one for one in page}
            live: dict[UUID, bytes] = {}
            for event_id in self._absent({one.event_id: one.digest for one in page}):
                _, digest, archive = listed[event_id]
                (live if archive is None else purged[archive])[event_id] = digest
            if self.copies:
                for part in _batches(live, COPIED_TOGETHER):
                    events = store.envelopes(producer, event_ids=part)
                    note_preceding(self.local, producer, handled, (envelope for _, envelope in events))
                    projections.accept(self.local, events=events)
            self._count(live)
        for archive, digests in purged.items():
            if not store.is_archive_settled(self.local, target=self.projection.target, archive=archive):
                self._read_purged(archive, digests)

    def read_set_aside(self, producer: Connection) -> None:
        """Count the legacy rows that did not become events, unless they are waived."""
        waived_at = store.legacy_waived(self.local, target=self.projection.target)
        self.legacy_rows = store.set_aside(producer, kinds=self.kinds, after=waived_at)

    def read_forgotten(self, producer: Connection) -> None:
        """Compare the events beyond the producer's horizon, which only its archives have."""
        target = self.projection.target
        for archive in store.forgotten(producer, kinds=self.kinds):
            if store.is_archive_settled(self.local, target=target, archive=archive):
                continue
            before, is_whole = self.missing, True
            try:
                for events in _batches(self._handled(archive), COPIED_TOGETHER):
                    absent = set(self._absent(_digests(events)))
                    # An archive also has copies of events that are still in the outbox, and may not be due.
                    kept = store.kept(producer, event_ids=list(absent)) if absent and producer is not self.local else ()
                    is_whole = is_whole and not kept
                    wanted = [event for event in events if event[0] in absent and event[0] not in kept]
                    if self.copies and wanted:
                        projections.accept(self.local, events=wanted)
                    self._count(_digests(wanted))
            except ArchiveUnreadable as error:
                self.unread[archive.name] = _described(error)
                continue
            if self.copies and is_whole and self.missing == before:
                store.archive_read(self.local, target=target, archive=archive)

    def _read_purged(self, archive: NamedArchive, digests: Mapping[UUID, bytes]) -> None:
        try:
            wanted = (event for event in self._handled(archive) if event[0] in digests)
            for events in _batches(wanted if self.copies else (), COPIED_TOGETHER):
                projections.accept(self.local, events=events)
        except ArchiveUnreadable as error:
            self.unread[archive.name] = _described(error)
            return
        for part in _batches(digests.items(), PAGE):
            self._count(dict(part))

    def _handled(self, archive: NamedArchive) -> Iterator[tuple[UUID, bytes]]:
        pairs = set(self.projection.pairs)
        for envelope in applicable_envelopes(sealed_archive(archive.location, archive.manifest_digest.hex())):
            opened = open_envelope(envelope)
            if (opened.event_type, opened.event_schema_version) in pairs:
                yield UUID(opened.event_id), envelope

    def _absent(self, digests: Mapping[UUID, bytes]) -> Sequence[UUID]:
        self.newest = max([self.newest, *digests])
        return store.absent(self.local, target=self.projection.target, digests=digests) if digests else ()

    def _count(self, digests: Mapping[UUID, bytes]) -> None:
        """Count the events that are still absent: copies are checked like anything else."""
        absent = self._absent(digests)
        self.missing += len(absent)
        self.named += absent[: NAMED_MAX - len(self.named)]


@contextmanager
def _reading(name: str) -> Generator[None]:
    """Refuse to go on without a producer."""
    try:
        yield
    except psycopg.errors.InvalidSchemaName:
        return  # the application's database has no outbox
    except (psycopg.Error, SeapostError) as error:
        raise NotReady(" ".join(producer_problems({"name": name, "error": _described(error)}))) from error


def _digests(events: Iterable[tuple[UUID, bytes]]) -> dict[UUID, bytes]:
    return {event_id: sha256(envelope).digest() for event_id, envelope in events}


def _batches[ItemT](items: Iterable[ItemT], size: int) -> Iterator[list[ItemT]]:
    rest = iter(items)
    while batch := list(islice(rest, size)):
        yield batch


def _described(error: Exception) -> str:
    return f"{type(error).__name__}: {error}".partition("\n")[0][:ERROR_LENGTH_MAX]
