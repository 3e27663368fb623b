"""Records that a sealed archive has moved or is lost."""

from collections.abc import Generator
from contextlib import contextmanager
from typing import Any

from psycopg import Connection

from seapost.model.errors import ArchiveClosed, ArchiveUnreadable, InvalidArgument
from seapost.store import archive as store
from seapost.upkeep.archive.reading import Archive, read_back, sealed_archive
from seapost.upkeep.archive.storage import Storage


def move(connection: Connection[Any], storage: Storage, *, actor: str) -> None:
    """Read an archive back at a new location, and record that location.

    Raises:
        ArchiveUnreadable: it is incomplete or damaged there.
        ArchiveDiffers: this database did not seal it.
    """
    archive = Archive(storage)
    read_back(archive)
    digest = bytes.fromhex(archive.manifest_sha256)
    store.move(connection, source_id=archive.manifest.source_id, digest=digest, location=storage.location, actor=actor)


def write_off(connection: Connection[Any], name: str, *, reason: str, actor: str) -> store.ArchiveRecord:
    """Declare an unreadable archive lost, and return its record.

    Raises:
        ArchiveClosed: this database has sealed no archive of this name.
        InvalidArgument: the archive is intact.
        OSError: its storage is unreachable or denies access, so it may be intact.
    """
    record = _sealed(connection, name)
    try:
        read_back(sealed_archive(record.location, record.manifest_sha256))
    except ArchiveUnreadable:
        store.write_off(connection, source_id=name, reason=reason, actor=actor)
        return _sealed(connection, name)
    raise InvalidArgument(f"Archive {name} is intact at {record.location}; only a lost or damaged one is written off.")


@contextmanager
def explained_loss(name: str) -> Generator[None]:
    """Add the operator's options to an `ArchiveUnreadable` that stops a purge."""
    try:
        yield
    except ArchiveUnreadable as error:
        raise ArchiveUnreadable(
            f"The purge needs archive {name}: {error} Restore its files, record their new location with "
            f"`seapost archive move URL`, or run `seapost archive write-off {name} --reason TEXT`."
        ) from error


def _sealed(connection: Connection[Any], name: str) -> store.ArchiveRecord:
    for record in store.archives(connection):
        if record.source_id == name and record.sealed_at is not None:
            return record
    raise ArchiveClosed(f"This database has no sealed archive named {name!r}; see `seapost archive list`.")
