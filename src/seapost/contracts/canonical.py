"""Canonical JSON: one byte string for each document (RFC 8785 over I-JSON, RFC 7493).

Two documents are equal if and only if their canonical bytes are equal, in every language. The rules:

- A number is an IEEE 754 double. `1`, `1.0` and `10e-1` are one number, and so are `0`, `-0` and
  `-0.0`: both are read as the integer and written without sign, point or exponent (F09).
- An integer outside +-(2^53 - 1) is rejected, because a parser in another language would round it (F06).
  So is a whole-numbered float from there up to 10^21: its canonical text would be such an integer.
  From 10^21 on the canonical text has an exponent, and the number is valid under RFC 8785.
- Duplicate names, NaN and the infinities, U+0000, lone surrogates, a byte order mark, and text that is
  not UTF-8 are rejected with the JSON pointer of the value (F04). Invalid input is never repaired.

Most documents take a fast path: `orjson` serializes them, and its parse is accepted if it serializes back to the same
bytes. The fast path applies only where orjson's output is known to be canonical (no very large or small numbers, no
names above U+FFFF); property tests compare it with `rfc8785` and with the slow path.
"""

import json
import re
from collections.abc import Iterable
from math import inf
from typing import Any, Final, NoReturn, cast

import orjson
import rfc8785

from seapost.contracts.examination import (
    DEFAULT_LIMITS,
    EXPONENT_MIN,
    INTEGER_MAX,
    DocumentLimits,
    JSONValue,
    examine_text,
    examine_value,
)
from seapost.model.errors import CanonicalError, LimitExceeded

__all__ = [
    "DEFAULT_LIMITS",
    "DocumentLimits",
    "JSONValue",
    "canonicalise",
    "check_canonical",
    "encode",
    "parse",
    "read_plain",
    "write_plain",
]

INTEGER_DIGITS_MAX: Final = len(str(INTEGER_MAX))

_FRACTION_MIN: Final = 1e-5
_FRACTION_MAX: Final = 1e15  # between these a fraction has no exponent, in ECMAScript and in orjson

_ASTRAL: Final = re.compile(rb"[\xf0-\xf4]")  # first byte of a character above U+FFFF
_ASTRAL_NAME: Final = re.compile("[\U00010000-\U0010ffff]")
_SORTED: Final = orjson.OPT_SORT_KEYS  # by code point, which is the order of UTF-16 units below U+10000
_CONTAINERS: Final = frozenset({dict, list, tuple})


class _SlowPathRequired(Exception):
    """The document needs the slow path, which decides whether it is valid."""


def _members(pairs: list[tuple[str, JSONValue]]) -> dict[str, JSONValue]:
    document = dict(pairs)
    if len(document) != len(pairs):
        raise _SlowPathRequired
    return document


def _integer(digits: str) -> int:
    if len(digits) > INTEGER_DIGITS_MAX + 1:
        raise _SlowPathRequired
    number = int(digits)
    if not -INTEGER_MAX <= number <= INTEGER_MAX:
        raise _SlowPathRequired
    return number


def _number(digits: str) -> int | float:
    number = float(digits)
    size = abs(number)
    if size == inf or (INTEGER_MAX < size < EXPONENT_MIN and number.is_integer()):
        raise _SlowPathRequired
    return int(number) if size <= INTEGER_MAX and number.is_integer() else number


def _require_slow_path(_: str) -> NoReturn:
    raise _SlowPathRequired


_PARSER: Final = json.JSONDecoder(
    object_pairs_hook=_members, parse_int=_integer, parse_float=_number, parse_constant=_require_slow_path
)


def parse(text: bytes | str, *, limits: DocumentLimits = DEFAULT_LIMITS) -> JSONValue:
    """Parse strict I-JSON text.

    Whole-numbered floats are returned as `int`, so that validation never depends on a number's notation.

    Raises:
        CanonicalError: the text is not JSON, or has no canonical form; with pointer and rule.
        LimitExceeded: the text is larger, deeper or longer than `limits` allows.
    """
    if isinstance(text, bytes) and (plain := read_plain(text, limits)) is not None:
        return plain
    return _parse(text, limits)


