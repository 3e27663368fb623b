"""A serialized event, and a private mark that says which of its fields the library generated."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from typing import Final
from uuid import UUID

GENERATED_TIME: Final = 1
GENERATED_TRACE: Final = 2
GENERATED_REVISION: Final = 4
GENERATED_PRODUCER: Final = 8
"""The bits of `p_generated` in `seapost.outbox_append_prepared_v2`."""


class _Marked:
    """The mark is not a dataclass field, so `replace`, pickling and the constructor all give an unmarked event."""

    __slots__ = ("_generated",)


@dataclass(frozen=True, slots=True)
class PreparedEvent(_Marked):
    """A serialized event, as returned by `prepare` and accepted by `append_many`.

    Attributes:
        not_before: the earliest time to deliver it.
        next_revision: whether the database assigns the revision. The one in `envelope` is then only the minimum.
    """

    event_id: UUID
    event_type: str
    schema_version: str
    envelope: bytes
    not_before: datetime | None = None
    next_revision: bool = False


def marked(event: PreparedEvent, generated: int) -> PreparedEvent:
    """Record that the library wrote this envelope, and in which generated fields a repeated append may differ."""
    object.__setattr__(event, "_generated", generated)
    return event


def mark_of(event: PreparedEvent) -> int | None:
    """The bits given to `marked`; None for an envelope from elsewhere, which is not validated yet."""
    return getattr(event, "_generated", None)
