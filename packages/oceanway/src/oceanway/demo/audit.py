"""The demo's auditor: recomputes every result from the stored facts and the driver's log, and trusts nothing else.

Lost: an unfinished run, dimension or delivery, an acknowledgement without the consumer's receipt, or a view that
differs from the events. Unbalanced: an amount that differs from the driver's log, or a reservation or account whose
entries do not add up. Doubled: a fact that took effect twice.
"""

import json
from collections import Counter
from collections.abc import Collection, Mapping
from contextlib import ExitStack
from dataclasses import dataclass, field
from decimal import Decimal, localcontext
from pathlib import Path
from typing import Any, Final
from uuid import UUID

import psycopg

from oceanway.demo import audit_calls
from oceanway.demo import store_audit as store
from oceanway.demo.fold import Fold
from oceanway.demo.ledger import Ledger
from oceanway.demo.plan import EXACT
from oceanway.installation.layout import DATABASE_OF, DESTINATIONS, Database

KINDS: Final = ("reserve", "settle", "release", "exposure")
ENDED: Final = frozenset({"ended", "resolved"})


@dataclass(slots=True)
class Audit:
    """The audit's figures. The last three count defects, which `defects` describes."""

    runs: int = 0
    events: int = 0
    deliveries: int = 0
    acknowledged: int = 0
    quarantined: int = 0
    cases: int = 0
    resolved: int = 0
    unbalanced: int = 0
    lost: int = 0
    effects_doubled: int = 0
    defects: list[str] = field(default_factory=list[str])

    def lose(self, what: str) -> None:
        """Something is missing."""
        self.lost += 1
        self.defects.append(f"lost: {what}")

    def tip(self, what: str) -> None:
        """An amount is wrong."""
        self.unbalanced += 1
        self.defects.append(f"unbalanced: {what}")

    def double(self, what: str) -> None:
        """Something happened twice."""
        self.effects_doubled += 1
        self.defects.append(f"doubled: {what}")


def audit(dsns: Mapping[str, str], ledger: Path) -> Audit:
    """Audit the five databases, given by name, against the driver's log."""
    found = Audit()
    expected = Ledger.read(ledger)
    with localcontext(EXACT), ExitStack() as stack:
        sessions = {
            Database(name): stack.enter_context(psycopg.connect(dsn, autocommit=True)) for name, dsn in dsns.items()
        }
        fold = _flow(found, sessions)
        _acknowledgements(found, sessions)
        billing = sessions[Database.BILLING]
        posted = _calls(found, billing, expected)
        _reservations(found, billing, expected, posted)
        _dimensions(found, billing, expected, posted)
        _view(found, sessions[Database.CORE], fold)
    return found


def _flow(found: Audit, sessions: Mapping[Database, psycopg.Connection[Any]]) -> Fold:
    """Count events and deliveries, apply every event to the model, and detect two events with the same revision."""
    fold = Fold()
    revisions: Counter[tuple[str, str, str, int]] = Counter()
    for database, session in sessions.items():
        events, deliveries, acknowledged, quarantined = store.flow(session)
        found.events += events
        found.deliveries += deliveries
        found.acknowledged += acknowledged
        found.quarantined += quarantined
        if deliveries != acknowledged:
            missing = deliveries - acknowledged
            found.lost += missing - 1
            found.lose(f"{missing} deliveries of {database} have no receipt")
        if misplaced := store.inconsistent(session):
            found.lose(f"{misplaced} deliveries of {database} have a missing or duplicate state row")
        for _, event_type, envelope, kind, identity, revision in store.events(session):
            revisions[database, kind, identity, revision] += 1
            fold.add(event_type, json.loads(bytes(envelope))["payload"])
    for key, count in revisions.items():
        if count > 1:
            found.double(f"{count} events of {key}")
    return fold


def _acknowledgements(found: Audit, sessions: Mapping[Database, psycopg.Connection[Any]]) -> None:
    """Check that acknowledgements and the consumers' receipts match one to one, with the same digests.

    A rebuilt version of a projection also has receipts for events that were delivered to the previous version.
    """
    held: dict[Database, dict[tuple[UUID, str], tuple[bytes, str]]] = {
        database: {(event_id, ref): (bytes(digest), name) for event_id, ref, digest, name in store.receipts(session)}
        for database, session in sessions.items()
    }
    seen: set[tuple[Database, UUID, str]] = set()
    for session in sessions.values():
        for one in store.acknowledgements(session):
            where = DATABASE_OF[DESTINATIONS[one.destination]]
            digest, consumer = held[where].get((one.event_id, one.receipt_ref), (None, one.destination))
            if digest != bytes(one.receipt_digest):
                found.lose(f"the receipt of {one.event_id} at {one.destination}")
            seen.add((where, one.event_id, consumer))
    told = {(where, event_id, name) for where, every in held.items() for (event_id, _), (_, name) in every.items()}
    if told - seen:
        found.double(f"{len(told - seen)} receipts have no matching delivery")


