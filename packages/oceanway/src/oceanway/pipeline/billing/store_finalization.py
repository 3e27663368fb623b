"""Thin wrappers of the SQL functions for accounts and finalization. They run in the caller's transaction."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import timedelta
from decimal import Decimal
from typing import TYPE_CHECKING, Any, LiteralString
from uuid import UUID

from psycopg import Connection
from psycopg.rows import class_row
from psycopg.types.json import Jsonb

from oceanway.contracts.errors import translating
from seapost.internal import ByteaArray, Int8Array

if TYPE_CHECKING:
    from seapost.contracts import JSONValue

Json = Mapping[str, Any]
"""A JSON document built by a SQL function."""


@dataclass(frozen=True, slots=True)
class PriceKey:
    """The key of a unit price."""

    price_book_ref: str
    price_book_version: str
    quantity_unit: str
    currency: str


@dataclass(frozen=True, slots=True)
class Account:
    """An account's funds, as decimal strings."""

    currency: str
    deposited: str
    available: str


@dataclass(frozen=True, slots=True)
class Admission:
    """A reservation with the documents of its first work item.

    Attributes:
        manifest: RunAdmissionManifest@1.
        trigger: the trigger of generation 1, without watermarks.
    """

    manifest: bytes
    amount: Decimal
    currency: str
    trigger: bytes
    work: bytes


@dataclass(frozen=True, slots=True)
class ClaimedRow:
    """A leased work item with the stored data that its evaluation needs."""

    work: bytes
    trigger: bytes
    subject: Json
    run_admission_manifest: bytes
    currency: str
    fence_revision: int
    attempt_number: int
    fencing_token: int
    reconciliation_generation: int
    previous_identity: bytes | None


@dataclass(frozen=True, slots=True)
class Closure:
    """The changes that a run's closure event writes.

    Attributes:
        superseded: the Finish of the previous work item; empty if that was not started.
        receipt: the quad of the coordinator's receipt, by wire names.
    """

    expected_revision: int
    trigger: bytes
    work: bytes
    superseded: bytes
    receipt: Mapping[str, JSONValue]


@dataclass(frozen=True, slots=True)
class Finished:
    """The Finish and lease of a work item whose fence must wait for another event."""

    finish: bytes
    fencing_token: int
    expected_revision: int


@dataclass(frozen=True, slots=True)
class Finalization:
    """The documents and lease that finalize one reservation.

    Attributes:
        catch_up_works, dimension_states: one for each dimension.
    """

    decision: bytes
    fact: bytes
    finish: bytes
    envelope: bytes
    fencing_token: int
    catch_up_works: Sequence[bytes]
    dimension_states: Sequence[Mapping[str, JSONValue]]


@dataclass(frozen=True, slots=True)
class Locked:
    """A locked fence, with the resolution that the event names."""

    state: Json
    resolution: bytes | None
    resolution_event_id: UUID | None


@dataclass(frozen=True, slots=True)
class Gate:
    """Whether cases may be opened, and the parts of the command chain that were recorded with the gate."""

    enabled: bool
    command_chain: list[str]


@dataclass(frozen=True, slots=True)
class StoredDecision:
    """A decision and the identity of the case that it requested; each is None if absent."""

    document: bytes | None
    case_identity: bytes | None


def open_account(connection: Connection[Any], account: str, currency: str) -> bool:
    """Open an account, and return whether it is new."""
    return bool(_value(connection, "select billing.account_open_v1(%s, %s)", (account, currency)))


def deposit(connection: Connection[Any], reference: str, account: str, amount: Decimal) -> bool:
    """Post a deposit once per reference, and return whether this call posted it."""
    return bool(_value(connection, "select billing.account_deposit_v1(%s, %s, %s)", (reference, account, amount)))


def read_account(connection: Connection[Any], account: str) -> Account | None:
    """Return an account's funds, or None if it does not exist."""
    with translating(), connection.cursor(row_factory=class_row(Account)) as cursor:
        return cursor.execute("select * from billing.account_read_v1(%s)", (account,)).fetchone()


