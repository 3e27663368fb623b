"""Handles JSON values as exact text (SRC-19, SDK-06): their boundaries, nesting depth and lossless value.

A result is never parsed and serialized again in transit: the producer's text is sliced out of the body, frame or
snapshot. Python's C scanner finds the end of each value, so 1 MiB takes milliseconds, and regular expressions skip the
separators. All functions take linear time.

Errors are `ValueError`s whose messages quote no content, because a body may contain secrets.
"""

import json
import re
import secrets
from dataclasses import dataclass, field
from decimal import Decimal, InvalidOperation
from itertools import accumulate
from typing import Any, Final, NoReturn, cast

from orbit.model.limits import JSON_DEPTH_MAX, RESULT_BYTES_MAX

DEPTH_AROUND_RESULT: Final = 2
"""A result lies inside its body, or inside a snapshot inside a frame; its own depth is at most `JSON_DEPTH_MAX`."""

DEPTH_AROUND_INPUT: Final = 3
"""An input is nested in a claim, the list of items and the response."""

INT_DIGITS_MAX: Final = 4300
"""Python's default limit for converting text to int; the conversion also takes quadratic time."""

_SPACE: Final = re.compile(r"[ \t\r\n]*+")
_NAME: Final = re.compile(r'"([^"\\\x00-\x1f]*+)"[ \t\r\n]*+:[ \t\r\n]*+')
"""A member name without an escape, with the colon and the space on both sides of it."""
_COLON: Final = re.compile(r"[ \t\r\n]*+:[ \t\r\n]*+")
_BETWEEN: Final = re.compile(r"[ \t\r\n]*+([,}])[ \t\r\n]*+")
_SIMPLE: Final = re.compile(
    _NAME.pattern + r'("[^"\\\x00-\x1f]{0,200}+"|true|false|null|[1-9][0-9]*+)' + _BETWEEN.pattern
)
"""A whole member whose value needs no scanner, with the separator after it."""
_NOT_A_BRACKET: Final = re.compile(r'(?:[^"\[\]{}]++|"(?:[^"\\]++|\\.)*+(?:"|\\?\Z))++', re.DOTALL)
"""Matches everything except brackets outside strings; a string may be unterminated."""
_STEPS: Final = {"[": 1, "{": 1, "]": -1, "}": -1}


@dataclass(frozen=True, slots=True)
class RawNumber:
    """A JSON number whose exponent is beyond `decimal.Decimal`, as its exact text; it can be sent again."""

    text: str


@dataclass(frozen=True, slots=True)
class RawJson:
    """One JSON value that is sent byte for byte. Raises ValueError for any other text."""

    text: str = field(repr=False)

    def __post_init__(self) -> None:
        if len(raw_members(f'{{"value":{self.text}}}')) != 1:
            raise ValueError("the text must be one JSON value")


def _no_constant(token: str) -> NoReturn:
    raise ValueError(f"{token} is not a JSON number")


def _integer(text: str) -> int | Decimal:
    """An integer without loss; as Decimal where Python refuses so many digits."""
    if len(text) <= INT_DIGITS_MAX:
        try:
            return int(text)
        except ValueError:  # a lower limit is set in this process
            pass
    return Decimal(text)


def _decimal(text: str) -> Decimal | RawNumber:
    """A number with a fraction or an exponent, without loss."""
    try:
        number = Decimal(text)
    except InvalidOperation:
        return RawNumber(text)
    return number if number.is_finite() else RawNumber(text)  # a context without the trap gives NaN


_ENDS: Final = json.JSONDecoder(parse_int=str, parse_float=str, parse_constant=_no_constant)
"""Finds the end of a value. The decoded value is discarded, so numbers are not converted."""
_VALUES: Final = json.JSONDecoder(parse_int=_integer, parse_float=_decimal, parse_constant=_no_constant)
_PLAIN: Final = json.JSONEncoder(allow_nan=False, separators=(",", ":"))
"""For values without exact numbers or raw text, which need no placeholders."""


def depth(text: str) -> int:
    """Deepest nesting of arrays and objects; brackets inside strings do not count.

    The text need not be valid JSON: unbalanced brackets are counted as they are, and the parser rejects them later.
    """
    brackets = _NOT_A_BRACKET.sub("", text)
    return max(accumulate(map(_STEPS.__getitem__, brackets)), default=0)


def is_deeper(text: str, levels: int = JSON_DEPTH_MAX) -> bool:
    """Whether `depth` exceeds `levels`; a text with fewer opening brackets is not scanned."""
    return text.count("[") + text.count("{") > levels and depth(text) > levels


def raw_members(text: str, *, around: int = DEPTH_AROUND_RESULT) -> dict[str, str]:
    """Map each member of a JSON object to the exact text of its value, in document order.

    Surrounding white space is not part of a value. Raises ValueError for anything but one JSON object, a duplicate
    member, NaN, Infinity, or nesting deeper than `JSON_DEPTH_MAX` plus `around` levels.
    """
    _check_depth(text, around)
    return _members(text)


