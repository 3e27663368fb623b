"""Validates names and identifiers on input. Invalid values are rejected, never normalized (F11).

A *name* is chosen by a programmer (event type, producer, destination) and has a small ASCII alphabet. An
*identifier* comes from application data (aggregate ID, tenant ID, correlation ID). It may use any script, but must be
in Unicode normalization form C, without surrounding white space and without control or format characters.
Each identifier therefore has only one valid encoding.
"""

import re
import unicodedata
from collections.abc import Callable
from datetime import UTC, datetime
from typing import Final
from uuid import UUID, SafeUUID

from seapost.model.errors import ContractError

IDENTIFIER_LENGTH_MAX: Final = 200
EVENT_TYPE_LENGTH_MAX: Final = 200
NAME_LENGTH_MAX: Final = 100
AGGREGATE_KIND_LENGTH_MAX: Final = 200
VERSION_LENGTH_MAX: Final = 32
UUID_VERSION: Final = 7

EVENT_TYPE_PATTERN: Final = r"^[a-z][a-z0-9._-]*(@[0-9]+(\.[0-9]+)*)?$"
VERSION_PATTERN: Final = r"^[0-9]+(\.[0-9]+)*$"
NAME_PATTERN: Final = r"^[a-z][a-z0-9_.-]*$"
DIGEST_PATTERN: Final = r"^[0-9a-f]{64}$"
EVENT_ID_PATTERN: Final = r"^[0-9a-f]{8}-[0-9a-f]{4}-7[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$"
TIMESTAMP_PATTERN: Final = r"^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}\.[0-9]{6}Z$"
TRACEPARENT_PATTERN: Final = r"^[0-9a-f]{2}-[0-9a-f]{32}-[0-9a-f]{16}-[0-9a-f]{2}$"

# Cc: control, Cf: format (zero-width space, direction marks), Cs: surrogate.
_FORBIDDEN: Final = re.compile(
    r"[\x00-\x1f\x7f-\x9f\xad\u0600-\u0605\u061c\u06dd\u070f\u0890\u0891\u08e2\u180e\u200b-\u200f\u202a-\u202e"
    r"\u2060-\u2064\u2066-\u206f\ud800-\udfff\ufeff\ufff9-\ufffb\U000110bd\U000110cd\U00013430-\U00013438"
    r"\U0001bca0-\U0001bca3\U0001d173-\U0001d17a\U000e0001\U000e0020-\U000e007f]"
)
"""Cc, Cf and Cs of Unicode 14, as in `outbox_is_identifier`. A newer Python must not refuse a stored identifier."""
_SAFETY: Final = SafeUUID.unknown
_set: Final = object.__setattr__


def _matcher(pattern: str) -> Callable[[str], object]:
    return re.compile(pattern.removeprefix("^").removesuffix("$"), re.ASCII).fullmatch


_event_type = _matcher(EVENT_TYPE_PATTERN)
_version = _matcher(VERSION_PATTERN)
_name = _matcher(NAME_PATTERN)
_event_id = _matcher(EVENT_ID_PATTERN)
_timestamp = _matcher(TIMESTAMP_PATTERN)
_traceparent = _matcher(TRACEPARENT_PATTERN)


def check_event_type(value: str, pointer: str = "/eventType") -> str:
    """Return `value`; raise `ContractError` unless it is a valid event type, such as `order.placed@1`."""
    return _checked(value, _event_type, EVENT_TYPE_LENGTH_MAX, "event_type", pointer)


def check_version(value: str, pointer: str = "/eventSchemaVersion") -> str:
    """Return `value`; raise `ContractError` unless it is a schema version: a string such as `1` or `2.0` (AMB-14)."""
    return _checked(value, _version, VERSION_LENGTH_MAX, "schema_version", pointer)


def check_name(value: str, pointer: str = "", length_max: int = NAME_LENGTH_MAX) -> str:
    """Return `value`; raise `ContractError` unless it is a valid producer, destination or consumer name."""
    return _checked(value, _name, length_max, "name", pointer)


def check_identifier(value: str, pointer: str = "") -> str:
    """Return `value`; raise `ContractError` unless it is a valid identifier (F11)."""
    if not isinstance(value, str):  # pyright: ignore[reportUnnecessaryIsInstance] - callers are not all typed
        message = f"An identifier must be a string, not {type(value).__name__}"
        raise ContractError(message, pointer=pointer, rule="wrong_type")
    problem = identifier_problem(value)
    if problem is not None:
        raise ContractError(problem, pointer=pointer, rule="identifier")
    return value


