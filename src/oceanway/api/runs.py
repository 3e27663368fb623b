"""Admits, reports, corrects, closes and reads runs."""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from decimal import Decimal
from hashlib import sha256
from typing import Final

from psycopg.types.json import Jsonb

from oceanway.api.accounts import read_price_book
from oceanway.api.store import Row, Session
from oceanway.billing import admission as billing
from oceanway.client.models import Admission, Closure, PriceBook, Run, Usage
from oceanway.contracts import money, usage
from oceanway.contracts.errors import InvalidValue, NotCovered, NotFound, OwnerConflict
from oceanway.contracts.subject import RunFields
from oceanway.core.transactions import admission_manifest
from seapost.contracts import write_timestamp

WORKSPACE: Final = "oceanway.api"
STEP: Final = "call"
ID_REUSED: Final = "id: already used with different content"


@dataclass(frozen=True, slots=True)
class NewRun:
    """A run to create. With `quantities` it is closed from the start, and has only their units."""

    id: str
    account: str
    book: PriceBook
    reserve: Decimal
    occurred_at: datetime
    quantities: usage.Quantities | None = None
    expires_in_seconds: int = 0

    @property
    def units(self) -> list[str]:
        """The units that the run can be charged for."""
        return sorted(self.quantities or self.book.prices)


def fingerprint(*content: object) -> bytes:
    """Tells a repeated request from another one with the same ID. Fingerprints are stored: keep the format."""
    return sha256(json.dumps(content, sort_keys=True).encode()).digest()


def price_book_for(session: Session, account: str, name: str, version: str | None) -> PriceBook:
    """The price book, after checking that the account exists and has its currency."""
    found = billing.read_account(session.connection, session.stored(account))
    if found is None:
        raise NotFound(f"account: {account} does not exist")
    book = read_price_book(session, name, version)
    if book.currency != found.currency:
        raise InvalidValue("price_book", f"is in {book.currency}, but the account is in {found.currency}")
    return book


def admit(session: Session, new: Admission) -> Run:
    """Reserve funds for a run, or return the run that an identical request created."""
    run_id = session.stored(new.id)
    content = fingerprint("run", new.account, new.price_book, new.price_book_version, money.text(new.reserve))
    (claim,) = session.call("record_claim_v1", [run_id], [content], [run_id], [new.reserve])
    if claim["fingerprint"] != content:
        raise OwnerConflict(ID_REUSED)
    if claim["is_new"]:
        book = price_book_for(session, new.account, new.price_book, new.price_book_version)
        now = datetime.now(UTC)
        create(session, [NewRun(new.id, new.account, book, new.reserve, now, None, new.expires_in_seconds)])
    return read_run(session, new.id)


def create(session: Session, runs: Sequence[NewRun]) -> None:
    """Store runs and reserve their funds. Reserving comes last, because it locks the accounts."""
    now = write_timestamp(datetime.now(UTC))
    reservations = [_reservation(session, run, now) for run in runs]
    session.call("run_create_v1", session.tenant, Jsonb([_row(session, run) for run in runs]))
    try:
        billing.admit_many(session.connection, reservations)
    except NotCovered:
        needed = money.text(money.total(run.reserve for run in runs))
        raise NotCovered(f"account: insufficient funds for {needed} {runs[0].book.currency}") from None


def _row(session: Session, run: NewRun) -> Row:
    return {
        "id": session.stored(run.id),
        "account": session.stored(run.account),
        "price_book": session.stored(run.book.name),
        "version": run.book.version,
        "units": run.units,
        "reports": [] if run.quantities is None else [usage.canonical(run.quantities)],
        "outcome": None if run.quantities is None else "succeeded",
        "occurred_at": run.occurred_at.isoformat(),
        "expires_in_seconds": run.expires_in_seconds,
    }


def _reservation(session: Session, run: NewRun, now: str) -> billing.ReservationAdmission:
    subject = RunFields(
        tenant_kind="organization",
        tenant_id=session.tenant,
        workspace_id=WORKSPACE,
        billing_account_id=session.stored(run.account),
        billing_reservation_id=session.stored(run.id),
        run_id=session.stored(run.id),
    )
    manifest = admission_manifest(subject, steps={STEP: run.units}, created_at=now)
    return billing.ReservationAdmission(manifest, run.reserve, run.book.currency)


def report(session: Session, run_id: str, reported: Usage, *, is_correction: bool = False) -> Run:
    """Store a run's usage, or a correction of it."""
    _store_usage(session, read_run(session, run_id), reported, is_correction=is_correction)
    return read_run(session, run_id)


def close(session: Session, run_id: str, closure: Closure) -> Run:
    """End a run."""
    run = read_run(session, run_id)
    if closure.usage is not None:
        _store_usage(session, run, closure.usage, is_correction=False)
    session.call("run_close_v1", session.stored(run_id), closure.outcome)
    return read_run(session, run_id)


def _store_usage(session: Session, run: Run, reported: Usage, *, is_correction: bool) -> None:
    prices = read_price_book(session, run.price_book, run.price_book_version).prices
    quantities = usage.priced(usage.parse(reported, prices), prices)
    usage.cost(quantities, prices)
    stored = usage.canonical(quantities)
    if added := stored.keys() - run.units:
        raise InvalidValue(f"usage.{min(added)}", "was not in the original record; record it under a new ID")
    session.call("run_report_v1", session.stored(run.id), Jsonb(stored), is_correction)


def read_run(session: Session, run_id: str) -> Run:
    """A run with its bill."""
    for run in read_runs(session, [run_id]):
        return run
    raise NotFound(f"run: {run_id} does not exist")


def read_runs(session: Session, run_ids: Sequence[str]) -> list[Run]:
    """The runs that exist, with their bills."""
    rows = session.call("run_read_v1", [session.stored(run_id) for run_id in run_ids])
    for row in rows:
        row["lines"] = [session.shown(line, "price_book") for line in row["lines"]]
    return [Run(**session.shown(row, "id", "account", "price_book")) for row in rows]
