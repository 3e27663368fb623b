"""The slow path of JSON validation, which reports the JSON pointer of the invalid value.

`canonical` calls it only for documents that its fast path cannot accept. Text is parsed again, keeping
duplicate names and number literals, and then traversed in document order.
"""

import json
from dataclasses import dataclass, field
from math import isfinite
from typing import TypeAlias

from seapost.model.errors import CanonicalError, ContractError, LimitExceeded

JSONValue: TypeAlias = "bool | int | float | str | list[JSONValue] | dict[str, JSONValue] | None"

INTEGER_MAX = 2**53 - 1
EXPONENT_MIN = 1e21
"""The magnitude from which ECMAScript writes a number with an exponent instead of as an integer literal."""


@dataclass(frozen=True, slots=True)
class DocumentLimits:
    """Size limits of a document.

    Attributes:
        bytes_max: UTF-8 bytes of the text read, and of the canonical text written.
        depth_max: nesting depth of objects and arrays.
        items_max: members of all objects and items of all arrays together.
        string_max: characters of one string or name.
    """

    bytes_max: int = 1_048_576
    depth_max: int = 64
    items_max: int = 100_000
    string_max: int = 1_048_576


DEFAULT_LIMITS = DocumentLimits()


class _Members(list[tuple[str, object]]):
    """The members of an object as written, duplicates included."""


class _Integer(str):
    """An integer literal."""

    __slots__ = ()


class _Float(str):
    """A number literal with a decimal point or an exponent."""

    __slots__ = ()


class _Constant(str):
    """`NaN`, `Infinity` or `-Infinity`, which Python's parser accepts but JSON does not allow."""

    __slots__ = ()


_TRACER = json.JSONDecoder(object_pairs_hook=_Members, parse_int=_Integer, parse_float=_Float, parse_constant=_Constant)


def escape(name: object) -> str:
    """One token of a JSON pointer (RFC 6901)."""
    return str(name).replace("~", "~0").replace("/", "~1")


def examine_text(document: str, limits: DocumentLimits) -> None:
    """Validate text that the fast parser rejected; raise the first error, or return if the text is valid."""
    try:
        value = _TRACER.decode(document)
    except RecursionError:
        raise _too_deep("", limits) from None
    except json.JSONDecodeError as error:
        message = f"The text is not JSON: {error.msg} (line {error.lineno}, column {error.colno})"
        raise CanonicalError(message, rule="json_syntax") from None
    examine_value(value, limits)


def examine_value(value: object, limits: DocumentLimits) -> None:
    """Raise the first error in document order, or return if the value has a canonical form.

    Raises:
        CanonicalError: rules `duplicate_name`, `name_not_string`, `not_finite`, `integer_range`,
            `nul_character`, `lone_surrogate`, `unsupported_type`.
        LimitExceeded: rules `depth_max`, `items_max`, `string_max`.
    """
    _Examination(limits).visit(value, "", limits.depth_max)


@dataclass(slots=True)
class _Examination:
    limits: DocumentLimits
    items: int = field(default=0)

    def visit(self, value: object, pointer: str, depth_left: int) -> None:
        match value:
            case None | bool():
                return
            case str():
                self._text(value, pointer)
            case int():
                self._integer(value, pointer)
            case float():
                self._float(value, pointer, str(value))
            case _Members():
                self._object(value, pointer, depth_left)
            case dict():
                members: list[tuple[object, object]] = list(value.items())  # pyright: ignore[reportUnknownArgumentType]
                self._object(members, pointer, depth_left)
            case list() | tuple():
                self._array(list(value), pointer, depth_left)  # pyright: ignore[reportUnknownArgumentType]
            case _:
                message = f"A value of type {type(value).__name__} is not JSON serializable"
                raise CanonicalError(message, pointer=pointer, rule="unsupported_type")

    def _text(self, text: str, pointer: str) -> None:
        """Validate a string, or a number literal kept by `examine_text`."""
        match text:
            case _Integer():
                self._integer_text(text, pointer)
            case _Float():
                self._float(float(text), pointer, text)
            case _Constant():
                raise _not_finite(text, pointer)
            case _:
                self._string(text, pointer)

    def _object(self, members: list[tuple[object, object]] | _Members, pointer: str, depth_left: int) -> None:
        self._open(len(members), pointer, depth_left)
        names: set[str] = set()
        for name, value in members:
            if not isinstance(name, str):
                message = f"An object key must be a string, not {type(name).__name__}"
                raise CanonicalError(message, pointer=pointer, rule="name_not_string")
            child_pointer = f"{pointer}/{escape(name)}"
            self._string(name, child_pointer)
            if name in names:
                message = "The object has a duplicate key"
                raise CanonicalError(message, pointer=child_pointer, rule="duplicate_name")
            names.add(name)
            self.visit(value, child_pointer, depth_left - 1)

    def _array(self, values: list[object], pointer: str, depth_left: int) -> None:
        self._open(len(values), pointer, depth_left)
        for index, value in enumerate(values):
            self.visit(value, f"{pointer}/{index}", depth_left - 1)

    def _open(self, count: int, pointer: str, depth_left: int) -> None:
        if depth_left == 0:
            raise _too_deep(pointer, self.limits)
        self.items += count
        if self.items > self.limits.items_max:
            message = f"The document must contain at most {self.limits.items_max} values"
            raise LimitExceeded(message, pointer=pointer, rule="items_max")

    def _string(self, text: str, pointer: str) -> None:
        if len(text) > self.limits.string_max:
            message = f"The string has {len(text)} characters; at most {self.limits.string_max} are allowed"
            raise LimitExceeded(message, pointer=pointer, rule="string_max")
        if "\x00" in text:
            message = "The string must not contain U+0000, which PostgreSQL cannot store"
            raise CanonicalError(message, pointer=printable(pointer), rule="nul_character")
        try:
            text.encode()  # fails only for lone surrogates
        except UnicodeEncodeError:
            message = "The string must not contain an unpaired surrogate"
            raise CanonicalError(message, pointer=printable(pointer), rule="lone_surrogate") from None

    def _integer_text(self, digits: str, pointer: str) -> None:
        # Check the length first: converting a million digits would allow a denial of service.
        if len(digits) > len(str(INTEGER_MAX)) + 1:
            raise _out_of_range(pointer)
        self._integer(int(digits), pointer)

    def _integer(self, number: int, pointer: str) -> None:
        if not -INTEGER_MAX <= number <= INTEGER_MAX:
            raise _out_of_range(pointer)

    def _float(self, number: float, pointer: str, literal: str) -> None:
        if not isfinite(number):
            raise _not_finite(literal[:32], pointer)
        if number.is_integer() and INTEGER_MAX < abs(number) < EXPONENT_MIN:
            raise _out_of_range(pointer)


def printable(pointer: str) -> str:
    """The pointer with every character that cannot be shown or stored written as an escape."""
    return pointer.encode("utf-8", "backslashreplace").decode().replace("\x00", "\\x00")


def _too_deep(pointer: str, limits: DocumentLimits) -> ContractError:
    message = f"The document is more than {limits.depth_max} levels deep"
    return LimitExceeded(message, pointer=pointer, rule="depth_max")


def _not_finite(what: str, pointer: str) -> ContractError:
    message = f"{what} is not a finite JSON number; leave the field out or send a string"
    return CanonicalError(message, pointer=pointer, rule="not_finite")


def _out_of_range(pointer: str) -> ContractError:
    message = "The integer must be from -(2^53-1) to 2^53-1, or other JSON parsers round it; send it as a string"
    return CanonicalError(message, pointer=pointer, rule="integer_range")
