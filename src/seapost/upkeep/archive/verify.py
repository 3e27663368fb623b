"""`archive verify`: checks an archive using only its own files, without a database (TST-38).

It checks every file against the manifest; every line against its contracts; the digests of envelopes, receipts and
delivery sets; the order, count and digest of the events; that every delivery set is included; and that each event has
exactly the deliveries that its delivery set requires. Faults are reported by file and line.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from hashlib import sha256
from typing import TYPE_CHECKING, Final
from uuid import UUID

from seapost.contracts.archive import AcceptedFacts, ArchivedDefinition, ArchiveFile, EventFacts
from seapost.contracts.delivery_set import DeliverySetDefinition
from seapost.contracts.envelope import Envelope
from seapost.contracts.envelope_reader import read_envelope
from seapost.model.errors import ArchiveUnreadable, SeapostError
from seapost.upkeep.archive.lines import DEFINITIONS, MANIFEST, MemberDigest, parts_of
from seapost.upkeep.archive.reading import Archive
from seapost.upkeep.archive.storage import Storage

if TYPE_CHECKING:
    from seapost.store.archive import ArchiveRecord

FAULTS_MAX: Final = 20
"""Verification stops after this many faults."""

Destinations = frozenset[str]


@dataclass(frozen=True, slots=True)
class ArchiveFault:
    """A problem and its location; line 0 means the whole file."""

    file: str
    line: int
    problem: str


@dataclass(slots=True)
class Verification:
    """The result of a verification.

    Attributes:
        events, receipts: the number that were read and are valid.
        faults: the first faults found; empty if the archive is complete.
    """

    location: str
    source_id: str | None = None
    manifest_sha256: str | None = None
    events: int = 0
    receipts: int = 0
    faults: list[ArchiveFault] = field(default_factory=list[ArchiveFault])

    @property
    def is_complete(self) -> bool:
        """Whether no fault was found."""
        return self.source_id is not None and not self.faults


class _TooManyFaults(Exception):
    """Ends a verification early."""


def verify(storage: Storage, *, progress: Callable[[int], None] | None = None) -> Verification:
    """Check an archive. Its problems are returned as faults, and never raised."""
    verdict = Verification(storage.location)
    try:
        archive = Archive(storage)
    except ArchiveUnreadable as error:
        verdict.faults.append(ArchiveFault(MANIFEST, 0, str(error)))
        return verdict
    verdict.source_id, verdict.manifest_sha256 = archive.manifest.source_id, archive.manifest_sha256
    with suppress(_TooManyFaults):
        _Verification(archive, verdict, progress).run()
    return verdict


def compare(verdict: Verification, records: list[ArchiveRecord]) -> None:
    """Add a fault unless the database has sealed the archive with this manifest."""
    record = next((one for one in records if one.source_id == verdict.source_id), None)
    if record is None:
        verdict.faults.append(ArchiveFault(MANIFEST, 0, "this archive is not registered in the database"))
    elif record.sealed_at is None:
        verdict.faults.append(ArchiveFault(MANIFEST, 0, "the database has not sealed this archive"))
    elif record.manifest_sha256 != verdict.manifest_sha256:
        verdict.faults.append(ArchiveFault(MANIFEST, 0, "the manifest differs from the one sealed in the database"))


def absent(root: Storage, found: list[Verification], records: list[ArchiveRecord]) -> list[Verification]:
    """A failed verdict for each sealed archive that the database expects in `root`, and that was not found there."""
    locations = {verdict.location for verdict in found}
    return [
        Verification(
            one.location, faults=[ArchiveFault(MANIFEST, 0, "the database has sealed this archive, but it is missing")]
        )
        for one in records
        if one.sealed_at is not None and one.written_off_at is None
        if one.location == root.inside(one.source_id).location and one.location not in locations
    ]


class _Verification:
    """One pass over an archive."""

    def __init__(self, archive: Archive, verdict: Verification, progress: Callable[[int], None] | None) -> None:
        self._archive = archive
        self._verdict = verdict
        self._progress = progress
        self._members = MemberDigest()
        self._last = UUID(int=0)
        self._definitions: dict[str, DeliverySetDefinition] = {}
        self._used: set[str] = set()
        self._expected: dict[tuple[str, str, str], Destinations] = {}

    def run(self) -> None:
        manifest = self._archive.manifest
        for file in manifest.files:
            if file.name == DEFINITIONS:
                self._each(file, self._definition)
        stated = {quad.delivery_set_definition_digest for quad in manifest.definition_quads}
        if stated != self._definitions.keys():
            self._fault(DEFINITIONS, 0, "the delivery set definitions do not match the manifest")
        if [quad for quad in manifest.definition_quads if not self._is_quad(quad)]:
            self._fault(DEFINITIONS, 0, "the manifest has the wrong version for a delivery set definition")
        check = self._event if manifest.source_kind == "event" else self._accepted
        for file in self._archive.event_files:
            self._each(file, check)
        if self._members.count != manifest.count:
            self._fault(MANIFEST, 0, f"there are {self._members.count} events, not {manifest.count}")
        if self._members.hexdigest() != manifest.source_digest.sha256:
            self._fault(MANIFEST, 0, "the digest of the events does not match the manifest")
        if self._used != stated and not self._verdict.faults:
            self._fault(DEFINITIONS, 0, "a definition is not used by any event")

    def _each(self, file: ArchiveFile, check: Callable[[bytes], None]) -> None:
        """Check every line of a file; a damaged file is one fault."""
        number = 0
        try:
            for number, line in enumerate(self._archive.lines(file), start=1):
                try:
                    check(line)
                except SeapostError as error:
                    self._fault(file.name, number, str(error))
        except ArchiveUnreadable as error:
            self._fault(file.name, 0, str(error))
        if self._progress is not None:
            self._progress(number)

    def _definition(self, line: bytes) -> None:
        definition = DeliverySetDefinition.from_candidate(line)
        self._definitions[definition.quad().digest] = definition

    def _is_quad(self, quad: ArchivedDefinition) -> bool:
        definition = self._definitions.get(quad.delivery_set_definition_digest)
        return definition is None or (
            quad.delivery_set_version,
            quad.delivery_set_definition_schema_version,
            quad.delivery_set_definition_digest_algorithm_version,
        ) == (
            definition.delivery_set_version,
            definition.delivery_set_definition_schema_version,
            definition.delivery_set_definition_digest_algorithm_version,
        )

    def _member(self, text: bytes) -> Envelope:
        envelope = read_envelope(text)
        if envelope.event_id <= self._last:
            raise ArchiveUnreadable("The event is a duplicate or is not in event ID order.")
        self._last = envelope.event_id
        self._members.add(envelope.event_id, sha256(text).digest())
        self._verdict.events += 1
        return envelope

    def _accepted(self, line: bytes) -> None:
        text, facts = parts_of(line)
        self._member(text)
        AcceptedFacts.read(facts)

    def _event(self, line: bytes) -> None:
        text, read = parts_of(line)
        envelope = self._member(text)
        facts = EventFacts.read(read)
        digest = facts.delivery_set_definition_digest
        self._used.add(digest)
        expected = self._destinations(digest, envelope)
        if len(facts.deliveries) != len(expected) or {one.destination for one in facts.deliveries} != expected:
            raise ArchiveUnreadable("The event's deliveries do not match its delivery set.")
        retired = {one.destination for one in facts.redeliveries or () if one.outcome == "retired"}
        for delivery in facts.deliveries:
            if delivery.acknowledgement is None:
                if delivery.destination not in retired and facts.cancellation is None:
                    raise ArchiveUnreadable(
                        f"The delivery to {delivery.destination} has no acknowledgement and was not retired."
                    )
                continue
            receipt = delivery.acknowledgement.receipt
            if receipt is None:
                continue
            if sha256(receipt.encode()).hexdigest() != delivery.acknowledgement.receipt_digest:
                raise ArchiveUnreadable(f"The receipt of {delivery.destination} does not match its digest.")
            self._verdict.receipts += 1

    def _destinations(self, digest: str, envelope: Envelope) -> Destinations:
        key = (digest, envelope.event_type, envelope.event_schema_version)
        if key not in self._expected:
            definition = self._definitions.get(digest)
            if definition is None:
                raise ArchiveUnreadable(f"The definition {digest} is not in the archive.")
            members = definition.mandatory_members(envelope.event_type, envelope.event_schema_version)
            self._expected[key] = frozenset(member.destination for member in members)
        return self._expected[key]

    def _fault(self, file: str, line: int, problem: str) -> None:
        self._verdict.faults.append(ArchiveFault(file, line, problem))
        if len(self._verdict.faults) >= FAULTS_MAX:
            raise _TooManyFaults
