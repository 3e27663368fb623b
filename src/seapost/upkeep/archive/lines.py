"""The archive file format: zstd-compressed JSON Lines. Each line and each of its parts is canonical JSON."""

from __future__ import annotations

import io
from hashlib import sha256
from typing import TYPE_CHECKING, Final

import orjson

from seapost.contracts.archive import FACTS_LIMITS
from seapost.contracts.canonical import encode
from seapost.model.errors import ArchiveUnreadable, InvalidSetting
from seapost.model.extras import needs

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence
    from uuid import UUID

DEFINITIONS: Final = "definitions.jsonl.zst"
MANIFEST: Final = "manifest.json"
GROUP: Final = 10_000
LINE_BYTES_MAX: Final = 67_108_864 + 1_048_576 + 64
"""Covers the history, the envelope and the JSON around them."""

_HEAD: Final = b'{"envelope":'
_MIDDLE: Final = b',"facts":'
_LEVEL: Final = 3


def line_of(envelope: bytes, facts: str) -> bytes:
    """The line for an event: its unchanged envelope, and its history (`facts`) as canonical JSON."""
    return b"".join((_HEAD, envelope, _MIDDLE, encode(orjson.loads(facts), limits=FACTS_LIMITS), b"}"))


def parts_of(line: bytes) -> tuple[bytes, bytes]:
    """Split a line into envelope and history, without validating either.

    No object in the history has a `facts` member, and strings escape their quotes, so the last separator is the right
    one.

    Raises:
        ArchiveUnreadable: the line has another format.
    """
    middle = line.rfind(_MIDDLE)
    if middle < 0 or not line.startswith(_HEAD) or not line.endswith(b"}"):
        raise ArchiveUnreadable("The line must contain an envelope and its delivery history.")
    return line[len(_HEAD) : middle], line[middle + len(_MIDDLE) : -1]


def compressed(lines: Sequence[bytes]) -> bytes:
    """The content of a file with these lines."""
    zstandard = _zstandard()
    output = io.BytesIO()
    with zstandard.ZstdCompressor(level=_LEVEL, write_checksum=True).stream_writer(output, closefd=False) as writer:
        for line in lines:
            _ = writer.write(line)
            _ = writer.write(b"\n")
    return output.getvalue()


def decompressed(data: bytes) -> Iterator[bytes]:
    """The lines of a file, without their newlines.

    Raises:
        ArchiveUnreadable: the data is damaged, or a line exceeds the maximum length.
    """
    zstandard = _zstandard()
    try:
        with zstandard.ZstdDecompressor().stream_reader(data) as reader, io.BufferedReader(reader, 1_048_576) as lines:  # pyright: ignore[reportArgumentType]
            while line := lines.readline(LINE_BYTES_MAX + 1):
                if not line.endswith(b"\n"):
                    raise ArchiveUnreadable("A line is truncated or too long.")
                yield line[:-1]
    except zstandard.ZstdError as error:
        raise ArchiveUnreadable(f"The compressed data is corrupt: {error}.") from None


class MemberDigest:
    """Computes `SourceDigest.sha256` over events, which must be added in ID order."""

    def __init__(self) -> None:
        self.count = 0
        self._groups = sha256()
        self._group = sha256()

    def add(self, event_id: UUID, digest: bytes) -> None:
        """Add the next event."""
        self._group.update(event_id.bytes + digest)
        self.count += 1
        if self.count % GROUP == 0:
            self._groups.update(self._group.digest())
            self._group = sha256()

    def hexdigest(self) -> str:
        """The digest of all events so far."""
        groups = self._groups.copy()
        if self.count % GROUP:
            groups.update(self._group.digest())
        return groups.hexdigest()


def _zstandard():  # noqa: ANN202 - the module itself
    try:
        import zstandard  # noqa: PLC0415 - an extra, needed only here
    except ImportError as error:
        raise InvalidSetting(needs("An archive", "archive")) from error
    return zstandard
