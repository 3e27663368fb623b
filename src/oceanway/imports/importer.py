"""Sends an export's rows to the API. The server remembers each row, so resuming needs no local state."""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from decimal import Decimal
from typing import Final

from pydantic import ValidationError

from oceanway.client import Client, UsageRecord
from oceanway.client.models import BATCH_MAX
from oceanway.contracts import money
from oceanway.imports.export import Row
from oceanway.imports.files import BadRow

RUNS_PER_REQUEST_MAX: Final = 100
"""For whole runs. A request locks its accounts until it commits, and must not keep live admissions waiting long."""
REQUEST_BYTES_MAX: Final = 300_000
"""Under a third of the API's limit, because JSON escapes can triple the size of UTF-8."""

Progress = Callable[[int], None]


@dataclass(slots=True)
class Imported:
    """The result of an import.

    Attributes:
        amounts: the cost of the accepted rows, by currency.
        runs: the runs that may not be settled yet, as an ordered set. A new call in a window is settled at once.
    """

    accepted: int = 0
    duplicates: int = 0
    rejected: list[BadRow] = field(default_factory=list[BadRow])
    amounts: dict[str, Decimal] = field(default_factory=dict[str, Decimal])
    runs: dict[str, None] = field(default_factory=dict[str, None])


def send(
    client: Client,
    rows: Iterable[Row | BadRow],
    *,
    version: str | None,
    combine: bool,
    progress: Progress,
    own_run: bool = False,
) -> Imported:
    """Bill the rows that the server has not seen."""
    imported, done = Imported(), 0
    bad: list[BadRow] = []
    for batch in _read_ahead(_batches(_records(rows, version, bad), combine=combine, own_run=own_run)):
        results = client.record(list(batch.values()), combine=combine, own_run=own_run)
        for line, result in zip(batch, results, strict=True):
            if result.problem is not None:
                imported.rejected.append(BadRow(line, result.problem.detail or result.problem.title))
            elif result.status == "duplicate":
                imported.duplicates += 1
            elif result.currency is not None and result.amount is not None:
                imported.accepted += 1
                before = imported.amounts.get(result.currency, Decimal(0))
                imported.amounts[result.currency] = money.total([before, result.amount])
            if result.run is not None and (own_run or result.status == "duplicate"):
                imported.runs[result.run] = None
        previous, done = done, imported.accepted + imported.duplicates + len(imported.rejected) + len(bad)
        progress(done - previous)
    imported.rejected = sorted(imported.rejected + bad, key=lambda row: row.line)
    return imported


def _read_ahead(batches: Iterator[dict[int, UsageRecord]]) -> Iterator[dict[int, UsageRecord]]:
    """Prepare the next batch while the server bills this one."""
    with ThreadPoolExecutor(1) as thread:
        upcoming = thread.submit(next, batches, None)
        while (batch := upcoming.result()) is not None:
            upcoming = thread.submit(next, batches, None)
            yield batch


def _records(
    rows: Iterable[Row | BadRow], version: str | None, rejected: list[BadRow]
) -> Iterator[tuple[int, UsageRecord]]:
    for row in rows:
        if isinstance(row, BadRow):
            rejected.append(row)
            continue
        try:
            record = UsageRecord(
                id=row.id,
                account=row.account,
                price_book=row.price_book,
                price_book_version=version,
                usage=row.quantities,
                occurred_at=row.time,
            )
        except ValidationError as error:
            first = error.errors()[0]
            rejected.append(BadRow(row.line, f"{first['loc'][0]}: {first['msg'].removeprefix('Value error, ')}"))
        else:
            yield row.line, record


def _batches(
    records: Iterable[tuple[int, UsageRecord]], *, combine: bool, own_run: bool
) -> Iterator[dict[int, UsageRecord]]:
    batch: dict[int, UsageRecord] = {}
    runs: set[object] = set()
    size = 0
    for line, record in records:
        batch[line] = record
        size += len(record.model_dump_json().encode())
        minute = record.occurred_at and record.occurred_at.replace(second=0, microsecond=0)
        runs.add((record.account, record.price_book, minute) if combine else line)
        if len(batch) == BATCH_MAX or (own_run and len(runs) == RUNS_PER_REQUEST_MAX) or size >= REQUEST_BYTES_MAX:
            yield batch
            batch, runs, size = {}, set[object](), 0
    if batch:
        yield batch


def wait(client: Client, run_ids: Iterable[str], *, stall_seconds: float, progress: Progress) -> int:
    """Wait until the runs are settled, or none has settled for `stall_seconds`. Returns how many remain."""
    waiting = deque(run_ids)
    deadline = time.monotonic() + stall_seconds
    while waiting and time.monotonic() < deadline:
        asked = [waiting.popleft() for _ in range(min(len(waiting), RUNS_PER_REQUEST_MAX))]
        pending = [run.id for run in client.runs(asked) if run.state != "settled"]
        waiting.extendleft(pending)
        if len(pending) < len(asked):
            progress(len(asked) - len(pending))
            deadline = time.monotonic() + stall_seconds
        else:
            time.sleep(0.25)
    return sum(run.state != "settled" for run in client.runs(list(waiting)))
