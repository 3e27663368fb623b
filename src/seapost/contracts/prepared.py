"""A serialized event, and a private flag that says which of its fields the library generated."""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Final
from uuid import UUID

GENERATED_TIME: Final = 1
GENERATED_TRACE: Final = 2
GENERATED_REVISION: Final = 4
GENERATED_PRODUCER: Final = 8
"""The bits of `p_generated` in `seapost.outbox_append_prepared_v4`."""


class _Marked:
    """The flag is not a dataclass field, so `replace`, pickling and the constructor all give an event without it."""

    __slots__ = ("_generated", "_header")


@dataclass(frozen=True, slots=True)
class PreparedEvent(_Marked):
    """A serialized event, as returned by `prepare` and accepted by `append_many`.

    Attributes:
        not_before: the earliest time to deliver it.
        next_revision: whether the database assigns the revision. The one in `envelope` is then only the minimum.
        name: the name by which `cancel` and `replace` find it.
    """

    event_id: UUID
    event_type: str
    schema_version: str
    envelope: bytes
    not_before: datetime | None = None
    next_revision: bool = False
    name: str | None = None


def flagged(event: PreparedEvent, generated: int, header: str | None = None) -> PreparedEvent:
    """Record that the library wrote this envelope, and in which generated fields a repeated append may differ."""
    object.__setattr__(event, "_generated", generated)
    if header is not None:
        object.__setattr__(event, "_header", header)
    return event


def write_header(event_id: str, occurred_at: str, revision: int, kind: str, key: str) -> str:
    """A line of `p_headers` in `seapost.outbox_append_prepared_v4`. Valid identifiers contain no tab or newline."""
    return "\t".join((event_id, occurred_at, str(revision), kind, key))  # an f-string would format an enum by its name


def headers_of(events: Sequence[PreparedEvent]) -> bytes | None:
    """The events' headers as `p_headers`; None unless each has one, they are of one type and their IDs ascend.

    Concurrent appends of the same events could deadlock if they inserted them in different orders.
    """
    headers = [getattr(event, "_header", "") for event in events]
    if not all(headers) or headers != sorted(headers):
        return None
    kinds = {(event.event_type, event.schema_version) for event in events}
    return "\n".join(headers).encode() if len(kinds) == 1 else None


def flags_of(event: PreparedEvent) -> int | None:
    """The bits given to `flagged`; None for an envelope from elsewhere, which is not validated yet."""
    return getattr(event, "_generated", None)
