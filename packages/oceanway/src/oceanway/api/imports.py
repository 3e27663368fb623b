"""Imports: groups of usage records that can be undone together."""

from collections.abc import Iterable
from decimal import Decimal
from typing import Final

from psycopg.types.json import Jsonb

from oceanway.api.store import Session
from oceanway.contracts import money
from oceanway.contracts.errors import NotFound
from oceanway.wire.records import Import, NewImport, RecordResult

UNDO_RECORDS_MAX: Final = 200
"""Per transaction, which keeps the admissions of the records' accounts waiting."""


def begin(session: Session, new: NewImport) -> Import:
    """Create an import, or return the one that has this digest and is not undone."""
    keys = None if new.keys is None else Jsonb(new.keys)
    return _read(session, session.call("import_begin_v2", session.tenant, new.name, new.digest, keys)[0]["value"])


def join(session: Session, import_id: str) -> int:
    """The ordinal of an import that still takes records. An undo waits for the transaction."""
    return session.call("import_join_v1", session.tenant, import_id)[0]["value"]


def count(session: Session, ordinal: int, results: Iterable[RecordResult]) -> None:
    """Add the accepted records to the import's totals."""
    amounts: dict[str, list[Decimal]] = {}
    for one in results:
        if one.status == "accepted" and one.currency is not None and one.amount is not None:
            amounts.setdefault(one.currency, []).append(one.amount)
    if amounts:
        totals = {currency: money.text(money.total(found)) for currency, found in amounts.items()}
        session.call("import_count_v1", ordinal, sum(map(len, amounts.values())), Jsonb(totals))


def list_imports(session: Session, offset: int, limit: int) -> list[Import]:
    """A page of the imports that have billed something, newest first."""
    return [Import(**row) for row in session.call("import_list_v2", session.tenant, None, offset, limit)]


def undo(session: Session, import_id: str) -> Import:
    """Undo the next records of an import."""
    session.call("import_undo_v1", session.tenant, import_id, UNDO_RECORDS_MAX)
    return _read(session, import_id)


def _read(session: Session, import_id: str) -> Import:
    for row in session.call("import_list_v2", session.tenant, import_id, 0, 1):
        return Import(**row)
    raise NotFound(f"import: {import_id} does not exist")