def encode(value: object, *, limits: DocumentLimits = DEFAULT_LIMITS) -> bytes:
    """Write the RFC 8785 bytes of `value`.

    Accepts exactly `None`, `bool`, `int`, `float`, `str`, `list`, `tuple` and `dict` with `str` names,
    and their subclasses; anything else is rejected rather than converted.

    Raises:
        CanonicalError: the value has no canonical form; with pointer and rule.
        LimitExceeded: the document is larger, deeper or longer than `limits` allows.
    """
    if not _is_plain(value, limits):
        examine_value(value, limits)
        return _check_size(_encode_reference(value), limits)
    try:
        data = orjson.dumps(value, option=_SORTED)
    except orjson.JSONEncodeError:  # a lone surrogate, or nesting beyond orjson's limit
        examine_value(value, limits)
        return _check_size(_encode_reference(value), limits)
    if len(data) > limits.string_max or _has_nul(data):
        examine_value(value, limits)
    if not data.isascii() and _ASTRAL.search(data) and _has_astral_name(value):
        data = _encode_reference(value)
    return _check_size(data, limits)


def write_plain(value: object) -> bytes:
    """Serialize an internal document without the checks of `encode`: short names, ordinary numbers, any length.

    Raises:
        TypeError: a value has no JSON form, or a string contains a lone surrogate.
    """
    return orjson.dumps(value, option=_SORTED)


def canonicalise(text: bytes | str, *, limits: DocumentLimits = DEFAULT_LIMITS) -> tuple[JSONValue, bytes]:
    """Parse any valid JSON text; return its value and its canonical bytes. Raises the same errors as `parse`."""
    try:
        data = text if isinstance(text, bytes) else text.encode()
    except UnicodeEncodeError:  # a lone surrogate
        data = b""
    if (value := read_plain(data, limits)) is not None:
        return value, data
    value = _parse(text, limits)
    return value, encode(value, limits=limits)


def check_canonical(text: bytes, *, limits: DocumentLimits = DEFAULT_LIMITS) -> JSONValue:
    """Parse text that must already be canonical, byte for byte; consumers call this for each event.

    Raises:
        CanonicalError: rule `not_canonical` if the text is valid but not canonical; otherwise the rules of `parse`.
        LimitExceeded: as in `parse`.
    """
    value = read_plain(text, limits)
    if value is not None:
        return value
    value = _parse(text, limits)
    if encode(value, limits=limits) != text:
        message = "The text is not canonical JSON (RFC 8785); send the canonical bytes"
        raise CanonicalError(message, rule="not_canonical")
    return value


def read_plain(text: bytes, limits: DocumentLimits = DEFAULT_LIMITS) -> JSONValue:
    """Parse canonical text on the fast path; None means only that the slow path must validate it.

    Text that serializes back to the same bytes has sorted, unique names and canonical notation. That leaves numbers
    that other parsers would round, U+0000, the order of names above U+FFFF, and the limits to check.
    """
    if len(text) > limits.bytes_max or len(text) > limits.string_max or _has_nul(text):
        return None
    try:
        value = orjson.loads(text)
        if orjson.dumps(value, option=_SORTED) != text:
            return None
    except orjson.JSONDecodeError, orjson.JSONEncodeError:
        return None
    if not _is_plain(value, limits):
        return None
    if not text.isascii() and _ASTRAL.search(text) and _has_astral_name(value):
        return None
    return value


def _parse(text: bytes | str, limits: DocumentLimits) -> JSONValue:
    """`parse` for arbitrary text."""
    document = _decoded(text, limits)
    try:
        value: JSONValue = _PARSER.decode(document)
    except _SlowPathRequired, ValueError, RecursionError:
        examine_text(document, limits)
        raise  # unreachable: `examine_text` rejects everything that the parser rejects
    if _needs_validation(document, limits):
        examine_value(value, limits)
    return value


