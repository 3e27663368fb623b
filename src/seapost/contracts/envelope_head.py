"""Reads an event's identity and trace context from its envelope without parsing the payload."""

import re
from typing import Final, NamedTuple

# Keys are sorted and quotes inside values are escaped, so the first match precedes the payload.
_HEAD: Final = re.compile(
    rb'(?:,"traceparent":"([0-9a-f-]{55})")?\},"eventId":"([0-9a-f-]{36})",'
    rb'"eventSchemaVersion":"[0-9.]+","eventType":"([a-z0-9._@-]+)"'
)


class Head(NamedTuple):
    """The envelope fields that spans report."""

    traceparent: str = ""
    event_id: str = ""
    event_type: str = ""


def head_of(envelope: bytes) -> Head:
    """Read a canonical envelope. Fields that are absent or damaged are empty."""
    match = _HEAD.search(envelope)
    return Head() if match is None else Head(*(part.decode() for part in match.groups(b"")))
