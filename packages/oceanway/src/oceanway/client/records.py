"""The clients' methods for past usage and imports."""

import time
from collections.abc import Sequence
from typing import Final

from pydantic import TypeAdapter

from oceanway.client.base import AsyncClientBase, ClientBase, async_operation, operation, pages
from oceanway.client.errors import Conflict, Unavailable
from oceanway.client.operations import Operation, Steps, json_body, path_segment
from oceanway.wire import RecordResult, UsageRecord
from oceanway.wire.records import Import, SimilarRecords

_RESULTS: Final = TypeAdapter(list[RecordResult])
_SIMILAR: Final = TypeAdapter(list[SimilarRecords])
_IDS: Final = TypeAdapter(list[str])
_IMPORTS: Final = TypeAdapter(list[Import])
_UNDO_POLL_SECONDS: Final = 0.25


def record(
    records: Sequence[UsageRecord],
    *,
    combine: bool = False,
    own_run: bool = False,
    import_id: str | None = None,
    dry_run: bool = False,
    bill_expired: bool = False,
) -> Operation[list[RecordResult]]:
    """Bill up to 1,000 records of past usage, and return their results in order.

    Args:
        import_id: from `begin_import`.
        dry_run: return the results, but change nothing.
        bill_expired: bill a record that has the ID of an expired call, at that call's time and prices.
    """
    options = {"own_run": own_run, "import_id": import_id, "dry_run": dry_run, "bill_expired": bill_expired}
    return Operation("usage", _RESULTS.validate_json, json_body(records=list(records), combine=combine, **options))


def similar_records(records: Sequence[UsageRecord]) -> Operation[list[SimilarRecords]]:
    """For each of up to 1,000 unbilled records, find imported ones with the same account and quantities."""
    return Operation("usage/similar", _SIMILAR.validate_json, json_body(records=list(records)))


def taken_ids(ids: Sequence[str]) -> Operation[list[str]]:
    """Of up to 1,000 IDs, find those that a usage record or run has."""
    return Operation("usage/taken", _IDS.validate_json, json_body(ids=list(ids)))


def begin_import(name: str, *, digest: str) -> Operation[Import]:
    """Begin an import, or resume the one whose content has this digest."""
    return Operation("imports", Import.model_validate_json, json_body(name=name, digest=digest))


def imports() -> Steps[list[Import]]:
    """List the imports that have billed something, newest first."""
    return pages("imports", _IMPORTS)


def undo_import(import_id: str, *, wait_seconds: float = 120.0) -> Steps[Import]:
    """Return the money that an import has billed, and free its IDs. Repeating it resumes it.

    Args:
        wait_seconds: how long to wait for the ledger afterwards. With 0, the state can be `refunding`.

    Raises:
        Conflict: some records are purged and stay billed. The others are undone.
        Unavailable: the ledger did not return the money in time.
    """
    undo = Operation(f"imports/{path_segment(import_id)}/undo", Import.model_validate_json, "{}")
    deadline: float | None = None
    while True:
        found: Import = yield undo
        if found.state == "undoing":
            continue
        if found.state != "refunding" or not wait_seconds:
            break
        deadline = deadline or time.monotonic() + wait_seconds
        if time.monotonic() >= deadline:
            raise Unavailable(f"import: the ledger has yet to return the money of {found.id}; repeat the undo to wait")
        yield _UNDO_POLL_SECONDS
    if found.refusal is not None:
        kept = f"{found.records - found.undone} of {found.records} records"
        reason = found.refusal or "their IDs have expired"
        raise Conflict(f"import: {kept} cannot be undone and stay billed ({reason})", status=409)
    return found


class RecordMethods(ClientBase):
    """The methods of `Client` for past usage."""

    record = operation(record)
    similar_records = operation(similar_records)
    taken_ids = operation(taken_ids)
    begin_import = operation(begin_import)
    imports = operation(imports)
    undo_import = operation(undo_import)


class AsyncRecordMethods(AsyncClientBase):
    """The methods of `AsyncClient` for past usage."""

    record = async_operation(record)
    similar_records = async_operation(similar_records)
    taken_ids = async_operation(taken_ids)
    begin_import = async_operation(begin_import)
    imports = async_operation(imports)
    undo_import = async_operation(undo_import)
