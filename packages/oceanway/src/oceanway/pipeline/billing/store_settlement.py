"""Thin wrappers of the SQL functions for settlement after finalization. They run in the caller's transaction."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import timedelta
from typing import Any, LiteralString, Protocol

from psycopg import Connection
from psycopg.rows import class_row
from psycopg.types.json import Jsonb

from oceanway.contracts.errors import translating
from seapost.internal import ByteaArray, Int8Array, TextArray

Json = Mapping[str, Any]
"""A JSON document built by a SQL function."""


@dataclass(frozen=True, slots=True)
class LockedDimension:
    """The locked rows that a settlement input event may change.

    Attributes:
        fence: the finalization fence; None while the reservation is not bound.
        watermark: the newest known input with its identity; None before the first one.
        catch_up: the dimension's fence, state revision and started work item; None before the finalization.
    """

    fence: Json | None
    watermark: Json | None
    catch_up: Json | None


@dataclass(frozen=True, slots=True)
class Advance:
    """The changes that a settlement input event writes.

    Attributes:
        input: its payload, by wire name.
        mode: `unbound`, `held`, `finalization` or `catch_up`.
        expected_revision: the revision of the fence that the mode changes; 0 if there is none.
        trigger, work: the new documents, or empty. Only a finalization work item has a trigger.
        superseded: the Finish of the previous work item if that was started, or empty.
    """

    input: Json
    expected_inbox_revision: int
    mode: str
    expected_revision: int = 0
    trigger: bytes = b""
    work: bytes = b""
    superseded: bytes = b""


@dataclass(frozen=True, slots=True)
class ClaimedRow:
    """A leased work item with the stored data that its evaluation needs. Amounts are decimal strings."""

    work: bytes
    fence_revision: int
    attempt_number: int
    fencing_token: int
    dimension: Json
    economic_identity: Json
    unit_price: str | None
    available: str


class Ended(Protocol):
    """A caught-up work item: its Finish, its receipt, and the values that fence the write."""

    @property
    def finish(self) -> bytes:
        """The Finish."""
        ...

    @property
    def receipt(self) -> bytes:
        """Metering's validation receipt for the input."""
        ...

    @property
    def fencing_token(self) -> int:
        """The lease's fencing token."""
        ...

    @property
    def expected_revision(self) -> int:
        """The catch-up fence's revision."""
        ...


@dataclass(frozen=True, slots=True)
class Evaluated:
    """The documents of an evaluated work item.

    Attributes:
        transition, consumption, envelopes: None and empty when there was nothing to change.
        exposure: set if the transition opened, changed or closed one.
        receipt: the transition's validation receipt.
        successor: the work item that verifies the result.
    """

    finish: bytes
    successor: bytes
    receipt: bytes
    fencing_token: int
    expected_revision: int
    expected_state_revision: int
    transition: bytes | None = None
    consumption: bytes | None = None
    exposure: bytes | None = None
    envelopes: tuple[bytes, ...] = ()


@dataclass(frozen=True, slots=True)
class CommandState:
    """The dimension of a late command, and the stored result if its operation was already applied."""

    subject: Json | None
    dimension: Json | None
    economic_identity: Json | None
    applied: bytes | None


@dataclass(frozen=True, slots=True)
class ChainLink:
    """One revision of a dimension.

    Attributes:
        question: the position of its request in the batch, from 1.
        exposure: the exposure after this revision, if the revision affected one.
    """

    question: int
    revision: int
    fact_kind: str
    document: bytes
    exposure: bytes | None


def lock(connection: Connection[Any], keys: Sequence[tuple[str, str]]) -> list[LockedDimension]:
    """Lock and read the rows of (reservation, dimension) pairs, and return them in the same order."""
    with translating(), connection.cursor(row_factory=class_row(LockedDimension)) as cursor:
        query = "select * from billing.settlement_lock_v1(%s::text[], %s::text[])"
        return cursor.execute(query, ([one for one, _ in keys], [one for _, one in keys])).fetchall()


def advance(connection: Connection[Any], changes: Sequence[Advance]) -> None:
    """Write the changes of several events (TX-28)."""
    query = "select billing.settlement_advance_v1(%s, %s, %s, %s, %s, %s, %s)"
    columns = (
        Jsonb([dict(one.input) for one in changes]),
        Int8Array(one.expected_inbox_revision for one in changes),
        TextArray(one.mode for one in changes),
        Int8Array(one.expected_revision for one in changes),
        ByteaArray(one.trigger for one in changes),
        ByteaArray(one.work for one in changes),
        ByteaArray(one.superseded for one in changes),
    )
    _value(connection, query, columns)


def claim_works(connection: Connection[Any], owner: str, limit: int, lease: timedelta) -> list[ClaimedRow]:
    """Lease due work items."""
    with translating(), connection.cursor(row_factory=class_row(ClaimedRow)) as cursor:
        query = "select * from billing.catch_up_claim_v1(%s, %s, %s)"
        return cursor.execute(query, (owner, limit, lease)).fetchall()


