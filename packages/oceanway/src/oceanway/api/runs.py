"""Admits, reports, closes and reads runs.

What clients know as a run is stored as a call, which shares the run of a spending window, or on request as a whole run.
The SQL functions for reports, closing and reading accept both.
"""

import json
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from decimal import Decimal
from hashlib import sha256
from typing import Final
from uuid import UUID

from psycopg.types.json import Jsonb

from oceanway.api import sources
from oceanway.api.prices import PriceBooks
from oceanway.api.store import Names, Row, Session
from oceanway.contracts import money
from oceanway.contracts.errors import InvalidValue, NotCovered, NotFound, OwnerConflict
from oceanway.contracts.facts.admission import RunAdmissionManifest
from oceanway.contracts.subject import RunFields
from oceanway.pipeline.billing import admission as billing
from oceanway.pipeline.core.transactions import admission_manifest
from oceanway.usage import estimates, reading
from oceanway.usage.providers import service_tier
from oceanway.wire import Admission, Closure, PriceBook, Run, Usage
from seapost.internal import write_timestamp

WORKSPACE: Final = "oceanway.api"
STEP: Final = "call"
RESERVATION_MIN: Final = Decimal("1e-9")
ID_REUSED: Final = "id: already used with different content"
_KEPT_CHARACTERS: Final = 91
"""Of an ID that is followed by a dot and a UUID, and still has at most 128."""


@dataclass(frozen=True, slots=True)
class NewRun:
    """A run to create. With `quantities` it is closed from the start, and has only their units."""

    id: str
    account: str
    book: PriceBook
    reserve: Decimal
    occurred_at: datetime
    quantities: reading.Quantities | None = None
    expires_in_seconds: int = 0
    tags: Mapping[str, str] | None = None
    attempt_id: UUID | None = None

    @property
    def units(self) -> list[str]:
        """The units that the run can be charged for."""
        return sorted(self.quantities or self.book.prices)


def fingerprint(*content: object) -> bytes:
    """Tells a repeated request from another one with the same ID. Fingerprints are stored: keep the format."""
    return sha256(json.dumps(content, sort_keys=True).encode()).digest()


def estimated(new: Admission, version: str, prices: Mapping[str, Decimal | str]) -> tuple[str, Decimal]:
    """A price book version, and what to reserve for an estimate at its prices: never 0, so that debt refuses a call."""
    service = new.service_tier and service_tier.label(new.service_tier, "service_tier")
    cost = estimates.highest_cost(new.estimate or {}, {unit: Decimal(one) for unit, one in prices.items()}, service)
    return version, max(cost, RESERVATION_MIN)


def admission_arguments(
    names: Names, new: Admission, reservation: tuple[str, Decimal] | None, attempt_id: UUID | None
) -> tuple[str, bytes, *tuple[object, ...]]:
    """The arguments of `call_admit_v2`, which start with the stored ID and the fingerprint."""
    asked = reading.canonical(new.estimate or {}) if new.reserve is None else money.text(new.reserve)
    terms = "run", new.account, new.price_book, new.price_book_version, asked
    content = fingerprint(*terms, new.tags) if new.tags else fingerprint(*terms)
    priced = (
        names.stored(new.price_book),
        *(reservation or (new.price_book_version, new.reserve)),
        new.expires_in_seconds,
    )
    return names.stored(new.id), content, names.stored(new.account), *priced, new.tags and Jsonb(new.tags), attempt_id


