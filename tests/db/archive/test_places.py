"""Archives behave the same in a directory and in an object store, and no address contains credentials."""

import errno
import os
from collections.abc import Callable
from pathlib import Path
from uuid import uuid4

import pytest
from obstore.store import MemoryStore

from seapost.model.errors import ArchiveUnreadable, InvalidSetting
from seapost.upkeep.archive import storage
from seapost.upkeep.archive.export import Export
from seapost.upkeep.archive.reading import places_at
from seapost.upkeep.archive.storage import Bucket, FileTaken, Folder, Storage, open_storage
from seapost.upkeep.archive.verify import verify
from tests.kit import archives as kit
from tests.kit.database import TestDatabase
from tests.kit.kernel import Kernel

SERVER = "SEAPOST_TEST_BUCKET"


def _folder(path: Path) -> Storage:
    return Folder(path)


def _memory(_path: Path) -> Storage:
    return Bucket(MemoryStore(), "s3://bucket", "some/prefix")


def _server(_path: Path) -> Storage:
    address = os.environ.get(SERVER)
    if address is None:
        pytest.skip(f"{SERVER} names no bucket (s3://…, with AWS_… variables for its server)")
    return open_storage(f"{address}/{uuid4().hex}")


@pytest.mark.req("RET-05", "REF-55")
@pytest.mark.parametrize("make", [_folder, _memory, _server])
def test_an_archive_is_written_and_verified_wherever_it_is_kept(
    database: TestDatabase, lean_kernel: Kernel, tmp_path: Path, make: Callable[[Path], Storage]
) -> None:
    """Both have the same files and verification result, and a missing file is detected."""
    kit.finished(lean_kernel, 12)
    root = make(tmp_path)
    with database.connect("keeper", autocommit=True) as connection:
        [sealed] = Export(connection, root, kind="event", before=kit.border(), actor="keeper").run()
    [place] = places_at(root)
    assert place.location == sealed.location
    assert verify(place).is_complete
    assert place.size("nothing") is None
    with pytest.raises(ArchiveUnreadable):
        place.read("nothing")


@pytest.mark.req("RET-05")
@pytest.mark.parametrize("make", [_folder, _memory, _server, "no hard links"])
def test_a_file_is_never_replaced(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, make: Callable[[Path], Storage] | str
) -> None:
    """Writing the same bytes again succeeds, so that an export can resume. Other bytes are refused."""

    def unsupported(*_: object) -> None:
        raise OSError(errno.EPERM, "Operation not permitted")

    if isinstance(make, str):
        monkeypatch.setattr(storage.os, "link", unsupported)
        make = _folder
    place = make(tmp_path).inside("one")
    place.write("manifest.json", b"first")
    place.write("manifest.json", b"first")
    with pytest.raises(FileTaken, match=r"manifest\.json"):
        place.write("manifest.json", b"other")
    assert place.read("manifest.json") == b"first"


@pytest.mark.parametrize(
    "address",
    ["s3://key:secret@bucket/archives", "s3://bucket/a?token=secret", "ftp://host/archives", "s3:///archives"],
)
def test_an_address_with_credentials_or_of_another_kind_is_refused(address: str) -> None:
    """What is stored in the database and shown in lists can hold no secret."""
    with pytest.raises(InvalidSetting) as caught:
        open_storage(address)
    assert "secret" not in str(caught.value)


def test_a_file_is_there_whole_or_not_at_all(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A write that fails before the end leaves neither the file nor a part of it."""

    def full(_descriptor: int) -> None:
        raise OSError(28, "No space left on device")

    place = Folder(tmp_path / "archive")
    monkeypatch.setattr(storage.os, "fsync", full)
    with pytest.raises(OSError, match="No space"):
        place.write("manifest.json", b"{}")
    assert list((tmp_path / "archive").iterdir()) == []
