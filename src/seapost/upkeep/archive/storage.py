"""Archive storage: a directory or an object store. Files are small, written atomically, and never changed."""

import errno
import os
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, Final, Protocol, override
from urllib.parse import urlsplit
from uuid import uuid4

from seapost.model.errors import ArchiveUnreadable, InvalidSetting
from seapost.model.extras import needs
from seapost.upkeep.archive.store_errors import explained

OBJECT_STORES: Final = ("s3", "gs", "az")
_NO_HARD_LINKS: Final = (errno.EPERM, errno.ENOSYS, errno.ENOTSUP, errno.EOPNOTSUPP)


class FileTaken(FileExistsError):
    """An archive file exists with other content, and was left as it is."""


class Storage(Protocol):
    """A directory whose files are written atomically."""

    @property
    def location(self) -> str:
        """Its address, without credentials."""
        ...

    def inside(self, name: str) -> Storage:
        """The subdirectory with this name."""
        ...

    def folders(self) -> Sequence[str]:
        """The names of the subdirectories, sorted."""
        ...

    def read(self, name: str) -> bytes:
        """Read a whole file.

        Raises:
            ArchiveUnreadable: it does not exist.
        """
        ...

    def size(self, name: str) -> int | None:
        """The size of a file in bytes, or None if it does not exist."""
        ...

    def write(self, name: str, data: bytes) -> None:
        """Write a file durably, unless it exists with the same content. No file is ever replaced.

        Raises:
            FileTaken: it exists with other content.
        """
        ...


class Folder(Storage):
    """An archive location in the local file system."""

    def __init__(self, path: Path) -> None:
        self._path = path

    @property
    @override
    def location(self) -> str:
        return str(self._path)

    @override
    def inside(self, name: str) -> Folder:
        return Folder(self._path / name)

    @override
    def folders(self) -> list[str]:
        if not self._path.is_dir():
            return []
        return sorted(entry.name for entry in self._path.iterdir() if entry.is_dir())

    @override
    def read(self, name: str) -> bytes:
        try:
            return (self._path / name).read_bytes()
        except FileNotFoundError, NotADirectoryError:
            raise _missing(self, name) from None

    @override
    def size(self, name: str) -> int | None:
        try:
            return (self._path / name).stat().st_size
        except FileNotFoundError, NotADirectoryError:
            return None

    @override
    def write(self, name: str, data: bytes) -> None:
        self._path.mkdir(parents=True, exist_ok=True)
        partial = self._path / f".{name}.{uuid4().hex}.part"
        try:
            _create(partial, data)
            try:
                os.link(partial, self._path / name)  # unlike a rename, it fails if the file exists
            except OSError as error:
                if error.errno not in _NO_HARD_LINKS:
                    raise
                _create(self._path / name, data)
        except FileExistsError:
            _require_same(self, name, data)
        finally:
            partial.unlink(missing_ok=True)
        for folder in (self._path, self._path.parent):
            _flush(folder)


class Bucket(Storage):
    """An archive location in an object store. Credentials come from the provider's standard environment variables.

    Args:
        store: an obstore store without a prefix.
        address: the scheme and bucket.
        prefix: the common prefix of its object names.
    """

    def __init__(self, store: Any, address: str, prefix: str) -> None:  # noqa: ANN401 - obstore's union of stores
        self._store = store
        self._address = address
        self._prefix = prefix

    @property
    @override
    def location(self) -> str:
        return f"{self._address}/{self._prefix}".rstrip("/")

    @override
    def inside(self, name: str) -> Bucket:
        return Bucket(self._store, self._address, self._path(name))

    @override
    def folders(self) -> list[str]:
        import obstore  # noqa: PLC0415 - an extra, needed only here

        with explained(self.location):
            found = obstore.list_with_delimiter(self._store, self._prefix or None)["common_prefixes"]  # pyright: ignore[reportUnknownMemberType]
        return sorted(str(prefix).rstrip("/").rpartition("/")[2] for prefix in found)

    @override
    def read(self, name: str) -> bytes:
        import obstore  # noqa: PLC0415 - an extra, needed only here

        try:
            with explained(self.location):
                return bytes(obstore.get(self._store, self._path(name)).bytes())
        except FileNotFoundError:
            raise _missing(self, name) from None

    @override
    def size(self, name: str) -> int | None:
        import obstore  # noqa: PLC0415 - an extra, needed only here

        try:
            with explained(self.location):
                return int(obstore.head(self._store, self._path(name))["size"])
        except FileNotFoundError:
            return None

    @override
    def write(self, name: str, data: bytes) -> None:
        import obstore  # noqa: PLC0415 - an extra, needed only here
        from obstore.exceptions import AlreadyExistsError  # noqa: PLC0415 - an extra, needed only here

        with explained(self.location), suppress(AlreadyExistsError):
            obstore.put(self._store, self._path(name), data, mode="create")
            return
        _require_same(self, name, data)

    def _path(self, name: str) -> str:
        return f"{self._prefix}/{name}" if self._prefix else name


def open_storage(address: str) -> Storage:
    """Open a path, a `file://` URL, or an object store URL such as `s3://bucket/prefix`.

    Raises:
        InvalidSetting: the address has another format, or contains credentials.
    """
    parts = urlsplit(address)
    if "://" not in address:
        return Folder(Path(address).absolute())
    if parts.username or parts.password or parts.query or parts.fragment:
        raise InvalidSetting(
            "An archive URL must not contain credentials or options; set them in environment variables."
        )
    if parts.scheme == "file" and not parts.netloc:
        return Folder(Path(parts.path).absolute())
    if parts.scheme not in OBJECT_STORES or not parts.netloc:
        raise InvalidSetting(
            f"The archive location must be a directory or a bucket URL ({', '.join(OBJECT_STORES)}), not {address!r}."
        )
    try:
        from obstore.store import from_url  # noqa: PLC0415 - an extra, needed only here
    except ImportError as error:
        raise InvalidSetting(needs("An object store", "archive")) from error
    bucket = f"{parts.scheme}://{parts.netloc}"
    with explained(bucket):
        return Bucket(from_url(bucket), bucket, parts.path.strip("/"))


def _missing(storage: Storage, name: str) -> ArchiveUnreadable:
    return ArchiveUnreadable(f"There is no {name} in {storage.location}.")


def _require_same(storage: Storage, name: str, data: bytes) -> None:
    if storage.read(name) != data:
        raise FileTaken(
            f"{name} in {storage.location} exists with other content, and archive files are never replaced."
        )


def _create(path: Path, data: bytes) -> None:
    with path.open("xb") as file:
        file.write(data)
        file.flush()
        os.fsync(file.fileno())


def _flush(folder: Path) -> None:
    """Sync a directory, which makes its entries durable."""
    descriptor = os.open(folder, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)
