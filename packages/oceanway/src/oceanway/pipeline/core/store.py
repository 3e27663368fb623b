"""Calls core's SQL functions, with one round trip each."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING, Any, Final
from uuid import UUID

from oceanway.contracts.errors import translating
from seapost.internal import ByteaArray, call

if TYPE_CHECKING:
    from psycopg import Connection

    Admission = tuple[bytes, UUID, UUID, bool]

_ADMIT: Final = "select * from core.run_admit_v1(%b, %b, %b)"


def admit(
    connection: Connection[Any],
    *,
    manifests: Iterable[bytes],
    run_events: Iterable[bytes],
    wallet_events: Iterable[bytes],
) -> list[Admission]:
    """Admit runs atomically. For each, return the stored manifest, both event IDs and whether it is new (TX-09)."""
    arguments = (ByteaArray(manifests), ByteaArray(run_events), ByteaArray(wallet_events))
    with translating():
        return [(document, run, wallet, new) for document, run, wallet, new in call(connection, _ADMIT, arguments)]
