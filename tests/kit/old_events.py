"""Old events and their archives for tests: identifiers of any time, and the rows that an archive leaves."""

import json
from collections.abc import Iterable, Sequence
from datetime import datetime, timedelta
from typing import Final
from uuid import UUID, uuid4

from tests.kit import builders
from tests.kit.builders import PLACED
from tests.kit.clock import Clock
from tests.kit.kernel import Kernel

OLD: Final = timedelta(days=100)
"""Long enough for the first partition to leave, by the settings of a new database, and for no other."""


def identifier(moment: datetime) -> UUID:
    """A UUIDv7 of this time."""
    return UUID(
        int=(int(moment.timestamp() * 1000) << 80) | (0x7 << 76) | (0x2 << 62) | (uuid4().int & ((1 << 62) - 1))
    )


def envelopes(moment: datetime, count: int, event_type: str = PLACED) -> list[bytes]:
    """Envelopes of events of this time, in the order of their identifiers."""
    ids = sorted(identifier(moment) for _ in range(count))
    return [builders.envelope(event_type, eventId=str(event_id)) for event_id in ids]


def split(kernel: Kernel, source_kind: str = "event") -> None:
    """Make the partitions that are to lie ready."""
    while not kernel.value("select seapost.retention_extend_v1(%s, 1000)", source_kind):
        pass


def delivered(kernel: Kernel, clock: Clock, count: int) -> list[bytes]:
    """Append events of this moment, and settle every delivery that is due."""
    found = envelopes(clock.now, count)
    kernel.append(*found)
    settle(kernel)
    return found


def settle(kernel: Kernel) -> None:
    """Acknowledge everything that can be claimed."""
    for destination in (builders.BILLING, builders.SEARCH):
        while claims := kernel.claim(destination):
            assert kernel.acknowledge(*claims) == []


def archive(
    kernel: Kernel,
    found: Iterable[bytes],
    *,
    source_kind: str = "event",
    sealed: bool = True,
    baseline: bool = True,
    wrong: Sequence[bytes] = (),
) -> int:
    """Register an archive of these events as its writer does; `wrong` ones stand in it with another digest."""
    archive_id = kernel.value(
        "insert into seapost.archive (source_kind, source_id, started_at, location)"
        " values (%s, %s, now(), 'tests') returning archive_id",
        source_kind,
        f"archive-{uuid4().hex[:12]}",
    )
    for text in found:
        document = json.loads(text)
        kinds = (document["producer"], document["eventType"], document["eventSchemaVersion"])
        kernel.run(
            "insert into seapost.archived_kind (producer, event_type, schema_version, aggregate_kind)"
            " values (%s, %s, %s, %s) on conflict do nothing",
            *kinds,
            document["aggregate"]["kind"],
        )
        kernel.run(
            "insert into seapost.archived_event select %s, %s, %s, k.kind_id, %s, %s from seapost.archived_kind as k"
            " where (k.producer, k.event_type, k.schema_version) = (%s, %s, %s)",
            document["eventId"],
            document["aggregate"]["revision"],
            archive_id,
            builders.digest(b"other" if text in wrong else text),
            document["aggregate"]["id"],
            *kinds,
        )
    if sealed:
        kernel.run(
            "update seapost.archive set sealed_at = now(), member_count = 0, source_digest = sha256(''),"
            " manifest = convert_to(source_id, 'UTF8') where archive_id = %s",
            archive_id,
        )
    if baseline:
        approve(kernel, archive_id)
    return archive_id


def approve(kernel: Kernel, archive_id: int, *, manifest: bytes | None = None) -> None:
    """Write the recovery baseline of an archive, or one that speaks of another manifest."""
    kernel.run(
        "insert into seapost.recovery_baseline (archive_id, manifest_digest, runtime_version, evidence, approved_by,"
        " approved_at) select a.archive_id, coalesce(%s, a.manifest_digest), '1', 'drill', 'tester', now()"
        " from seapost.archive as a where a.archive_id = %s",
        None if manifest is None else builders.digest(manifest),
        archive_id,
    )