def enter_price(connection: Connection[Any], key: PriceKey, unit_price: Decimal) -> bool:
    """Store one unit price of a price book version, and return whether it is new."""
    arguments = (key.price_book_ref, key.price_book_version, key.quantity_unit, key.currency, unit_price)
    return bool(_value(connection, "select billing.account_price_v1(%s, %s, %s, %s, %s)", arguments))


def read_prices(connection: Connection[Any], keys: Sequence[PriceKey]) -> list[str | None]:
    """Return unit prices as decimal strings, in order."""
    query = "select unit_price from billing.account_price_read_v1(%s::text[], %s::text[], %s::text[], %s::text[])"
    columns = (
        [key.price_book_ref for key in keys],
        [key.price_book_version for key in keys],
        [key.quantity_unit for key in keys],
        [key.currency for key in keys],
    )
    with translating():
        return [row[0] for row in connection.execute(query, columns)]


def admit(connection: Connection[Any], admissions: Sequence[Admission]) -> int:
    """Admit reservations atomically, and return how many are new."""
    query = "select billing.admission_admit_v1(%s::bytea[], %s::numeric[], %s::text[], %s::bytea[], %s::bytea[])"
    columns = (
        [one.manifest for one in admissions],
        [one.amount for one in admissions],
        [one.currency for one in admissions],
        [one.trigger for one in admissions],
        [one.work for one in admissions],
    )
    return int(_value(connection, query, columns))


def lock_in_order(connection: Connection[Any], reservations: Sequence[str]) -> None:
    """Lock the fences and settlement watermarks of several reservations in a fixed order."""
    _value(connection, "select billing.finalization_fence_hold_v1(%s::text[])", (list(reservations),))


def lock_fences(connection: Connection[Any], reservations: Sequence[str]) -> dict[str, Json]:
    """Lock fences and their settlement watermarks, and return the states by reservation. Unbound ones are omitted."""
    query = "select * from billing.finalization_fence_lock_v1(%s::text[])"
    with translating():
        return {row[0]: row[1] for row in connection.execute(query, (list(reservations),))}


def lock_for_event(connection: Connection[Any], reservation: str, resolution_operation_id: str) -> Locked | None:
    """Lock and return the fence of a coordinator event, or None if the reservation is not bound yet."""
    with translating(), connection.cursor(row_factory=class_row(Locked)) as cursor:
        query = "select * from billing.coordinator_lock_v1(%s, %s)"
        return cursor.execute(query, (reservation, resolution_operation_id)).fetchone()


def apply_closures(connection: Connection[Any], closures: Sequence[Closure]) -> None:
    """Apply the closure events of runs (TX-22)."""
    query = "select billing.coordinator_closure_v1(%s, %s, %s, %s, %s)"
    columns = (
        Int8Array(one.expected_revision for one in closures),
        ByteaArray(one.trigger for one in closures),
        ByteaArray(one.work for one in closures),
        ByteaArray(one.superseded for one in closures),
        Jsonb([dict(one.receipt) for one in closures]),
    )
    _value(connection, query, columns)


def apply_resolution_watermark(
    connection: Connection[Any], *, expected_revision: int, trigger: bytes, work: bytes
) -> None:
    """Apply the resolution of the current case (TX-23)."""
    _value(connection, "select billing.coordinator_resolution_v1(%s, %s, %s)", (expected_revision, trigger, work))


def claim_works(connection: Connection[Any], owner: str, limit: int, lease: timedelta) -> list[ClaimedRow]:
    """Lease due work items."""
    with translating(), connection.cursor(row_factory=class_row(ClaimedRow)) as cursor:
        query = "select * from billing.finalization_work_claim_v1(%s, %s, %s)"
        return cursor.execute(query, (owner, limit, lease)).fetchall()


