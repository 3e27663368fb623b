"""Calls that could not be billed. A served one keeps its reservation until an operator decides.

A call with a broken stream keeps it at most until the call's expiry.
"""

import json
from collections.abc import Callable
from datetime import datetime
from typing import Any, NamedTuple

from psycopg import Connection
from psycopg.rows import dict_row

from oceanway.api import records, repeats, runs
from oceanway.api.prices import read_price_book
from oceanway.api.requests import read_json
from oceanway.api.store import Names, Row, Session, call
from oceanway.contracts import money
from oceanway.contracts.errors import InvalidArgument, InvalidValue, OwnerConflict
from oceanway.wire import RecordResult, Run, Usage, UsageBatch, UsageRecord
from oceanway.wire.runs import Decision, NewReview


class Filter(NamedTuple):
    """Which calls in review to read. `account` is the stored name, and `end` is excluded."""

    tenant: str | None = None
    cause: str | None = None
    account: str | None = None
    start: datetime | None = None
    end: datetime | None = None


def open_review(session: Session, run_id: str, new: NewReview) -> Run:
    """Close a call as expired, and store why."""
    runs.read_run(session, run_id)  # raises for an unknown run
    usage = json.dumps(new.usage, default=float) if new.usage else None
    session.call("review_open_v2", session.stored(run_id), new.cause, new.detail, usage, new.broken)
    return runs.read_run(session, run_id)


def even_if_late(store: Callable[[Session], Run], run_id: str, usage: Usage, session: Session) -> Run:
    """Store a final count. If the call has expired, bill the count once as its decision, and return that run."""
    try:
        with session.connection.transaction():
            return store(session)
    except OwnerConflict:
        run = runs.read_run(session, run_id)
        if run.outcome != "expired":
            raise
    late = "expired", "the count came late", None, True
    session.call("review_open_v2", session.stored(run_id), *late)  # so that it is charged even above the balance
    result = _bill(session, run, usage, run.price_book, run.price_book_version, dry_run=False)
    if result.run is None:
        raise OwnerConflict(f"usage: the run has expired, and this count cannot be billed: {_reason(result)}")
    return runs.read_run(session, result.run)


def undecided(
    connection: Connection[Any], offset: int, limit: int, only: Filter | None = None
) -> tuple[list[Row], int]:
    """A page of the calls in review, unanswered ones last, and their number. Each row has the number `served` too."""
    if only and only.start and only.end and only.end <= only.start:
        raise InvalidValue("end", "must be later than start")
    rows = call(connection, "review_select_v1", offset, limit, *only or ())
    found = [Names(row["tenant"]).shown(row, "id", "account", "price_book") for row in rows]
    return [row | {"held": money.text(row["held"])} for row in found], rows[0]["total"] if rows else 0


def most_unanswered(connection: Connection[Any]) -> Row | None:
    """The account with the most unanswered calls, its tenant and their number."""
    query = """select tenant, account, count(*) from api.review_select_v1(0, null, p_cause => 'unanswered')
        group by tenant, account order by count(*) desc, account limit 1"""
    row = connection.cursor(row_factory=dict_row).execute(query).fetchone()
    return row and Names(row["tenant"]).shown(row, "account")


def decide(session: Session, run_id: str, decision: Decision) -> RecordResult:
    """Bill an expired call at the prices of its admission, or at the present ones if those lack a unit."""
    if decision.waive and (decision.usage or decision.price_book):
        raise InvalidValue("waive", "cannot be combined with usage or price_book")
    run, stored = runs.read_run(session, run_id), session.stored(run_id)
    if [row["metered"] for row in session.call("record_read_v1", [stored])] != ["expired"]:
        raise OwnerConflict(f"run: {run_id} is not in review; it is open, billed or waived")
    kept = [read_json(row["usage"].encode()) for row in session.call("review_list_v1", stored, 0, 1) if row["usage"]]
    usage = {run.units[0]: 0} if decision.waive else decision.usage or next(iter(kept), None)
    if usage is None:
        raise InvalidValue("usage", "must be given, because the provider sent no final count")
    name = decision.price_book or run.price_book
    present = read_price_book(session, name, None).version
    reason = ""
    for version in (run.price_book_version, present) if name == run.price_book else (present,):
        result = _bill(session, run, usage, name, version, dry_run=decision.dry_run)
        if result.problem is None:
            return result.model_copy(update={"price_book_version": version})
        reason = _reason(result)
    raise InvalidArgument(reason)


def _bill(session: Session, run: Run, usage: object, book: str, version: str, *, dry_run: bool) -> RecordResult:
    terms = run.model_dump(include={"account", "occurred_at"}) | {"tags": run.tags or None, "usage": usage}
    one = UsageRecord.model_construct(
        None, id=run.id + repeats.EXPIRED, price_book=book, price_book_version=version, **terms
    )
    return records.record(session, UsageBatch(records=[one], dry_run=dry_run))[0]


def _reason(result: RecordResult) -> str:
    return (result.problem.detail or result.problem.title) if result.problem else ""
