"""Reads appended events, from inside the appending transaction or after its commit."""

from collections.abc import Generator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any, Final

import psycopg

from seapost.contracts.envelope import Envelope
from seapost.contracts.envelope_reader import read_envelope
from seapost.contracts.events import Event
from seapost.outbox.append import Key, key_text
from seapost.store import appended as store
from seapost.testing.databases import TestDatabase

SHOWN: Final = 10
NESTING_MAX: Final = 4


@dataclass(frozen=True, slots=True)
class AppendedEvent[EventT: Event]:
    """A stored event.

    Attributes:
        event: the decoded payload.
        envelope: its metadata: ID, aggregate, tenant, correlation and timestamp.
        deliveries: status by destination, such as `{"billing": "pending"}`.
        name: the name given to `append` or `replace`.
        is_cancelled: whether it has been cancelled or replaced.
    """

    event: EventT
    envelope: Envelope
    deliveries: dict[str, str]
    name: str | None = None
    is_cancelled: bool = False

    @property
    def key(self) -> str:
        """Identifier of the aggregate."""
        return self.envelope.aggregate.id

    @property
    def revision(self) -> int:
        """The aggregate's revision after this event."""
        return self.envelope.aggregate.revision


def appended[EventT: Event](target: object, event: type[EventT]) -> list[AppendedEvent[EventT]]:
    """Return all stored events of one class, oldest first.

    Args:
        target: a `TestDatabase` to see committed events, or the appending session to see uncommitted ones too: a
            psycopg connection, a SQLAlchemy Session or Connection on psycopg, or a Django connection.
        event: the event class. Both its type and schema version must match.

    Raises:
        TypeError: `target` has no psycopg connection.
    """
    with _connection(target) as connection:
        rows = store.events(connection, event_type=event.event_type, schema_version=event.event_schema_version)
    envelopes = [(read_envelope(row.envelope), row) for row in rows]
    return [
        AppendedEvent(event.decode(envelope.payload), envelope, row.deliveries, row.name, row.is_cancelled)
        for envelope, row in envelopes
    ]


def assert_appended[EventT: Event](
    target: object,
    event: type[EventT],
    *,
    key: Key | None = None,
    revision: int | None = None,
    to: object = None,
    **fields: object,
) -> AppendedEvent[EventT]:
    """Assert that exactly one stored event matches, and return it. Cancelled events never match.

    Args:
        target, event: see `appended`.
        key, revision: the expected aggregate ID and revision, if given.
        to: the set of expected destinations, or the value of the event's own field `to`.
        fields: expected payload values.
    """
    found = appended(target, event)
    matches = [one for one in found if _matches(one, key, revision, to, fields)]
    if len(matches) != 1:
        raise AssertionError(_explain(event, found, len(matches), _wanted(key, revision, to, fields)))
    return matches[0]


def refute_appended[EventT: Event](
    target: object, event: type[EventT], *, key: Key | None = None, **fields: object
) -> None:
    """Assert that no stored event matches. Takes the arguments of `assert_appended`."""
    found = appended(target, event)
    to = fields.pop("to", None)
    matches = [one for one in found if _matches(one, key, None, to, fields)]
    if matches:
        raise AssertionError(_explain(event, found, len(matches), _wanted(key, None, to, fields)))


def _matches[EventT: Event](
    one: AppendedEvent[EventT],
    key: Key | None,
    revision: int | None,
    to: object,
    fields: dict[str, object],
) -> bool:
    return (
        not one.is_cancelled
        and (key is None or one.key == key_text(key))
        and (revision is None or one.revision == revision)
        and (to is None or _is_to(one, to))
        and all(getattr(one.event, name) == value for name, value in fields.items())
    )


def _is_to[EventT: Event](one: AppendedEvent[EventT], to: object) -> bool:
    if "to" in type(one.event).model_fields:
        return to in (one.event.__dict__["to"], set(one.deliveries))
    return set(one.deliveries) == ({to} if isinstance(to, str) else to)


def _wanted(key: Key | None, revision: int | None, to: object, fields: dict[str, object]) -> str:
    given = {"key": key, "revision": revision, "to": to, **fields}
    return ", ".join(f"{name}={value!r}" for name, value in given.items() if value is not None) or "anything"


def _explain[EventT: Event](event: type[Event], found: list[AppendedEvent[EventT]], number: int, wanted: str) -> str:
    lines = [f"{number} events {event.event_type} match {wanted}; appended of this type: {len(found)}"]
    lines += [f"  key={one.key!r} revision={one.revision} {one.event!r} {one.deliveries}" for one in found[:SHOWN]]
    if len(found) > SHOWN:
        lines.append(f"  and {len(found) - SHOWN} more")
    return "\n".join(lines)


@contextmanager
def _connection(target: object) -> Generator[psycopg.Connection[Any]]:
    if isinstance(target, TestDatabase):
        with psycopg.connect(target.dsn) as connection:
            yield connection
        return
    inner = target
    for _ in range(NESTING_MAX):  # unwrap Session → Connection → pooled connection → psycopg connection
        if isinstance(inner, psycopg.Connection):
            yield inner
            return
        inner = getattr(inner, "driver_connection", None) or getattr(inner, "connection", None)
        if callable(inner) and not isinstance(inner, psycopg.Connection):
            inner = inner()
    message = f"{type(target).__name__} has no psycopg connection; commit, then pass the TestDatabase"
    raise TypeError(message)
