"""Calls the SQL functions of approval chains (`functions/decision/`)."""

from __future__ import annotations

from datetime import datetime
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from oceanway.contracts.errors import translating
from seapost.internal import call

if TYPE_CHECKING:
    from psycopg import Connection

_RECORD: Final = "select operations.decision_record_v1(%t, %s::smallint, %t, %t, %t, %t, %t, %b)"
_READ: Final = "select * from operations.decision_read_v1(%t)"
_ISSUE: Final = "select operations.decision_issue_grant_v1(%t, %t, %t, %s)"


class Step(NamedTuple):
    """One step of a chain; `document` is the canonical text of its object."""

    number: int
    name: str
    document: bytes


def record(
    connection: Connection[Any],
    *,
    chain_id: str,
    step: Step,
    object_ref: str,
    object_digest: str,
    predecessor_digest: str | None,
    actor: str,
) -> bytes:
    """Store a step, or return the existing one.

    Raises:
        OwnerConflict: the step exists with different content.
        Stale: the previous step is missing or differs.
    """
    arguments = (chain_id, step.number, step.name, object_ref, object_digest, predecessor_digest, actor, step.document)
    with translating():
        [(stored,)] = call(connection, _RECORD, arguments)
    return stored


def read(connection: Connection[Any], *, chain_id: str) -> dict[str, bytes]:
    """The documents of a chain, by step name."""
    with translating():
        return {name: document for _, name, document in call(connection, _READ, (chain_id,))}


def issue_grant(
    connection: Connection[Any], *, chain_id: str, grant_jti: str, grant_digest: str, expires_at: datetime
) -> None:
    """Register the grant of a chain.

    Raises:
        OwnerConflict: the chain has a different grant.
    """
    with translating():
        call(connection, _ISSUE, (chain_id, grant_jti, grant_digest, expires_at))
