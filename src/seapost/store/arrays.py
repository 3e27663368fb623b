"""Array parameters in PostgreSQL's binary format, built with one join.

psycopg's generic list dumper inspects every item in Python, which on the hot path costs more than the rest of the
client together. These list types declare their item type, so their dumpers skip that inspection.
Wire format: PostgreSQL `array_recv` (dimensions, null flag, element oid, then length-prefixed items).
"""

from abc import abstractmethod
from collections.abc import Iterable, Sequence
from datetime import UTC, datetime, timedelta
from struct import Struct
from typing import Any, ClassVar, override
from uuid import UUID

import psycopg
from psycopg.adapt import Dumper
from psycopg.pq import Format

_HEADER = Struct("!5i")
_LENGTH = Struct("!i")
_EMPTY = Struct("!3i")
_INT8 = Struct("!iq")
_INTERVAL = Struct("!iqii")
_NULL = _LENGTH.pack(-1)
_UUID_LENGTH = _LENGTH.pack(16)
_EPOCH = datetime(2000, 1, 1, tzinfo=UTC)
_MICROSECOND = timedelta(microseconds=1)


def columns(rows: Sequence[tuple[object, ...]], width: int) -> Iterable[tuple[Any, ...]]:
    """Transpose rows that have `width` values each."""
    return zip(*rows, strict=True) if rows else [()] * width


class UuidArray(list[UUID]):
    """uuid[], as a parameter."""


class ByteaArray(list[bytes]):
    """bytea[], as a parameter."""


class Int8Array(list[int]):
    """bigint[], as a parameter."""


class TextArray(list["str | None"]):
    """text[] whose items may be null, as a parameter."""


class BooleanArray(list[bool]):
    """boolean[], as a parameter."""


class IntervalArray(list[timedelta]):
    """interval[], as a parameter."""


class TimestampArray(list["datetime | None"]):
    """timestamptz[] whose items may be null, as a parameter; each datetime must be timezone-aware."""


class _ArrayDumper(Dumper):
    format = Format.BINARY
    element_oid: ClassVar[int] = 0
    is_nullable: ClassVar[bool] = False

    @abstractmethod
    def items(self, obj: Any) -> Iterable[bytes]:  # noqa: ANN401 - each subclass narrows the type
        """The length-prefixed items of a non-empty array."""

    @override
    def dump(self, obj: Any) -> bytes:
        """The array as `array_recv` reads it."""
        if not obj:
            return _EMPTY.pack(0, 0, self.element_oid)
        has_null = self.is_nullable and None in obj
        return b"".join((_HEADER.pack(1, has_null, self.element_oid, len(obj), 1), *self.items(obj)))


class _UuidDumper(_ArrayDumper):
    oid = 2951
    element_oid = 2950

    @override
    def items(self, obj: list[UUID]) -> Iterable[bytes]:
        return (_UUID_LENGTH, _UUID_LENGTH.join([item.int.to_bytes(16) for item in obj]))


class _ByteaDumper(_ArrayDumper):
    oid = 1001
    element_oid = 17

    @override
    def items(self, obj: list[bytes]) -> Iterable[bytes]:
        if len(set(map(len, obj))) == 1:  # digests, and the receipts of one event type
            length = _LENGTH.pack(len(obj[0]))
            return (length, length.join(obj))
        return [_LENGTH.pack(len(item)) + item for item in obj]


class _Int8Dumper(_ArrayDumper):
    oid = 1016
    element_oid = 20

    @override
    def items(self, obj: list[int]) -> Iterable[bytes]:
        return [_INT8.pack(8, item) for item in obj]


class _TextDumper(_ArrayDumper):
    oid = 1009
    element_oid = 25
    is_nullable = True

    @override
    def items(self, obj: list[str | None]) -> Iterable[bytes]:
        encoded = [None if item is None else item.encode() for item in obj]
        return [_NULL if item is None else _LENGTH.pack(len(item)) + item for item in encoded]


class _BooleanDumper(_ArrayDumper):
    oid = 1000
    element_oid = 16

    @override
    def items(self, obj: list[bool]) -> Iterable[bytes]:
        return [b"\x00\x00\x00\x01\x01" if item else b"\x00\x00\x00\x01\x00" for item in obj]


class _IntervalDumper(_ArrayDumper):
    oid = 1187
    element_oid = 1186

    @override
    def items(self, obj: list[timedelta]) -> Iterable[bytes]:
        return [_INTERVAL.pack(16, round(item.total_seconds() * 1_000_000), 0, 0) for item in obj]


class _TimestampDumper(_ArrayDumper):
    oid = 1185
    element_oid = 1184
    is_nullable = True

    @override
    def items(self, obj: list[datetime | None]) -> Iterable[bytes]:
        return [_NULL if item is None else _INT8.pack(8, (item - _EPOCH) // _MICROSECOND) for item in obj]


psycopg.adapters.register_dumper(UuidArray, _UuidDumper)
psycopg.adapters.register_dumper(ByteaArray, _ByteaDumper)
psycopg.adapters.register_dumper(Int8Array, _Int8Dumper)
psycopg.adapters.register_dumper(TextArray, _TextDumper)
psycopg.adapters.register_dumper(BooleanArray, _BooleanDumper)
psycopg.adapters.register_dumper(IntervalArray, _IntervalDumper)
psycopg.adapters.register_dumper(TimestampArray, _TimestampDumper)
