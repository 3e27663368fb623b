"""Periods and statements: the only place where money is rounded (REF-37)."""

import csv
import io
import unicodedata
from collections.abc import Container, Iterable, Sequence
from datetime import UTC, datetime
from decimal import Decimal
from typing import Final

from oceanway.api.store import Row, Session
from oceanway.contracts import money
from oceanway.contracts.errors import InvalidValue, NotFound
from oceanway.pipeline.billing.ledger import rounded
from oceanway.wire.accounts import (
    STATEMENT_BALANCES,
    STATEMENT_TOTALS,
    Adjustment,
    NewPeriod,
    Period,
    Statement,
)
from oceanway.wire.runs import Line

ACCOUNTS_PER_TRANSACTION: Final = 20
STORE_TIMEOUT: Final = "30min"
"""A close reads all retained calls of its accounts, and blocks no admission meanwhile."""

_FUNDS: Final = {
    "top_ups": "top_up",
    "credits": "credit",
    "refunds": "refund",
    "voids": "void",
    "expired_credit": "expiry",
}
_NUMBERS: Final = frozenset({"quantity", "unit_price", "amount", "debt", "waived"})


def close_period(session: Session, new: NewPeriod) -> Period:
    """Close a month, or confirm that it is closed. `store_statements` must follow."""
    return _period(session.call("period_close_v1", session.tenant, session.stored(""), new.period, new.time_zone)[0])


def store_statements(session: Session, after: str) -> str | None:
    """Store the missing statements of the next accounts. Returns the next call's `after`, or None when done."""
    session.connection.execute("select set_config('statement_timeout', %s, true)", (STORE_TIMEOUT,))
    [row] = session.call("period_store_v1", session.tenant, session.stored(""), after, ACCOUNTS_PER_TRANSACTION)
    return row["value"]


def list_periods(session: Session, offset: int, limit: int) -> list[Period]:
    """A page of closed periods, oldest first."""
    return [_period(row) for row in session.call("period_list_v1", session.tenant, offset, limit)]


def _period(row: Row) -> Period:
    start, end, closed_at = (row[name].astimezone(UTC) for name in ("start_at", "end_at", "closed_at"))
    return Period(period=row["month"], time_zone=row["time_zone"], start=start, end=end, closed_at=closed_at)


def read_statement(
    session: Session, account: str, start: datetime | None, end: datetime | None, period: str | None = None
) -> Statement:
    """An account's statement for a month, or its present figures between two times."""
    if period is None:
        if start is not None and end is not None and end <= start:
            raise InvalidValue("end", "must be later than start")
        [row] = session.call("account_statement_v2", session.stored(account), start, end)
    elif start is None and end is None:
        [row] = session.call("period_statement_v1", session.tenant, session.stored(account), period)
    else:
        raise InvalidValue("period", "must not be combined with start or end")
    if row["value"] is None:
        raise NotFound(f"account: {account} does not exist")
    return _with_totals(session, {"account": account, "start": start, "end": end} | row["value"])


def _with_totals(session: Session, found: Row) -> Statement:
    """Closed statements are stored as the arguments of this function, so its arithmetic must never change."""
    lines = found["lines"] = [Line(**session.shown(line, "price_book")) for line in found["lines"]]
    adjustments = [Adjustment(**session.shown(line, "price_book")) for line in found.pop("adjustments", [])]
    before, after = (
        {name: Decimal(found[when].get(kind, 0)) for name, kind in _FUNDS.items()}
        for when in ("funds_before", "funds_after")
    )
    with money.exact():
        moved = {name: after[name] - before[name] for name in _FUNDS}
        charged, debt = money.total(line.amount for line in lines), money.total(line.debt for line in lines)
        adjusted = money.total(line.amount + line.debt for line in adjustments)
        opening = money.total(before.values()) - Decimal(found["cost_before"])
        total, billed = charged + debt, charged + debt + adjusted
        closing = opening + money.total(moved.values()) - billed
    billed_rounded = rounded(billed, found["currency"])
    found |= {name: amount.copy_abs() for name, amount in moved.items()}
    return Statement(
        **{name: value for name, value in found.items() if name in Statement.model_fields},
        charged=charged,
        debt=debt,
        total=total,
        total_rounded=rounded(total, found["currency"]),
        opening_balance=opening,
        adjustments=adjustments,
        adjusted=adjusted,
        billed=billed,
        billed_rounded=billed_rounded or billed_rounded.copy_abs(),
        closing_balance=closing,
    )


def to_csv(statement: Statement) -> str:
    """One row per line, then the totals and the number of pending runs. A month also has adjustments and balances."""
    document = statement.model_dump(mode="json")
    heading = {name: document[name] for name in ("account", "currency", "start", "end")}
    columns = ["type", *heading, *Line.model_fields]
    rows = [{"type": "charge", **line} for line in document["lines"]]
    totals = STATEMENT_TOTALS
    if statement.period is not None:
        heading["period"] = statement.period
        columns.append("period")
        rows += [{"type": "adjustment", **line} for line in document["adjustments"]]
        totals += STATEMENT_BALANCES
    rows += [{"type": name, "amount": document[name]} for name in totals]
    rows.append({"type": "pending_runs", "quantity": str(statement.pending_runs)})
    return write_csv(columns, (heading | row for row in rows), _NUMBERS)


def write_csv(columns: Sequence[str], rows: Iterable[Row], numbers: Container[str] = ()) -> str:
    """CSV in which a spreadsheet evaluates no cell. Only the columns in `numbers` can be negative."""
    stream = io.StringIO()
    # Quoting every cell keeps a name in one cell even if the spreadsheet also splits at semicolons.
    writer = csv.DictWriter(stream, columns, quoting=csv.QUOTE_ALL)
    writer.writeheader()
    writer.writerows(
        {name: value if name in numbers else _cell(value or "") for name, value in row.items()} for row in rows
    )
    return stream.getvalue()


def _cell(text: str) -> str:
    """Prefix text that a spreadsheet would evaluate."""
    return ";".join(
        f"'{part}" if unicodedata.normalize("NFKC", part).lstrip('" \t\r\n').startswith(tuple("=+-@")) else part
        for part in text.split(";")
    )