def finish_works(connection: Connection[Any], ended: Sequence[Ended]) -> list[str]:
    """Mark work items as caught up (TX-31), and return their references. Those with a lost lease are skipped."""
    query = "select billing.catch_up_finish_v1(%s::bytea[], %s::bytea[], %s::bigint[], %s::bigint[])"
    columns = (
        [one.finish for one in ended],
        [one.receipt for one in ended],
        [one.fencing_token for one in ended],
        [one.expected_revision for one in ended],
    )
    return list(_value(connection, query, columns))


def block_work(
    connection: Connection[Any],
    *,
    conflict: bytes,
    blocked: bytes,
    fencing_token: int,
    expected_revision: int,
    base: timedelta,
    longest: timedelta,
) -> bytes:
    """Block a work item on an owner's conflict (TX-29), and return the stored Blocked record."""
    query = "select billing.catch_up_block_v1(%s, %s, %s, %s, %s, %s)"
    arguments = (conflict, blocked, fencing_token, expected_revision, base, longest)
    return bytes(_value(connection, query, arguments))


def retry_works(
    connection: Connection[Any],
    works: Iterable[tuple[str, int]],
    *,
    base: timedelta,
    longest: timedelta,
    reasons: Sequence[str] = (),
) -> int:
    """Release leases, given as (reference, fencing token), with a backoff. Return how many were still held."""
    items = list(works)
    query = "select billing.catch_up_retry_v2(%s::text[], %s::bigint[], %s, %s, %s::text[])"
    return int(
        _value(connection, query, ([one[0] for one in items], [one[1] for one in items], base, longest, list(reasons)))
    )


def commit_evaluation(connection: Connection[Any], evaluated: Evaluated) -> bytes:
    """Write an evaluation and its successor work item (TX-11, TX-30), and return the stored Finish."""
    query = "select billing.transition_commit_v1(%s, %s, %s, %s, %s, %s, %s::bytea[], %s, %s, %s)"
    arguments = (
        evaluated.finish,
        evaluated.successor,
        evaluated.receipt,
        evaluated.transition,
        evaluated.consumption,
        evaluated.exposure,
        list(evaluated.envelopes),
        evaluated.fencing_token,
        evaluated.expected_revision,
        evaluated.expected_state_revision,
    )
    return bytes(_value(connection, query, arguments))


def read_command_state(connection: Connection[Any], case_ref: str, operation_id: str) -> CommandState:
    """Read the state that a late command needs."""
    with translating(), connection.cursor(row_factory=class_row(CommandState)) as cursor:
        query = "select * from billing.late_command_read_v1(%s, %s)"
        row = cursor.execute(query, (case_ref, operation_id)).fetchone()
    assert row is not None  # noqa: S101 - the function returns exactly one row
    return row


def commit_late_command(
    connection: Connection[Any], *, result: bytes, exposure: bytes, envelopes: Sequence[bytes]
) -> bytes:
    """Close an exposure by command (TX-12), and return the stored result."""
    query = "select billing.late_command_commit_v1(%s, %s, %s::bytea[])"
    return bytes(_value(connection, query, (result, exposure, list(envelopes))))


def covered_cases(connection: Connection[Any], limit: int) -> list[tuple[str, str, int]]:
    """List the open exposures that the balances cover, oldest first, as (case, account, revision)."""
    with translating():
        return connection.execute("select * from billing.exposure_covered_v1(%s)", (limit,)).fetchall()


def collect_debt(connection: Connection[Any], *, result: bytes, exposure: bytes, envelopes: Sequence[bytes]) -> None:
    """Charge an exposure by command. Raises `NotCovered` unless the balance covers it."""
    query = "select billing.late_command_collect_v1(%s, %s, %s::bytea[])"
    _value(connection, query, (result, exposure, list(envelopes)))


def read_chains(connection: Connection[Any], questions: Sequence[tuple[str, int, int]]) -> list[ChainLink]:
    """For each (dimension, from, to), read the revisions after `from` up to `to`, in order."""
    with translating(), connection.cursor(row_factory=class_row(ChainLink)) as cursor:
        query = "select * from billing.exposure_chain_read_v1(%s::text[], %s::bigint[], %s::bigint[])"
        columns = ([one[0] for one in questions], [one[1] for one in questions], [one[2] for one in questions])
        return cursor.execute(query, columns).fetchall()


def _value(connection: Connection[Any], query: LiteralString, arguments: Sequence[object]) -> Any:  # noqa: ANN401 - any SQL type
    with translating():
        row = connection.execute(query, arguments).fetchone()
    assert row is not None  # noqa: S101 - a function returns exactly one row
    return row[0]