def admit(session: Session, new: Admission, attempt_id: UUID | None = None) -> Run:
    """Reserve funds for a run, or return the run that an identical request created.

    A new attempt gets the ID of an earlier one that has billed nothing.
    """
    books, reservation = PriceBooks(session), None
    if new.estimate:
        book = books.find(new)
        reservation = estimated(new, book.version, book.prices)
    run_id, content, *terms = admission_arguments(session, new, reservation, attempt_id)
    amount = reservation[1] if reservation else new.reserve or RESERVATION_MIN
    if attempt_id:
        session.call("call_yield_id_v1", run_id, session.stored(new.account), attempt_id, _yielded(session, new.id))
    if not new.own_run:
        for row in session.call("call_admit_v2", run_id, content, *terms):
            return shown(session, row)
    # Without `own_run`, this is a repeat, or one of the following checks names the mistake.
    (claim,) = session.call("record_claim_v1", [run_id], [content], [run_id], [amount])
    if claim["fingerprint"] != content:
        raise OwnerConflict(ID_REUSED)
    if claim["is_new"]:
        book = books.find(new)
        now, reserve = datetime.now(UTC), amount if any(book.prices.values()) else Decimal(0)
        run = NewRun(new.id, new.account, book, reserve, now, None, new.expires_in_seconds, new.tags, attempt_id)
        create(session, [run])
    return read_run(session, new.id)


def _yielded(names: Names, run_id: str) -> str:
    """What precedes the attempt in the stored ID of a call that has lost `run_id` to another attempt."""
    return names.stored(f"{run_id[:_KEPT_CHARACTERS]}.")


def of_attempt(session: Session, run_id: str, attempt_id: UUID | None) -> str:
    """The ID of the call that the attempt has admitted as `run_id`. It stays so until the transaction ends."""
    if attempt_id is None:
        return run_id
    (row,) = session.call("call_of_attempt_v1", session.stored(run_id), attempt_id, _yielded(session, run_id))
    return session.shown(row, "value")["value"]


def not_covered(runs: Sequence[NewRun]) -> NotCovered:
    """The error for runs that the balance does not cover."""
    needed = money.text(money.total(run.reserve for run in runs))
    return NotCovered(f"account: insufficient funds for {needed} {runs[0].book.currency}")


def create(session: Session, runs: Sequence[NewRun]) -> None:
    """Store whole runs and reserve their funds. Reserving comes last, because it locks the accounts."""
    now = write_timestamp(datetime.now(UTC))
    reservations = [_reservation(session, run, now) for run in runs]
    session.call("run_create_v1", session.tenant, Jsonb([to_row(session, run) for run in runs]))
    try:
        billing.admit_many(session.connection, reservations)
    except NotCovered:
        raise not_covered(runs) from None


def to_row(session: Session, run: NewRun) -> Row:
    """A run as the SQL functions take it."""
    return {
        "id": session.stored(run.id),
        "account": session.stored(run.account),
        "price_book": session.stored(run.book.name),
        "version": run.book.version,
        "units": run.units,
        "reports": [] if run.quantities is None else [reading.canonical(run.quantities)],
        "outcome": None if run.quantities is None else "succeeded",
        "occurred_at": run.occurred_at.isoformat(),
        "expires_in_seconds": run.expires_in_seconds,
        "tags": run.tags,
        "attempt_id": run.attempt_id and str(run.attempt_id),
    }


def _reservation(session: Session, run: NewRun, now: str) -> billing.ReservationAdmission:
    manifest = run_manifest(session.tenant, session.stored(run.account), session.stored(run.id), run.units, now)
    return billing.ReservationAdmission(manifest, run.reserve, run.book.currency)


def run_manifest(tenant: str, account: str, run_id: str, charge_keys: Sequence[str], now: str) -> RunAdmissionManifest:
    """The admission manifest of a run with one step. The names are the stored ones."""
    subject = RunFields(
        tenant_kind="organization",
        tenant_id=tenant,
        workspace_id=WORKSPACE,
        billing_account_id=account,
        billing_reservation_id=run_id,
        run_id=run_id,
    )
    return admission_manifest(subject, steps={STEP: charge_keys}, created_at=now)


def report(session: Session, run_id: str, reported: Usage, *, is_interim: bool = False) -> Run:
    """Store a run's usage."""

    def store(stored: Jsonb) -> list[Row]:
        function = "run_replace_v1" if is_interim else "run_report_v1"
        return session.call(function, session.stored(run_id), stored, False)  # noqa: FBT003 - no correction, not final

    _first_report(session, run_id, reported, store)
    return read_run(session, run_id)