def finish_works(connection: Connection[Any], works: Sequence[Finished]) -> list[bytes]:
    """Atomically finish work items whose fences must wait for another event (TX-24); return the stored Finishes."""
    query = "select billing.finalization_work_finish_v1(%s, %s, %s)"
    columns = (
        ByteaArray(one.finish for one in works),
        Int8Array(one.fencing_token for one in works),
        Int8Array(one.expected_revision for one in works),
    )
    return [bytes(one) for one in _value(connection, query, columns)]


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
    query = "select billing.finalization_work_retry_v2(%s::text[], %s::bigint[], %s, %s, %s::text[])"
    return int(
        _value(connection, query, ([one[0] for one in items], [one[1] for one in items], base, longest, list(reasons)))
    )


def commit_finalizations(connection: Connection[Any], finalizations: Sequence[Finalization]) -> list[bytes]:
    """Finalize reservations atomically (TX-10), and return the stored facts."""
    query = "select billing.finalization_commit_v1(%s, %s, %s, %s, %s, %s, %s, %s)"
    columns = (
        ByteaArray(one.decision for one in finalizations),
        ByteaArray(one.fact for one in finalizations),
        ByteaArray(one.finish for one in finalizations),
        ByteaArray(one.envelope for one in finalizations),
        Int8Array(one.fencing_token for one in finalizations),
        ByteaArray(work for one in finalizations for work in one.catch_up_works),
        Int8Array(len(one.catch_up_works) for one in finalizations),
        Jsonb([[dict(state) for state in one.dimension_states] for one in finalizations]),
    )
    return [bytes(one) for one in _value(connection, query, columns)]


def require_reconciliation(
    connection: Connection[Any],
    *,
    decision: bytes,
    identity: bytes,
    finish: bytes,
    envelope: bytes,
    fencing_token: int,
    expected_revision: int,
) -> bytes:
    """Open a reconciliation case (TX-26), and return the stored decision."""
    query = "select billing.reconciliation_require_v1(%s, %s, %s, %s, %s, %s)"
    arguments = (decision, identity, finish, envelope, fencing_token, expected_revision)
    return bytes(_value(connection, query, arguments))


def read_gate(connection: Connection[Any]) -> Gate:
    """Read the feature gate (REF-43)."""
    with translating(), connection.cursor(row_factory=class_row(Gate)) as cursor:
        found = cursor.execute("select * from billing.reconciliation_gate_v1()").fetchone()
    return found or Gate(enabled=False, command_chain=[])


def set_gate(connection: Connection[Any], *, enabled: bool, command_chain: Iterable[str], actor: str) -> None:
    """Open or close the gate."""
    query = "select billing.reconciliation_gate_set_v1(%s, %s::text[], %s)"
    _value(connection, query, (enabled, sorted(command_chain), actor))


def apply_resolution(connection: Connection[Any], *, fact: bytes, envelope: bytes) -> bytes:
    """Apply the resolution of a case (TX-27), and return the stored fact."""
    return bytes(_value(connection, "select billing.resolution_apply_v1(%s, %s)", (fact, envelope)))


def read_resolutions(connection: Connection[Any], operation_ids: Sequence[str]) -> list[bytes | None]:
    """The stored resolution facts of operations, in order."""
    query = "select document from billing.resolution_read_v1(%s::text[])"
    with translating():
        return [row[0] for row in connection.execute(query, (list(operation_ids),))]


def read_case_request(connection: Connection[Any], case_ref: str) -> str | None:
    """Return the ID of the event that requested a case, or None if the case is unknown."""
    found = _value(connection, "select billing.resolution_case_v1(%s)", (case_ref,))
    return None if found is None else str(found)


def read_decisions(connection: Connection[Any], refs: Sequence[str]) -> list[StoredDecision]:
    """The stored decisions, in order."""
    with translating(), connection.cursor(row_factory=class_row(StoredDecision)) as cursor:
        query = "select * from billing.finalization_decision_read_v1(%s::text[])"
        return cursor.execute(query, (list(refs),)).fetchall()


def _value(connection: Connection[Any], query: LiteralString, arguments: Sequence[object]) -> Any:  # noqa: ANN401 - one value of a known function
    with translating():
        row = connection.execute(query, arguments).fetchone()
    return None if row is None else row[0]
