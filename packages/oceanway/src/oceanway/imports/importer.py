"""Sends an export's rows to the API. The server remembers each row, so resuming needs no local state."""

import re
import time
from collections import Counter, deque
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass, field
from decimal import Decimal
from functools import partial
from itertools import islice
from typing import Final

from pydantic import ValidationError

from oceanway.client import Client, RecordResult, UsageRecord
from oceanway.contracts import money
from oceanway.imports.export import Row
from oceanway.imports.files import BadRow
from oceanway.wire import BATCH_MAX

RUNS_PER_REQUEST_MAX: Final = 100
"""For whole runs. A request locks its accounts until it commits, and must not keep live admissions waiting long."""
REQUEST_BYTES_MAX: Final = 300_000
"""Under a third of the API's limit, because JSON escapes can triple the size of UTF-8."""
RECORD_BYTES: Final = 225
"""For a record's field names, times, version and checksum."""
REQUESTS_MAX: Final = 2
ROWS_SORTED_MAX: Final = 50_000
_ID_REUSED: Final = "id: already used with different content"
_UNDO: Final = "; to replace it, find its import with --list and --undo that first"
_JOINED: Final = re.compile(r"add \S*(standard|default|global|batch|flex|priority){2}\S* to the price book")
_REGROUP: Final = "its name is joined from the cells of several rows; group by the tier's columns, and sum only counts"

Progress = Callable[[int], None]
Batch = dict[int, UsageRecord]
"""The records of a request, by line."""


@dataclass(slots=True)
class Total:
    """The accepted rows of an account."""

    currency: str
    rows: int = 0
    amount: Decimal = Decimal(0)


@dataclass(slots=True)
class Imported:
    """The result of an import.

    Attributes:
        long_context: how many accepted rows got a long-context price for their size.
        metered: the rows that have the ID of a metered call, by what had become of it. Those that are `billed` count
            as duplicates, and the others as rejected, unless the import has billed them.
        runs: the runs that may not be settled yet, as an ordered set.
    """

    accepted: int = 0
    duplicates: int = 0
    long_context: int = 0
    rejected: list[BadRow] = field(default_factory=list[BadRow])
    metered: Counter[str] = field(default_factory=Counter[str])
    accounts: dict[str, Total] = field(default_factory=dict[str, Total])
    runs: dict[str, None] = field(default_factory=dict[str, None])

    @property
    def amounts(self) -> dict[str, Decimal]:
        """The cost of the accepted rows, by currency."""
        totals = self.accounts.values()
        currencies = sorted({one.currency for one in totals})
        return {name: money.total(one.amount for one in totals if one.currency == name) for name in currencies}

    def add(self, line: int, account: str, result: RecordResult) -> None:
        """Count a row."""
        if result.metered is not None:
            self.metered[result.metered] += 1
        if result.status == "duplicate" or result.metered == "billed":
            self.duplicates += 1
        elif result.problem is not None:
            reason = _JOINED.sub(_REGROUP, result.problem.detail or result.problem.title)
            self.rejected.append(BadRow(line, reason + _UNDO if reason.startswith(_ID_REUSED) else reason))
        elif result.currency is not None and result.amount is not None:
            self.accepted += 1
            self.long_context += result.is_long_context
            total = self.accounts.get(account) or self.accounts.setdefault(account, Total(result.currency))
            total.rows, total.amount = total.rows + 1, money.total([total.amount, result.amount])
        if result.run is not None and not result.is_settled:
            self.runs[result.run] = None