def close(session: Session, run_id: str, closure: Closure) -> Run:
    """End a run."""

    def store(stored: Jsonb) -> list[Row]:
        return session.call("run_replace_v1", session.stored(run_id), stored, True)  # noqa: FBT003 - final

    if closure.usage is None:
        _read_prices(session, run_id)  # raises for an unknown run
    else:
        _first_report(session, run_id, closure.usage, store)
    (row,) = session.call("run_close_v3", session.stored(run_id), closure.outcome, None, None)
    return shown(session, row)


def _first_report(session: Session, run_id: str, reported: Usage, store: Callable[[Jsonb], list[Row]]) -> list[Row]:
    """Store a first report, or accept the repetition of one that release 0.2.0 read differently."""
    terms = _read_prices(session, run_id)

    def read() -> Jsonb:
        stored, kept = stored_usage(terms, reported), reported
        if taken := sources.refused(session, sources.of_langchain(terms, reported, stored.obj)):
            kept = sources.without(reported, taken)
            stored = stored_usage(terms, kept)
        sources.require(session, sources.of_run(terms, kept, stored.obj))
        return stored

    if terms["units"] is None:  # an admitted call, which that release did not have
        return store(read())
    try:
        with session.connection.transaction():
            return store(read())
    except InvalidValue, OwnerConflict:
        earlier = reading.billed_by_0_2(reported, terms["prices"])
        if earlier is None or read_run(session, run_id).usage is None:
            raise
    return store(Jsonb(earlier))  # the run has a report, so this is a repetition or a conflict


def _read_prices(session: Session, run_id: str) -> Row:
    for row in session.call("run_prices_v2", session.stored(run_id)):
        return row
    raise _missing(session, run_id)


def read_usage(terms: Row, reported: Usage) -> reading.Quantities:
    """A report or correction in the units of a row of `run_prices_v2`."""
    prices = {unit: Decimal(price) for unit, price in terms["prices"].items()}
    quantities = sources.read(reported, prices, terms["rules"], is_assumed=terms["is_rules_assumed"])
    is_one_prompt = not reported.get("iterations")  # otherwise the usage has the length of each
    if terms["context_tokens"] and is_one_prompt and reading.is_long_context(quantities, reported, prices):
        reading.require_one_request(quantities, prices, terms["context_tokens"])
    reading.cost(quantities, prices)  # raises if it is out of range
    return quantities


def stored_usage(terms: Row, reported: Usage) -> Jsonb:
    """A report as it is stored."""
    stored = reading.canonical(read_usage(terms, reported))
    if added := stored.keys() - (terms["units"] or terms["prices"]):
        raise InvalidValue(f"usage.{min(added)}", "was not in the original record; record it under a new ID")
    return Jsonb(stored)


def read_run(session: Session, run_id: str) -> Run:
    """A run with its bill."""
    for run in read_runs(session, [run_id]):
        return run
    raise _missing(session, run_id)


def read_runs(session: Session, run_ids: Sequence[str]) -> list[Run]:
    """The runs that exist, with their bills."""
    return visible(session, session.call("run_read_v2", [session.stored(one) for one in run_ids]))


def visible(session: Session, rows: Sequence[Row]) -> list[Run]:
    """Rows of `run_read_v2` as the key may see them. What is meant for operators is kept from an account's key."""
    if session.only_account is not None:
        own = session.stored(session.only_account)
        rows = [row | {"error": None, "window_run": None} for row in rows if row["account"] == own]
    return [shown(session, row) for row in rows]


def shown(names: Names, row: Row) -> Run:
    """A row of `run_read_v2` as the tenant sees it."""
    row["lines"] = [names.shown(line, "price_book") for line in row["lines"]]
    row |= {"window": row.pop("window_run"), "tags": row["tags"] or {}}
    return Run(**names.shown(row, "id", "account", "price_book"))


def _missing(session: Session, run_id: str) -> Exception:
    if session.only_account is None and session.call("record_is_known_v1", session.stored(run_id))[0]["value"]:
        return OwnerConflict(f"run: {run_id} is settled and purged; only the statement has its amount")
    return NotFound(f"run: {run_id} does not exist")
