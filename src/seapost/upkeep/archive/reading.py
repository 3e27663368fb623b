"""Reads archives. Each file is checked against the manifest before it is used."""

from collections.abc import Callable, Collection, Iterator, Sequence
from hashlib import sha256
from typing import Final

from seapost.contracts.archive import ArchiveFile, ArchiveManifest
from seapost.model.errors import ArchiveUnreadable, ContractError
from seapost.store import deletion
from seapost.upkeep.archive.lines import DEFINITIONS, MANIFEST, decompressed, parts_of
from seapost.upkeep.archive.storage import Storage, open_storage

ARCHIVES_MAX: Final = 10_000


class Archive:
    """An archive opened for reading.

    Attributes:
        storage: its location.
        manifest_sha256: the manifest's digest, which an approval refers to.

    Raises:
        ArchiveUnreadable: the manifest is missing or invalid.
    """

    def __init__(self, storage: Storage) -> None:
        self.storage = storage
        text = storage.read(MANIFEST)
        try:
            self.manifest = ArchiveManifest.read(text)
        except ContractError as error:
            raise ArchiveUnreadable(f"{storage.location}: {MANIFEST} is invalid: {error}") from None
        if self.manifest.canonical() != text:
            raise ArchiveUnreadable(f"{storage.location}: {MANIFEST} is not in canonical form.")
        self.manifest_sha256 = sha256(text).hexdigest()

    @property
    def event_files(self) -> list[ArchiveFile]:
        """The event files, in order."""
        return [file for file in self.manifest.files if file.name != DEFINITIONS]

    def definitions(self) -> list[bytes]:
        """The canonical JSON of the delivery sets that routed the events."""
        return [line for file in self.manifest.files if file.name == DEFINITIONS for line in self.lines(file)]

    def lines(self, file: ArchiveFile) -> Iterator[bytes]:
        """The lines of one file.

        Raises:
            ArchiveUnreadable: the file is missing or does not match the manifest.
        """
        return lines_of(self.storage, file)

    def envelopes(self) -> Iterator[bytes]:
        """All envelopes, in event ID order."""
        for file in self.event_files:
            for line in self.lines(file):
                yield parts_of(line)[0]


def _intact(storage: Storage, file: ArchiveFile) -> bytes:
    data = storage.read(file.name)
    if len(data) != file.bytes or sha256(data).hexdigest() != file.sha256:
        raise ArchiveUnreadable(f"{file.name} does not match the size or digest in the manifest.")
    return data


def lines_of(storage: Storage, file: ArchiveFile) -> Iterator[bytes]:
    """The lines of a file that matches its size and digest; raises as `Archive.lines`."""
    data = _intact(storage, file)
    count = 0
    for line in decompressed(data):
        count += 1
        yield line
    if count != file.lines:
        raise ArchiveUnreadable(f"{file.name} has {count} lines, not {file.lines}.")


def sealed_archive(location: str, manifest_sha256: str | None) -> Archive:
    """Open the archive that was sealed with this manifest digest, or raise `ArchiveUnreadable`."""
    if location == deletion.LOCATION:
        raise ArchiveUnreadable("Events were deleted without an archive, by maintenance.delete_after_days.")
    archive = Archive(open_storage(location))
    if archive.manifest_sha256 != manifest_sha256:
        raise ArchiveUnreadable(f"{location} does not match the sealed archive.")
    return archive


def read_back(
    archive: Archive, names: Collection[str] | None = None, *, progress: Callable[[str], object] = lambda _: None
) -> None:
    """Read these event files (by default all) and the definitions; raise `ArchiveUnreadable` if a byte differs."""
    for file in archive.manifest.files:
        if names is None or file.name in names or file.name == DEFINITIONS:
            progress(f"{archive.manifest.source_id}: reading {file.name}")
            _intact(archive.storage, file)


def sealed_events(location: str, manifest_sha256: str, name: str) -> Iterator[tuple[bytes, bytes]]:
    """The envelopes and histories in one file of the archive that was sealed with this manifest digest."""
    archive = sealed_archive(location, manifest_sha256)
    return (parts_of(line) for file in archive.event_files if file.name == name for line in archive.lines(file))


def places_at(root: Storage) -> Sequence[Storage]:
    """Return the archive at an address, or those in its subdirectories, including incomplete ones."""
    if root.size(MANIFEST) is not None:
        return [root]
    inside = [root.inside(name) for name in root.folders()[:ARCHIVES_MAX]]
    if not inside:
        raise ArchiveUnreadable(f"There is no archive at {root.location}.")
    return inside