def _decoded(text: bytes | str, limits: DocumentLimits) -> str:
    """Check the text's size and encoding, and return it as `str`."""
    if isinstance(text, str):
        document, size = text, len(text)
        if not text.isascii():
            size = len(text.encode(errors="surrogatepass"))
    else:
        size = len(text)
        document = ""
    if size > limits.bytes_max:
        message = f"The document has {size} bytes; at most {limits.bytes_max} are allowed"
        raise LimitExceeded(message, rule="bytes_max")
    if not isinstance(text, str):
        try:
            document = bytes(text).decode()
        except UnicodeDecodeError as error:
            message = f"The text is not UTF-8 (byte {error.start})"
            raise CanonicalError(message, rule="utf8") from None
    if document.startswith("\ufeff"):
        raise CanonicalError("The text must not start with a byte order mark", rule="byte_order_mark")
    return document


def _needs_validation(document: str, limits: DocumentLimits) -> bool:
    """Whether the parsed value needs full validation. False positives are possible, false negatives are not."""
    if "\\u0000" in document or "\\ud" in document or "\\uD" in document:
        return True
    opened = document.count("[") + document.count("{")
    return (
        opened > limits.depth_max
        or opened + document.count(",") > limits.items_max
        or len(document) > limits.string_max
        or not (document.isascii() or _is_unicode(document))
    )


def _is_unicode(document: str) -> bool:
    try:
        document.encode()
    except UnicodeEncodeError:
        return False
    return True


def _has_nul(text: bytes) -> bool:
    """Whether the text might contain U+0000, which is always escaped; searching for one byte is faster than for six."""
    return b"\\" in text and b"\\u0000" in text


def _is_plain(value: object, limits: DocumentLimits) -> bool:
    """Whether orjson serializes this value canonically, apart from names above U+FFFF.

    That requires exact builtin types, safe integers, floats without an exponent, and depth and item count within the
    limits. The caller checks strings in the serialized text, which is cheaper; orjson itself rejects non-string names.
    """
    values: list[Any] = [value]  # a `cast` for each would be a call
    opened = 0
    for item in values:  # the loop appends to `values`
        kind = type(item)  # pyright: ignore[reportUnknownVariableType]
        if kind is str:  # the most common type
            continue
        if kind is dict:
            values += item.values()
        elif kind is list or kind is tuple:
            values += item
        elif kind is int:
            if -INTEGER_MAX <= item <= INTEGER_MAX:
                continue
            return False
        elif item is None or kind is bool or (kind is float and _is_plain_fraction(item)):
            continue
        else:
            return False
        opened += 1
        if len(values) > limits.items_max:
            return False
    return opened <= limits.depth_max or _is_shallow(value, limits.depth_max)


def _is_shallow(value: object, depth_max: int) -> bool:
    """Whether objects and arrays are nested at most `depth_max` deep."""
    level = [value]
    for _ in range(depth_max + 1):
        opened = [item for item in level if type(item) in _CONTAINERS]
        if not opened:
            return True
        level = [inner for item in opened for inner in _children(item)]
    return False


def _children(item: object) -> Iterable[object]:
    """The values of an object or the items of an array."""
    return cast("dict[str, object]", item).values() if type(item) is dict else cast("list[object]", item)


def _is_plain_fraction(number: float) -> bool:
    """Whether a float is written with its shortest digits, a point and no exponent; false for whole numbers."""
    return _FRACTION_MIN <= abs(number) < _FRACTION_MAX and not number.is_integer()


def _has_astral_name(value: object) -> bool:
    """Whether any object has a name with a character above U+FFFF, which JavaScript sorts differently (F07)."""
    values: list[object] = [value]
    for item in values:  # the loop appends to `values`
        kind = type(item)
        if kind is dict:
            members = cast("dict[str, object]", item)
            if any(map(_ASTRAL_NAME.search, members)):
                return True
            values += members.values()
        elif kind is list or kind is tuple:
            values += cast("list[object]", item)
    return False


def _encode_reference(value: object) -> bytes:
    """Serialize a validated value with the reference implementation."""
    return rfc8785.dumps(value)  # pyright: ignore[reportArgumentType]


def _check_size(data: bytes, limits: DocumentLimits) -> bytes:
    if len(data) > limits.bytes_max:
        message = f"The document has {len(data)} bytes; at most {limits.bytes_max} are allowed"
        raise LimitExceeded(message, rule="bytes_max")
    return data