def single_value(text: str) -> str:
    """A typed result without surrounding white space. Raises ValueError unless subscribers can read it (SRC-20)."""
    try:
        (value,) = raw_members(f'{{"result":{text}}}').values()
    except ValueError:
        raise ValueError(f"must be one JSON value of at most {JSON_DEPTH_MAX} levels") from None
    return value


def raw_elements(text: str, most: int) -> list[str]:
    """Return the exact text of each element of an array that `raw_members` has returned and validated.

    Raises ValueError for another kind of value, or for more than `most` elements.
    """
    if not text.startswith("["):
        raise ValueError("a JSON array is expected")
    found: list[str] = []
    at = _after(_SPACE, text, 1)
    while at < len(text) - 1:
        if len(found) == most:
            raise ValueError(f"at most {most} elements are expected")
        end = _end_of_value(text, at)
        found.append(text[at:end])
        at = _after(_SPACE, text, _after(_SPACE, text, end) + 1)
    return found


def value_of(text: str) -> Any:  # noqa: ANN401 - any JSON value
    """Parse JSON without loss: like `json.loads`, but numbers other than integers are `decimal.Decimal`.

    Integers of more than `INT_DIGITS_MAX` digits are also `Decimal` (SDK-06), and a number with an exponent beyond
    10**18 is a `RawNumber`. Raises ValueError for anything but one JSON value, NaN, Infinity, or nesting deeper than
    `JSON_DEPTH_MAX` plus `DEPTH_AROUND_INPUT` levels.
    """
    _check_depth(text, DEPTH_AROUND_INPUT)
    return _VALUES.decode(text)


def text_of(value: object) -> str:
    """Serialize a value as JSON, writing `decimal.Decimal` as a number; accepts any result of `value_of`.

    Raises ValueError for NaN and Infinity, and TypeError for types that JSON cannot represent.
    """
    # Escaped where it fits: the text is part of a request's fingerprint, which must not change between versions.
    try:
        text = _PLAIN.encode(value)
    except TypeError:
        text = _text_of(value, ensure_ascii=True)
    if len(text) > RESULT_BYTES_MAX:
        return _text_of(value, ensure_ascii=False).encode(errors="backslashreplace").decode()  # for lone surrogates
    return text


def _text_of(value: object, *, ensure_ascii: bool) -> str:
    placeholder = secrets.token_hex(16)
    numbers: list[str] = []

    def keep(other: object) -> str:
        if isinstance(other, RawNumber | RawJson):
            numbers.append(other.text)
            return placeholder
        if not isinstance(other, Decimal):
            raise TypeError(f"{type(other).__name__} is not JSON serializable")
        if not other.is_finite():
            raise ValueError("NaN and Infinity are not JSON numbers")
        numbers.append(str(other))
        return placeholder

    text = json.dumps(value, default=keep, ensure_ascii=ensure_ascii, allow_nan=False, separators=(",", ":"))
    parts = text.split(f'"{placeholder}"')
    return "".join(part + number for part, number in zip(parts, [*numbers, ""], strict=True))


def _check_depth(text: str, around: int) -> None:
    if is_deeper(text, JSON_DEPTH_MAX + around):
        raise ValueError("nested too deeply")


def _members(text: str) -> dict[str, str]:
    found: dict[str, str] = {}
    at = _after(_SPACE, text, 0)
    if not text.startswith("{", at):
        raise ValueError("a JSON object is expected")
    at = _after(_SPACE, text, at + 1)
    if text.startswith("}", at):
        at = _after(_SPACE, text, at + 1)
    else:
        following = ","
        while following == ",":
            if (simple := _SIMPLE.match(text, at)) and simple[1] not in found:
                found[simple[1]], following, at = simple[2], simple[3], simple.end()
                continue
            name, start = _name(text, at)
            end = _end_of_value(text, start)
            if name in found:
                raise ValueError("duplicate object key")
            found[name] = text[start:end]
            between = _BETWEEN.match(text, end)
            if between is None:
                raise ValueError(f"a comma or the end of the object is expected at character {end}")
            following, at = between[1], between.end()
    if at != len(text):
        raise ValueError(f"unexpected text after the object at character {at}")
    return found


def _name(text: str, at: int) -> tuple[str, int]:
    """The member name at `at` and where its value starts."""
    plain = _NAME.match(text, at)
    if plain is not None:
        return plain[1], plain.end()
    if not text.startswith('"', at):
        raise ValueError(f"a member name is expected at character {at}")
    name, end = _scan(text, at)
    colon = _COLON.match(text, end)
    if colon is None:
        raise ValueError(f"a colon is expected at character {end}")
    return cast("str", name), colon.end()


def _end_of_value(text: str, start: int) -> int:
    return _scan(text, start)[1]


def _scan(text: str, start: int) -> tuple[object, int]:
    try:
        return _ENDS.raw_decode(text, start)
    except json.JSONDecodeError as error:
        # JSONDecodeError would carry the whole text, which may contain secrets.
        raise ValueError(f"{error.msg} at character {error.pos}") from None


def _after(pattern: re.Pattern[str], text: str, at: int) -> int:
    match = pattern.match(text, at)
    return at if match is None else match.end()
