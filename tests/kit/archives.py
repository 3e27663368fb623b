"""Finished events to be archived, and what a test asks about an archive."""

import asyncio
import json
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from hashlib import sha256
from pathlib import Path
from typing import Final
from uuid import UUID

from psycopg import sql

from seapost.contracts.archive import SourceKind
from seapost.contracts.receipt_registry import DEFAULT_RECEIPTS
from seapost.contracts.verification import verify_acknowledgement
from seapost.model.outcome import Acknowledged
from seapost.upkeep.archive.export import Export, Sealed
from seapost.upkeep.archive.lines import MANIFEST, compressed
from seapost.upkeep.archive.reading import Archive
from seapost.upkeep.archive.storage import Folder
from seapost.upkeep.archive.verify import Verification, verify
from tests.kit import accounts, builders
from tests.kit.database import TestDatabase
from tests.kit.kernel import Kernel

ACTOR: Final = "keeper"


def deliver(kernel: Kernel, *destinations: str) -> None:
    """Acknowledge whatever is due at these destinations."""
    for destination in destinations or (builders.BILLING, builders.SEARCH):
        while claims := kernel.claim(destination, limit=1000) or kernel.claim(destination, suspects=True):
            assert kernel.acknowledge(*claims) == []


def finished(kernel: Kernel, count: int) -> list[UUID]:
    """Append events of both usual types and deliver them everywhere."""
    events = kernel.append_new(builders.PLACED, count - count // 3) + kernel.append_new(builders.SHIPPED, count // 3)
    deliver(kernel)
    return sorted(events)


def export(
    database: TestDatabase, root: Path, *, kind: SourceKind = "event", before: datetime | None = None
) -> list[Sealed]:
    """Run an export as the keeper's role."""
    with database.connect("keeper", autocommit=True) as connection:
        return Export(connection, Folder(root), kind=kind, before=before or border(), actor=ACTOR).run()


def border() -> datetime:
    """The beginning of the next millisecond: whatever was appended until now has a lower identifier."""
    first = datetime.now(UTC)
    while (moment := datetime.now(UTC)) < first + timedelta(milliseconds=1):
        pass
    return moment


def checked(root: Path, sealed: Sealed) -> Verification:
    """The verdict about a sealed archive."""
    return verify(Folder(root).inside(sealed.source_id))


def archived(kernel: Kernel) -> list[UUID]:
    """The events that are registered in some archive."""
    return [event_id for (event_id,) in kernel.rows("select event_id from seapost.archived_event order by event_id")]


def overwrite(place: Folder, name: str, data: bytes) -> None:
    """Replace a file, which Seapost itself never does."""
    (Path(place.location) / name).write_bytes(data)


def rewrite(place: Folder, name: str, change: Callable[[list[bytes]], list[bytes]]) -> None:
    """Change the lines of a file, and make the manifest agree with the file again: a forgery, not a fault of a disk."""
    archive = Archive(place)
    [file] = [one for one in archive.manifest.files if one.name == name]
    lines = change(list(archive.lines(file)))
    data = compressed(lines)
    overwrite(place, name, data)
    document = json.loads(place.read(MANIFEST))
    for entry in document["files"]:
        if entry["name"] == name:
            entry.update(bytes=len(data), sha256=sha256(data).hexdigest(), lines=len(lines))
    overwrite(place, MANIFEST, builders.canonical(document))


def verdict_at(folder: Path) -> Verification:
    """The verdict about the archive in a folder."""
    return verify(Folder(folder))


def envelopes(root: Path, sealed: Sealed) -> list[bytes]:
    """Every envelope of an archive."""
    return list(Archive(Folder(root).inside(sealed.source_id)).envelopes())


def expire(kernel: Kernel) -> None:
    """End every lease now, and give its delivery back."""
    kernel.run("update seapost.delivery_lease set expires_at = now() - interval '1 s'")
    kernel.recover()


# Accounts: events of a projection, whose receipts only the inbox keeps -----------------------------------------


def deliver_accounts(database: TestDatabase, kernel: Kernel, version: str = "1") -> None:
    """Let the view fold whatever is due, and acknowledge it with the receipts that it gave."""
    while claims := kernel.claim(accounts.DESTINATION, limit=500):
        outcomes = asyncio.run(accounts.deliver(database, accounts.accounts(version), *claims))
        proofs = [
            verify_acknowledgement(DEFAULT_RECEIPTS, claim, outcome)
            for claim, outcome in zip(claims, outcomes, strict=True)
            if isinstance(outcome, Acknowledged)
        ]
        receipts = [proof.candidate for proof in proofs]
        assert kernel.acknowledge(*claims, receipts=receipts, receipt_type="ProjectionAppliedReceipt") == []


HOT: Final = (
    "event",
    "delivery",
    "delivery_attempt_start",
    "delivery_attempt_finish",
    "delivery_acknowledgement",
    "publication",
)


def forget(kernel: Kernel) -> None:
    """Take every archived event out of the hot tables, with the guards asleep: what retention does in earnest."""
    with kernel.connection.transaction():
        kernel.run("set local session_replication_role = replica")
        for table in HOT:
            kernel.connection.execute(
                sql.SQL(
                    "delete from seapost.{} as t using seapost.archived_event as a where a.event_id = t.event_id"
                ).format(sql.Identifier(table))
            )