def _calls(found: Audit, billing: psycopg.Connection[Any], expected: Ledger) -> Collection[str]:
    """Check the calls that went through the API, and return the IDs of the runs that bill them."""
    if not expected.calls:
        return frozenset()
    posted = audit_calls.api_runs(billing)
    report = {"lost": found.lose, "unbalanced": found.tip, "doubled": found.double}
    for kind, text in audit_calls.defects(billing, expected.calls, posted):
        report[kind](text)
    return posted.keys()


def _reservations(found: Audit, billing: psycopg.Connection[Any], expected: Ledger, posted: Collection[str]) -> None:
    """Every planned run ended, and every reservation and account adds up."""
    reservations = {one.run_id: one for one in store.reservations(billing)}
    entries = store.ledger(billing)
    found.runs = len(reservations) - len(posted) + len(expected.calls)
    moved: dict[str, Decimal] = {}
    planned = {f"run-{run.name}": run.reserved for run in expected.runs}
    for run_id, reserved in (planned | {one: reservations[one].reserved for one in posted}).items():
        one = reservations.get(run_id)
        if one is None:
            found.lose(f"{run_id} was never admitted")
            continue
        booked = {kind: entries.get(one.reservation_id, {}).get(kind, Decimal(0)) for kind in KINDS}
        _reservation(found, one, booked, reserved)
        change = booked["release"] + booked["exposure"] - booked["reserve"]
        moved[one.account_id] = moved.get(one.account_id, Decimal(0)) + change
    for account, deposited, available, booked_in in store.accounts(billing):
        if deposited != booked_in or available != booked_in + moved.get(account, Decimal(0)):
            found.tip(f"{account}: {available} available of {booked_in} deposited, {moved.get(account)} moved")
    for kind, identity in store.stuck(billing):
        found.lose(f"{kind} of {identity} has not ended")
    for ref, kind, count in store.doubled_entries(billing):
        found.double(f"{ref} posted {kind} {count} times")


def _reservation(found: Audit, one: store.Reservation, booked: Mapping[str, Decimal], planned: Decimal) -> None:
    """One reservation ended, as planned, with all of its money accounted for."""
    reserved, *parts = (booked[kind] for kind in KINDS)
    if reserved != planned:
        found.tip(f"{one.run_id}: {reserved} reserved instead of {planned}")
    if one.state != "finalized":
        found.lose(f"{one.run_id} was never settled")
        return
    if reserved != sum(parts):
        found.tip(f"{one.run_id}: {reserved} reserved, {' + '.join(str(part) for part in parts)} accounted for")
    if [one.settled, one.released, one.exposure] != parts:
        found.tip(f"{one.run_id}: the summary is not the sum of its entries")


def _dimensions(found: Audit, billing: psycopg.Connection[Any], expected: Ledger, posted: Collection[str]) -> None:
    """Check that each dimension costs what its last report says, and that only the operator issued commands."""
    targets = dict(expected.targets)
    for one in store.dimensions(billing):
        if one.attempt in posted:  # the only attempt of such a run has its ID
            continue
        target = targets.pop((one.attempt, one.charge), None)
        if target is None:
            found.double(f"unexpected dimension {one.charge} of {one.attempt}")
        elif one.settled + one.waived + one.exposure != target:
            found.tip(f"{one.attempt} {one.charge}: {one.settled} + {one.waived} + {one.exposure}, not {target}")
    for attempt, charge in targets:
        found.lose(f"the dimension {charge} of {attempt}")
    done = Counter(store.commands(billing))
    for (case, action), count in done.items():
        if count > 1 or expected.commands.get(case) != action:
            found.double(f"{action} of {case}, {count} times, commanded: {expected.commands.get(case)}")


def _view(found: Audit, core: psycopg.Connection[Any], fold: Fold) -> None:
    """Check that the operations view equals the model computed from all events."""
    summaries = {run: amounts for run, *amounts in store.summaries(core)}
    for run_id, run in fold.runs.items():
        if summaries.pop(run_id, None) != [run.reserved, run.settled, run.released]:
            found.lose(f"the read model of {run_id} does not match its events")
    for run_id in summaries:
        found.double(f"the read model has run {run_id} without events")
    dimensions = {(run, attempt, charge): tuple(rest) for run, attempt, charge, *rest in store.seen_dimensions(core)}
    for run_id, run in fold.runs.items():
        for (attempt, charge), one in run.dimensions.items():
            told = (one.amount, one.waived, one.revision, one.exposure_state, one.exposure)
            if dimensions.pop((run_id, attempt, charge), None) != told:
                found.lose(f"the read model of {charge} of {attempt} does not match its events")
    for where in dimensions:
        found.double(f"the read model has dimension {where} without events")
    seen, told_cases = store.seen_cases(core), fold.cases
    found.cases = len(told_cases)
    found.resolved = sum(state in ENDED for state in told_cases.values())
    for case in seen.keys() | told_cases.keys():
        if seen.get(case) != told_cases.get(case):
            found.lose(f"case {case} is {seen.get(case)} in the read model but {told_cases.get(case)} in its events")
