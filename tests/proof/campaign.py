"""Plants one fault after the other, asks for the proof each time, and takes the fault back.

Everything happens in one transaction whose triggers sleep, each fault behind a savepoint. What the server itself
refuses, by a constraint, is no fault that a row can have; another one is planted instead.
"""

import random
from collections import Counter
from dataclasses import dataclass, field
from typing import Any, Final

import psycopg
from psycopg.types.json import Jsonb

from tests.kit import accounts as kit
from tests.proof.faults import Fault, Planter

COMPLETE: Final = "complete_for_supported_scope"
CURRENT: Final = "verified_current"
CONTROL_EVERY: Final = 50
NOT_REGISTERED: Final = "SP013"
FOUND_NOTHING: Final = {
    "id": "none",
    "version": "1",
    "digest": "0" * 64,
    "state": "passed",
    "resultDigest": "0" * 64,
}
"""What a semantic check says that found nothing."""

_PROVE: Final = "select convert_from(seapost.completeness_prove_v2(%s, '2', %s, %s, '[]'), 'UTF8')::jsonb ->> 'result'"
_STATUS: Final = "select seapost.completeness_query_v1(%s, '2', %s) ->> 'snapshotCurrency'"
REFUSED: Final = (psycopg.errors.IntegrityError, psycopg.errors.DataError)


@dataclass
class Tally:
    """What was planted, and what noticed it.

    Attributes:
        planted: by table and kind.
        missed: the same, of those after which a proof with `--rehash` still says complete, or ends in an error.
        missed_plainly: of those that a proof without `--rehash` misses.
        missed_by_status: of those after which the last proof still counts as current.
        controls: proofs without a fault; all must say complete.
    """

    planted: Counter[str] = field(default_factory=Counter[str])
    missed: Counter[str] = field(default_factory=Counter[str])
    missed_plainly: Counter[str] = field(default_factory=Counter[str])
    missed_by_status: Counter[str] = field(default_factory=Counter[str])
    controls: int = 0


class _Undo(Exception):
    """Signal: the fault was judged; take it back."""


def campaign(connection: psycopg.Connection[Any], choice: random.Random, faults: int, *, narrow: bool = False) -> Tally:
    """Plant that many faults under version 2 of the accounts, which must be complete.

    Args:
        connection: a superuser's, in autocommit mode.
        narrow: also ask the two narrower ways, for the page that says what each of them misses.
    """
    tally = Tally()
    connection.isolation_level = psycopg.IsolationLevel.REPEATABLE_READ
    try:
        with connection.transaction(force_rollback=True):
            connection.execute("set local session_replication_role = replica")
            assert _prove(connection, rehash=False) == COMPLETE
            planter = Planter(connection, choice)
            while tally.planted.total() < faults:
                if tally.planted.total() // CONTROL_EVERY >= tally.controls:
                    _control(connection, tally)
                _plant(connection, planter.fault(), tally, narrow=narrow)
            _control(connection, tally)
    finally:
        connection.isolation_level = None
    return tally


def _plant(connection: psycopg.Connection[Any], fault: Fault, tally: Tally, *, narrow: bool) -> None:
    try:
        with connection.transaction():
            changed = connection.execute(fault.statement).rowcount
            assert changed == 1, f"{fault} met {changed} rows"
            tally.planted[str(fault)] += 1
            if narrow:  # before any new proof, which status would be compared with
                tally.missed_by_status[str(fault)] += _status(connection) == CURRENT
                tally.missed_plainly[str(fault)] += _prove(connection, rehash=False) == COMPLETE
            if _prove(connection, rehash=True) in {COMPLETE, None}:
                tally.missed[str(fault)] += 1
            raise _Undo
    except (_Undo, *REFUSED):
        return


def _control(connection: psycopg.Connection[Any], tally: Tally) -> None:
    """Without a fault every way to ask says complete."""
    with connection.transaction(force_rollback=True):
        assert _status(connection) == CURRENT
        assert _prove(connection, rehash=True) == COMPLETE
    tally.controls += 1


def _prove(connection: psycopg.Connection[Any], *, rehash: bool) -> str | None:
    """What a proof says; None when it ends in an error, but for a version that is not registered any more."""
    return _ask(connection, _PROVE, (kit.NAME, Jsonb(FOUND_NOTHING), rehash))


def _status(connection: psycopg.Connection[Any]) -> str | None:
    return _ask(connection, _STATUS, (kit.NAME, Jsonb(FOUND_NOTHING)))


def _ask(connection: psycopg.Connection[Any], query: str, arguments: tuple[object, ...]) -> str | None:
    try:
        with connection.transaction():
            [(answer,)] = connection.execute(query, arguments).fetchall()  # pyright: ignore[reportArgumentType, reportCallIssue]
    except psycopg.Error as error:
        return "not registered" if error.sqlstate == NOT_REGISTERED else None
    return answer
