"""The clients' methods for past usage and imports."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Sequence
from typing import Final

from pydantic import TypeAdapter

from oceanway.client.base import AsyncClientBase, ClientBase
from oceanway.client.errors import Conflict, Unavailable
from oceanway.client.models import PAGE_MAX, RecordResult, UsageRecord
from oceanway.client.models.records import Import, SimilarRecords
from oceanway.client.operations import Operation, json_body, path_segment

_RESULTS: Final = TypeAdapter(list[RecordResult])
_SIMILAR: Final = TypeAdapter(list[SimilarRecords])
_IDS: Final = TypeAdapter(list[str])
_IMPORTS: Final = TypeAdapter(list[Import])


def _record(records: Sequence[UsageRecord], *, combine: bool, **options: object) -> Operation[list[RecordResult]]:
    """POST /usage."""
    return Operation("usage", _RESULTS.validate_json, json_body(records=list(records), combine=combine, **options))


def _similar(records: Sequence[UsageRecord]) -> Operation[list[SimilarRecords]]:
    """POST /usage/similar."""
    return Operation("usage/similar", _SIMILAR.validate_json, json_body(records=list(records)))


def _taken(ids: Sequence[str]) -> Operation[list[str]]:
    """POST /usage/taken."""
    return Operation("usage/taken", _IDS.validate_json, json_body(ids=list(ids)))


def _begin(name: str, digest: str) -> Operation[Import]:
    """POST /imports."""
    return Operation("imports", Import.model_validate_json, json_body(name=name, digest=digest))


def _imports(offset: int) -> Operation[list[Import]]:
    """GET /imports, one page."""
    return Operation("imports", _IMPORTS.validate_json, query={"offset": offset, "limit": PAGE_MAX})


class _Undo:
    """POST /imports/{import}/undo, and when to repeat it."""

    def __init__(self, import_id: str, wait_seconds: float) -> None:
        self.operation = Operation(f"imports/{path_segment(import_id)}/undo", Import.model_validate_json, "{}")
        self._wait_seconds = wait_seconds
        self._deadline: float | None = None

    def delay(self, found: Import) -> float | None:
        """Seconds until the next request, or None if this response is the result."""
        if found.state == "undoing":
            return 0
        if found.state == "refunding" and self._wait_seconds:
            self._deadline = self._deadline or time.monotonic() + self._wait_seconds
            if time.monotonic() < self._deadline:
                return 0.25
            raise Unavailable(f"import: the ledger has yet to return the money of {found.id}; repeat the undo to wait")
        if found.refusal is not None:
            kept = f"{found.records - found.undone} of {found.records} records"
            reason = found.refusal or "their IDs have expired"
            raise Conflict(f"import: {kept} cannot be undone and stay billed ({reason})", status=409)
        return None


class RecordMethods(ClientBase):
    """The methods of `Client` for past usage."""

    def record(
        self,
        records: Sequence[UsageRecord],
        *,
        combine: bool = False,
        own_run: bool = False,
        import_id: str | None = None,
        dry_run: bool = False,
        bill_expired: bool = False,
    ) -> list[RecordResult]:
        """Bill up to 1,000 records of past usage, and return their results in order.

        Args:
            import_id: from `begin_import`.
            dry_run: return the results, but change nothing.
            bill_expired: bill a record that has the ID of an expired call, at that call's time and prices.
        """
        options = {"own_run": own_run, "import_id": import_id, "dry_run": dry_run, "bill_expired": bill_expired}
        return self._api.send(_record(records, combine=combine, **options))

    def similar_records(self, records: Sequence[UsageRecord]) -> list[SimilarRecords]:
        """For each of up to 1,000 unbilled records, find imported ones with the same account and quantities."""
        return self._api.send(_similar(records))

    def taken_ids(self, ids: Sequence[str]) -> list[str]:
        """Of up to 1,000 IDs, find those that a usage record or run has."""
        return self._api.send(_taken(ids))

    def begin_import(self, name: str, *, digest: str) -> Import:
        """Begin an import, or resume the one whose content has this digest."""
        return self._api.send(_begin(name, digest))

    def imports(self) -> list[Import]:
        """List the imports that have billed something, newest first."""
        return self._pages(_imports)

    def undo_import(self, import_id: str, *, wait_seconds: float = 120.0) -> Import:
        """Return the money that an import has billed, and free its IDs. Repeating it resumes it.

        Args:
            wait_seconds: how long to wait for the ledger afterwards. With 0, the state can be `refunding`.

        Raises:
            Conflict: some records are purged and stay billed. The others are undone.
            Unavailable: the ledger did not return the money in time.
        """
        undo = _Undo(import_id, wait_seconds)
        while (delay := undo.delay(found := self._api.send(undo.operation))) is not None:
            time.sleep(delay)
        return found


class AsyncRecordMethods(AsyncClientBase):
    """The methods of `AsyncClient` for past usage."""

    async def record(
        self,
        records: Sequence[UsageRecord],
        *,
        combine: bool = False,
        own_run: bool = False,
        import_id: str | None = None,
        dry_run: bool = False,
        bill_expired: bool = False,
    ) -> list[RecordResult]:
        """Bill up to 1,000 records of past usage, and return their results in order. See `Client.record`."""
        options = {"own_run": own_run, "import_id": import_id, "dry_run": dry_run, "bill_expired": bill_expired}
        return await self._api.send(_record(records, combine=combine, **options))

    async def similar_records(self, records: Sequence[UsageRecord]) -> list[SimilarRecords]:
        """For each of up to 1,000 unbilled records, find imported ones with the same account and quantities."""
        return await self._api.send(_similar(records))

    async def taken_ids(self, ids: Sequence[str]) -> list[str]:
        """Of up to 1,000 IDs, find those that a usage record or run has."""
        return await self._api.send(_taken(ids))

    async def begin_import(self, name: str, *, digest: str) -> Import:
        """Begin an import, or resume the one whose content has this digest."""
        return await self._api.send(_begin(name, digest))

    async def imports(self) -> list[Import]:
        """List the imports that have billed something, newest first."""
        return await self._pages(_imports)

    async def undo_import(self, import_id: str, *, wait_seconds: float = 120.0) -> Import:
        """Return the money that an import has billed, and free its IDs. See `Client.undo_import`."""
        undo = _Undo(import_id, wait_seconds)
        while (delay := undo.delay(found := await self._api.send(undo.operation))) is not None:  # noqa: ASYNC110
            await asyncio.sleep(delay)
        return found