def identifier_problem(value: str) -> str | None:
    """Return a sentence that explains why `value` is not a valid identifier, or None if it is valid."""
    if not 1 <= len(value) <= IDENTIFIER_LENGTH_MAX:
        return f"An identifier must have 1 to {IDENTIFIER_LENGTH_MAX} characters, not {len(value)}"
    if value[0].isspace() or value[-1].isspace():
        return "An identifier must not start or end with whitespace"
    if value.isascii() and value.isprintable():
        return None
    if _FORBIDDEN.search(value):
        return "An identifier must not contain control or format characters"
    if not unicodedata.is_normalized("NFC", value):
        return "An identifier must be in Unicode normalization form C (NFC)"
    return None


def check_event_id(value: str, pointer: str = "/eventId") -> UUID:
    """Return the UUID; raise `ContractError` unless it is a UUIDv7 in canonical lower-case form."""
    if not isinstance(value, str) or _event_id(value) is None:  # pyright: ignore[reportUnnecessaryIsInstance]
        message = "The event ID must be a version 7 UUID in lower-case hyphenated form"
        raise ContractError(message, pointer=pointer, rule="event_id")
    return UUID(value)


def uuid_of(number: int) -> UUID:
    """`UUID(int=number)` for a number known to have 128 bits, without the cost of the constructor's checks."""
    identifier = object.__new__(UUID)
    _set(identifier, "int", number)
    _set(identifier, "is_safe", _SAFETY)
    return identifier


def check_traceparent(value: str, pointer: str = "/correlation/traceparent") -> str:
    """Return `value`; raise `ContractError` unless it is a W3C Trace Context `traceparent`."""
    if not is_traceparent(value):
        message = "The traceparent must be in W3C Trace Context format: version-traceid-parentid-flags"
        raise ContractError(message, pointer=pointer, rule="traceparent")
    return value


def is_traceparent(value: object) -> bool:
    """Whether `value` is a `traceparent` whose version, trace id and parent id are all valid."""
    if not isinstance(value, str) or _traceparent(value) is None:
        return False
    version, trace_id, parent_id, _ = value.split("-")
    return version != "ff" and trace_id.strip("0") != "" and parent_id.strip("0") != ""


def write_timestamp(moment: datetime, pointer: str = "/occurredAt") -> str:
    """Format a datetime as a contract timestamp: RFC 3339, UTC, six decimals, `Z`.

    Raises:
        ContractError: the datetime has no time zone, or is outside the years 1 to 9999 in UTC.
    """
    if moment.tzinfo is None or moment.utcoffset() is None:
        message = "A timestamp must have a time zone; pass an aware datetime"
        raise ContractError(message, pointer=pointer, rule="time_without_zone")
    try:
        return moment.astimezone(UTC).isoformat(timespec="microseconds").removesuffix("+00:00") + "Z"
    except OverflowError:
        message = "A timestamp must be within the years 1 to 9999 in UTC"
        raise ContractError(message, pointer=pointer, rule="timestamp") from None


def read_timestamp(text: str, pointer: str = "/occurredAt") -> datetime:
    """Parse the format of `write_timestamp`, and no other.

    Raises:
        ContractError: the text has another format, or the date does not exist.
    """
    if isinstance(text, str) and _timestamp(text) is not None:  # pyright: ignore[reportUnnecessaryIsInstance]
        try:
            return datetime.fromisoformat(text)
        except ValueError:
            pass
    message = "A timestamp must have the format YYYY-MM-DDTHH:MM:SS.ffffffZ, in UTC"
    raise ContractError(message, pointer=pointer, rule="timestamp")


def _checked(value: str, matches: Callable[[str], object], length_max: int, rule: str, pointer: str) -> str:
    if not isinstance(value, str):  # pyright: ignore[reportUnnecessaryIsInstance] - callers are not all typed
        message = f"The value must be a string, not {type(value).__name__}"
        raise ContractError(message, pointer=pointer, rule="wrong_type")
    if len(value) > length_max or matches(value) is None:
        message = f"{_FORMS[rule]}; at most {length_max} characters"
        raise ContractError(message, pointer=pointer, rule=rule)
    return value


_FORMS: Final = {
    "event_type": "An event type must match [a-z][a-z0-9._-]* with an optional @version",
    "schema_version": "A schema version must be a string of digits, optionally separated by dots",
    "name": "A name must match [a-z][a-z0-9_.-]*",
}
