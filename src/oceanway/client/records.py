"""The clients' methods for past usage."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from pydantic import TypeAdapter

from oceanway.client.base import AsyncClientBase, ClientBase
from oceanway.client.models import (
    RecordResult,
    UsageRecord,
)
from oceanway.client.operations import Operation, json_body, own_run_field

_RESULTS: Final = TypeAdapter(list[RecordResult])


def _record(records: Sequence[UsageRecord], *, combine: bool, own_run: bool) -> Operation[list[RecordResult]]:
    """POST /usage."""
    content = json_body(records=list(records), combine=combine, **own_run_field(is_set=own_run))
    return Operation("usage", _RESULTS.validate_json, content)


class RecordMethods(ClientBase):
    """The methods of `Client` for past usage."""

    def record(
        self, records: Sequence[UsageRecord], *, combine: bool = False, own_run: bool = False
    ) -> list[RecordResult]:
        """Bill up to 1,000 records of past usage, and return their results in order."""
        return self._api.send(_record(records, combine=combine, own_run=own_run))


class AsyncRecordMethods(AsyncClientBase):
    """The methods of `AsyncClient` for past usage."""

    async def record(
        self, records: Sequence[UsageRecord], *, combine: bool = False, own_run: bool = False
    ) -> list[RecordResult]:
        """Bill up to 1,000 records of past usage, and return their results in order."""
        return await self._api.send(_record(records, combine=combine, own_run=own_run))
