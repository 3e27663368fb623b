"""Cancels or replaces a waiting event in the caller's transaction (DLY-02)."""

from dataclasses import dataclass
from enum import StrEnum
from typing import Any, Unpack
from uuid import UUID

import psycopg

from seapost.contracts.events import Event
from seapost.contracts.identifiers import check_identifier
from seapost.model.errors import ContractError
from seapost.outbox import route_check
from seapost.outbox.append import EventOptions, Key, Revision, batch_of, prepare, require_transaction
from seapost.outbox.spans import appending_one
from seapost.store import outbox


class Cancellation(StrEnum):
    """What became of an event that was to be cancelled. It is true only if no consumer will ever get the event.

    Attributes:
        CANCELLED: this call cancelled it.
        ALREADY_CANCELLED: an earlier call did.
        TOO_LATE: its delivery has begun, and goes on at every destination.
        NOT_FOUND: no event has this ID or name.
    """

    CANCELLED = "cancelled"
    ALREADY_CANCELLED = "already_cancelled"
    TOO_LATE = "too_late"
    NOT_FOUND = "not_found"

    def __bool__(self) -> bool:
        """Whether the event is cancelled."""
        return self.value in {"cancelled", "already_cancelled"}


@dataclass(frozen=True, slots=True)
class Replacement:
    """The result of `replace`.

    Attributes:
        event_id: the new event, which is appended in any case.
        previous: what became of the name's previous event.
    """

    event_id: UUID
    previous: Cancellation

    def __bool__(self) -> bool:
        """Whether the previous event is cancelled."""
        return bool(self.previous)


class ReplaceOptions(EventOptions, total=False):
    """The keyword arguments of `append`."""

    key: Key | None
    revision: Revision | None


def cancellation_of(event_id: UUID | str | None, name: str | None) -> outbox.Statement:
    """Validate the arguments of `cancel`."""
    if (event_id is None) == (name is None):
        raise ContractError("cancel needs either an event ID or name=", pointer="/event_id", rule="missing_field")
    if name is not None:
        return outbox.cancellation(None, check_identifier(name, "/name"))
    try:
        return outbox.cancellation(UUID(str(event_id)), None)
    except ValueError:
        message = "The event ID must be a UUID; pass a name as name="
        raise ContractError(message, pointer="/event_id", rule="wrong_type") from None


def replacement_of(event: Event, options: ReplaceOptions) -> tuple[UUID, outbox.Statement]:
    """Validate the arguments of `replace`, and serialize its event."""
    prepared = prepare(event, **options)
    if prepared.name is None:
        raise ContractError("replace needs name=, the name of the waiting event", pointer="/name", rule="missing_field")
    [generated] = batch_of([prepared]).generated or [0]
    return prepared.event_id, outbox.replacement(prepared.envelope, prepared.name, prepared.not_before, generated)


def cancel(
    connection: psycopg.Connection[Any], event_id: UUID | None = None, *, name: str | None = None
) -> Cancellation:
    """Cancel a waiting event at all its destinations, in the connection's open transaction.

    Args:
        event_id: the ID that `append` returned.
        name: instead of the ID, the name given to `append` or `replace`. It selects the latest event of that name.

    Raises:
        AppendOutsideTransaction: the connection is in autocommit mode and no transaction is open.
    """
    statement = cancellation_of(event_id, name)
    require_transaction(connection)
    return Cancellation(outbox.run(connection, statement))


async def cancel_async(
    connection: psycopg.AsyncConnection[Any], event_id: UUID | None = None, *, name: str | None = None
) -> Cancellation:
    """The same as `cancel`, on an async connection."""
    statement = cancellation_of(event_id, name)
    require_transaction(connection, is_async=True)
    return Cancellation(await outbox.run_async(connection, statement))


def replace(connection: psycopg.Connection[Any], event: Event, **options: Unpack[ReplaceOptions]) -> Replacement:
    """Append an event, and cancel the waiting event of the same `name` if there is one.

    Takes the arguments of `append`, of which `name` is required, and raises its errors. The name is locked until the
    transaction ends.
    """
    with appending_one(event):
        event_id, statement = replacement_of(event, options)
        require_transaction(connection)
        previous = outbox.run(connection, statement)
        route_check.compare_if_due(connection)
        return Replacement(event_id, Cancellation(previous))


async def replace_async(
    connection: psycopg.AsyncConnection[Any], event: Event, **options: Unpack[ReplaceOptions]
) -> Replacement:
    """The same as `replace`, on an async connection."""
    with appending_one(event):
        event_id, statement = replacement_of(event, options)
        require_transaction(connection, is_async=True)
        previous = await outbox.run_async(connection, statement)
        await route_check.compare_if_due_async(connection)
        return Replacement(event_id, Cancellation(previous))
