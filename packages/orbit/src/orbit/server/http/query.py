"""Strict parsing of query parameters: unknown and unexpectedly repeated ones are rejected (API-04, API-08).

Error messages never echo an unknown name or a value, because clients may mistakenly put a token in the URL; tokens are
accepted only in the header (AUT-14, F87).
"""

import re
from collections.abc import Collection, Mapping
from typing import Final
from urllib.parse import parse_qsl

from starlette.requests import Request

from orbit.model.limits import PAGE_SIZE_DEFAULT, PAGE_SIZE_MAX
from orbit.wire.bodies import NAME_LENGTH_MAX
from orbit.wire.strict_body import invalid, invalid_member

PARAMETERS_MAX: Final = 20
CURSOR_LENGTH_MAX: Final = 512
_NUMBER: Final = re.compile(r"[0-9]{1,6}", re.ASCII)
_NAME: Final = re.compile(rf"[^\x00-\x1f\x7f]{{1,{NAME_LENGTH_MAX}}}")

Query = Mapping[str, list[str]]


def read_query(request: Request, accepted: Collection[str], *, repeatable: Collection[str] = ()) -> Query:
    """The values of each accepted parameter, in the order given.

    Raises:
        OrbitError: VALIDATION_FAILED for an unknown or repeated parameter, or invalid UTF-8.
    """
    text = str(request.scope["query_string"], "latin-1")
    if not text:
        return {}
    try:
        pairs = parse_qsl(text, keep_blank_values=True, errors="strict", max_num_fields=PARAMETERS_MAX)
    except ValueError:
        message = f"must be valid UTF-8 with at most {PARAMETERS_MAX} parameters"
        raise invalid([{"pointer": "?", "message": message}], "The query string is invalid.") from None
    found: dict[str, list[str]] = {}
    for name, value in pairs:
        if name not in accepted:
            raise invalid_member("?", "unknown query parameter")
        if name in found and name not in repeatable:
            raise invalid_member(name, "must not be repeated")
        found.setdefault(name, []).append(value)
    return found


def read_limit(query: Query) -> int:
    """How many items a page has: `limit`, 1 to 200."""
    if "limit" not in query:
        return PAGE_SIZE_DEFAULT
    text = query["limit"][0]
    if not _NUMBER.fullmatch(text) or not 1 <= int(text) <= PAGE_SIZE_MAX:
        raise invalid_member("limit", f"must be an integer from 1 to {PAGE_SIZE_MAX}")
    return int(text)


def read_name(query: Query, name: str) -> str | None:
    """The name of a queue, or None when the parameter is missing."""
    if name not in query:
        return None
    if not _NAME.fullmatch(query[name][0]):
        raise invalid_member(name, f"must be 1 to {NAME_LENGTH_MAX} printable characters")
    return query[name][0]


def read_choices(query: Query, name: str, choices: Collection[str]) -> tuple[str, ...]:
    """The values of a parameter that takes some of `choices`, each once and in their order."""
    given = query.get(name, [])
    if not set(given).issubset(choices):
        raise invalid_member(name, f"must be one of {', '.join(choices)}")
    return tuple(choice for choice in choices if choice in given)


def read_cursor(query: Query) -> str | None:
    """The opaque cursor, unchecked."""
    return query["cursor"][0] if "cursor" in query else None