def send(
    client: Client,
    rows: Iterable[Row | BadRow],
    *,
    version: str | None,
    combine: bool,
    progress: Progress,
    own_run: bool = False,
    import_id: str | None = None,
    dry_run: bool = False,
    bill_expired: bool = False,
) -> Imported:
    """Bill the rows that the server has not seen. A dry run counts them as if every account had the funds."""
    imported, done, bad, tried = Imported(), 0, list[BadRow](), set[str]()
    record = partial(
        client.record, combine=combine, own_run=own_run, import_id=import_id, dry_run=dry_run, bill_expired=bill_expired
    )
    for batch, results in overlapped(record, batches(rows, version, bad, combine=combine, own_run=own_run)):
        for (line, one), result in zip(batch.items(), results, strict=True):
            if not dry_run or (result.status != "accepted" and result.uncovered is None):
                imported.add(line, one.account, result)
            elif one.id in tried:  # the server has forgotten the earlier batches
                imported.duplicates += 1
            else:
                tried.add(one.id)
                funded = {"status": "accepted", "problem": None, "amount": result.uncovered or result.amount}
                imported.add(line, one.account, result.model_copy(update=funded))
        previous, done = done, imported.accepted + imported.duplicates + len(imported.rejected) + len(bad)
        progress(done - previous)
    imported.rejected = sorted(imported.rejected + bad, key=lambda row: row.line)
    if dry_run:
        imported.runs.clear()
    return imported


def shortfalls(client: Client, imported: Imported) -> dict[str, Decimal]:
    """After a dry run, how much each account lacks for the rows that were accepted."""
    found: dict[str, Decimal] = {}
    for name, total in imported.accounts.items():
        account = client.account(name)
        if (lacking := money.difference(money.total([total.amount, account.debt]), account.available)) > 0:
            found[name] = lacking
    return found


def overlapped[ResultT](
    request: Callable[[list[UsageRecord]], ResultT], upcoming: Iterable[Batch]
) -> Iterator[tuple[Batch, ResultT]]:
    """Keep this process, the API and its database busy at the same time."""
    sent: deque[tuple[Batch, Future[ResultT]]] = deque()
    threads = ThreadPoolExecutor(REQUESTS_MAX)
    try:
        for batch in upcoming:
            sent.append((batch, threads.submit(request, list(batch.values()))))
            if len(sent) > REQUESTS_MAX:
                oldest, results = sent.popleft()
                yield oldest, results.result()
        for batch, results in sent:
            yield batch, results.result()
    finally:
        threads.shutdown(cancel_futures=True)


def _records(
    rows: Iterable[Row | BadRow], version: str | None, rejected: list[BadRow]
) -> Iterator[tuple[int, UsageRecord]]:
    """The valid rows, with those of an account together, so that a batch locks few accounts and has few runs."""
    remaining = iter(rows)
    while part := list(islice(remaining, ROWS_SORTED_MAX)):
        rejected += [row for row in part if isinstance(row, BadRow)]
        for row in sorted((row for row in part if isinstance(row, Row)), key=lambda row: row.account):
            try:
                record = UsageRecord(
                    id=row.id,
                    account=row.account,
                    price_book=row.price_book,
                    price_book_version=row.price_version or version,
                    usage=row.quantities,
                    occurred_at=row.time,
                    ends_at=row.end,
                    tags=row.tags,
                    row_checksum=row.checksum,
                )
            except ValidationError as error:
                first = error.errors()[0]
                rejected.append(BadRow(row.line, f"{first['loc'][0]}: {first['msg'].removeprefix('Value error, ')}"))
            else:
                yield row.line, record


def batches(
    rows: Iterable[Row | BadRow], version: str | None, rejected: list[BadRow], *, combine: bool, own_run: bool
) -> Iterator[Batch]:
    """The requests for the valid rows. The others are added to `rejected`."""
    batch: Batch = {}
    runs: set[object] = set()
    size = 0
    for line, record in _records(rows, version, rejected):
        batch[line] = record
        size += RECORD_BYTES + len(
            f"{record.id}{record.account}{record.price_book}{record.usage}{record.tags}".encode()
        )
        if own_run:
            minute = record.occurred_at and record.occurred_at.replace(second=0, microsecond=0)
            runs.add((record.account, record.price_book, minute, repr(record.tags)) if combine else line)
        if len(batch) == BATCH_MAX or len(runs) == RUNS_PER_REQUEST_MAX or size >= REQUEST_BYTES_MAX:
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
