"""Statements: the only place where money is rounded (REF-37)."""

from __future__ import annotations

import csv
import io
import unicodedata
from datetime import datetime

from oceanway.api.store import Session
from oceanway.billing.ledger import rounded
from oceanway.client.models import STATEMENT_TOTALS, Line, Statement
from oceanway.contracts import money
from oceanway.contracts.errors import InvalidValue, NotFound


def read_statement(session: Session, account: str, start: datetime | None, end: datetime | None) -> Statement:
    """An account's charges for usage in the period."""
    if start is not None and end is not None and end <= start:
        raise InvalidValue("end", "must be later than start")
    for row in session.call("account_statement_v1", session.stored(account), start, end):
        lines = [Line(**session.shown(line, "price_book")) for line in row.pop("lines")]
        row["charged"] = money.total(line.amount for line in lines)
        row["debt"] = money.total(line.debt for line in lines)
        total = money.total([row["charged"], row["debt"]])
        due = rounded(total, row["currency"])
        return Statement(account=account, start=start, end=end, lines=lines, total=total, total_rounded=due, **row)
    raise NotFound(f"account: {account} does not exist")


def to_csv(statement: Statement) -> str:
    """One row per line, then the totals and the number of pending runs."""
    document = statement.model_dump(mode="json")
    heading = {name: document[name] for name in ("account", "currency", "start", "end")}
    rows = [{"type": "charge", **line} for line in document["lines"]]
    rows += [{"type": name, "amount": document[name]} for name in STATEMENT_TOTALS]
    rows.append({"type": "pending_runs", "quantity": str(statement.pending_runs)})
    stream = io.StringIO()
    # Quoting every cell keeps a name in one cell even if the spreadsheet also splits at semicolons.
    writer = csv.DictWriter(stream, ["type", *heading, *Line.model_fields], quoting=csv.QUOTE_ALL)
    writer.writeheader()
    writer.writerows({name: _cell(value or "") for name, value in (heading | row).items()} for row in rows)
    return stream.getvalue()


def _cell(text: str) -> str:
    """Prefix text that a spreadsheet would evaluate. No number on a statement is negative."""
    return ";".join(
        f"'{part}" if unicodedata.normalize("NFKC", part).lstrip('" \t\r\n').startswith(tuple("=+-@")) else part
        for part in text.split(";")
    )
