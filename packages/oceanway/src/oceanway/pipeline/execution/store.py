"""Calls execution's SQL functions, with one round trip each."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING, Any, Final
from uuid import UUID

from oceanway.contracts.errors import translating
from seapost.internal import ByteaArray, TextArray, call

if TYPE_CHECKING:
    from psycopg import Connection

    Finalized = tuple[bytes, UUID, bool]
    Closing = tuple[bytes | None, list[dict[str, str]], bytes | None, UUID | None]
    EligibilityRow = tuple[bytes | None, bytes | None, UUID | None, str | None, bytes | None]
    FinalizationRow = tuple[bytes | None, bytes | None, bytes | None]

_OPEN: Final = "select execution.run_open_v2(%b, %b)"
_REGISTER: Final = "select execution.attempt_register_v1(%b)"
_START: Final = "select execution.attempt_start_v1(%b)"
_FINALIZE: Final = "select * from execution.eligibility_finalize_v1(%b, %b)"
_CLOSING: Final = "select * from execution.run_closing_v1(%b)"
_CLOSE: Final = "select execution.run_close_v1(%b, %b, %b)"
_DECLARE_ELIGIBILITY: Final = "select execution.eligibility_declare_conflict_v1(%b)"
_REPAIR_ELIGIBILITY: Final = "select execution.eligibility_repair_v1(%b)"
_DECLARE_CLOSURE: Final = "select execution.closure_declare_conflict_v1(%b)"
_REPAIR_CLOSURE: Final = "select execution.closure_repair_v1(%b)"
_MANIFESTS: Final = "select * from execution.attempt_read_v1(%b)"
_ELIGIBILITY: Final = "select * from execution.eligibility_read_v1(%b)"
_FINALIZATION: Final = "select * from execution.run_finalization_v1(%b)"


def open_runs(connection: Connection[Any], *, manifests: Iterable[bytes], currencies: Iterable[str]) -> int:
    """Open admitted runs, and return the number of new ones. An unknown currency is empty."""
    with translating():
        [(new,)] = call(connection, _OPEN, (ByteaArray(manifests), TextArray(currencies)))
    return int(new)


def register_attempts(connection: Connection[Any], *, manifests: Iterable[bytes]) -> int:
    """Register attempts of open runs, and return the number of new ones."""
    with translating():
        [(new,)] = call(connection, _REGISTER, (ByteaArray(manifests),))
    return int(new)


def start_attempts(connection: Connection[Any], *, attempts: Iterable[str]) -> int:
    """Record that attempts were sent to their gateways, and return the number of new ones."""
    with translating():
        [(new,)] = call(connection, _START, (TextArray(attempts),))
    return int(new)


def finalize_eligibility(
    connection: Connection[Any], *, facts: Iterable[bytes], events: Iterable[bytes]
) -> list[Finalized]:
    """Record the outcomes of attempts. For each, return the stored fact, its event and whether it is new (TX-13)."""
    with translating():
        rows = call(connection, _FINALIZE, (ByteaArray(facts), ByteaArray(events)))
    return [(document, event_id, is_new) for document, event_id, is_new in rows]


def closing(connection: Connection[Any], *, runs: Iterable[str]) -> list[Closing]:
    """For each run: its admission, its current attempts, and its closure and closure event if it has them."""
    with translating():
        rows = call(connection, _CLOSING, (TextArray(runs),))
    return [(admission, attempts, fact, event_id) for admission, attempts, fact, event_id in rows]


def close_runs(
    connection: Connection[Any], *, sets: Iterable[bytes], facts: Iterable[bytes], events: Iterable[bytes]
) -> None:
    """Close runs atomically (TX-14)."""
    with translating():
        call(connection, _CLOSE, (ByteaArray(sets), ByteaArray(facts), ByteaArray(events)))


def declare_eligibility_conflict(connection: Connection[Any], *, document: bytes) -> None:
    """Record a conflict about an attempt's outcome."""
    with translating():
        call(connection, _DECLARE_ELIGIBILITY, (document,))


def repair_eligibility(connection: Connection[Any], *, attempt: str) -> bool:
    """Close an attempt's open conflict; return whether there was one."""
    with translating():
        [(repaired,)] = call(connection, _REPAIR_ELIGIBILITY, (attempt,))
    return bool(repaired)


def declare_closure_conflict(connection: Connection[Any], *, document: bytes) -> None:
    """Record a conflict about a run's closure."""
    with translating():
        call(connection, _DECLARE_CLOSURE, (document,))


def repair_closure(connection: Connection[Any], *, run: str) -> bool:
    """Close a run's open conflict; return whether there was one."""
    with translating():
        [(repaired,)] = call(connection, _REPAIR_CLOSURE, (run,))
    return bool(repaired)


def manifests(connection: Connection[Any], *, attempts: Iterable[str]) -> list[bytes | None]:
    """Manifests of attempts, in order."""
    with translating():
        return [manifest for (manifest,) in call(connection, _MANIFESTS, (TextArray(attempts),))]


def eligibility(connection: Connection[Any], *, attempts: Iterable[str]) -> list[EligibilityRow]:
    """For each attempt: its manifest, fact, event, envelope digest and open conflict."""
    with translating():
        rows = call(connection, _ELIGIBILITY, (TextArray(attempts),))
    return [(manifest, fact, event_id, sha256, conflict) for manifest, fact, event_id, sha256, conflict in rows]


def finalizations(connection: Connection[Any], *, runs: Iterable[str]) -> list[FinalizationRow]:
    """For each run: its closure fact, attempt set and open conflict."""
    with translating():
        rows = call(connection, _FINALIZATION, (TextArray(runs),))
    return [(fact, attempts, conflict) for fact, attempts, conflict in rows]
