"""The finalization worker (FIN-03 to FIN-07).

| The worker finds | Result |
|---|---|
| no closure watermark in the trigger | Finish `closure_event_not_applied`; no owner is read (FIN-03, AMB-34) |
| a dimension without a settlement input | Finish `settlement_input_not_applied` (REF-37) |
| an owner's conflict, gate open | decision, case identity and case request (TX-26) |
| an owner's conflict, gate closed | retry (AMB-51) |
| an owner that cannot answer yet | retry (AMB-45) |
| every input | the finalization (TX-10) |

A work item that a newer generation has superseded meanwhile writes nothing.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from datetime import timedelta
from decimal import Decimal
from typing import TYPE_CHECKING, Any, Final

import psycopg
from psycopg import Connection

from oceanway.contracts.errors import OceanWayError, OwnerConflict, Stale
from oceanway.pipeline.billing import store_finalization as store
from oceanway.pipeline.billing.finalization.claimed import ClaimedWork
from oceanway.pipeline.billing.finalization.evaluator import (
    CONFLICT_GATE_CLOSED,
    AwaitingEvent,
    CaseRequired,
    Ending,
    Evaluator,
    Finalized,
    Outcome,
)
from oceanway.pipeline.billing.store_finalization import PriceKey
from oceanway.pipeline.works.loop import LEASE, Backoff, Later, LeaseWorker
from seapost.internal import Kind, Metric, get_logger, metrics

if TYPE_CHECKING:
    from oceanway.pipeline.reads.client import Reader
    from seapost.internal import SyncPool

_log = get_logger("oceanway.pipeline.billing.finalization.worker")
_RETRIED: Final = metrics.PROCESS.counter(
    Metric("oceanway_finalizations_postponed_total", Kind.COUNTER, "Finalizations scheduled for a retry.", ("reason",))
)
_REASONS: Final = (CONFLICT_GATE_CLOSED, "owner_unreadable", "other")

BACKOFF: Final = Backoff(timedelta(milliseconds=200), timedelta(seconds=60))


class FinalizationRunner(LeaseWorker[ClaimedWork, Outcome]):
    """Processes finalization work items. Those that wait with `conflict_gate_closed` need an operator (AMB-51).

    Args:
        is_gate_open: whether a conflict may become a case; by default the database is read at each conflict (REF-43).
    """

    def __init__(
        self,
        pool: SyncPool,
        reader: Reader,
        *,
        lease: timedelta = LEASE,
        backoff: Backoff = BACKOFF,
        is_gate_open: Callable[[], bool] | None = None,
    ) -> None:
        super().__init__()
        self._pool = pool
        self._lease = lease
        self._backoff = backoff
        self._prices: dict[PriceKey, Decimal] = {}
        self._evaluator = Evaluator(reader, self._price, is_gate_open=is_gate_open or self._read_gate)
        for reason in _REASONS:
            _RETRIED.labels(reason)

    def claim(self, limit: int) -> list[ClaimedWork]:
        """Lease the due finalizations."""
        with self._pool.connection() as connection:
            rows = store.claim_works(connection, self.owner, limit, self._lease)
        return [ClaimedWork.of(row) for row in rows]

    def evaluate(self, works: Sequence[ClaimedWork], now: str) -> list[Ending]:
        """Read the owners and decide each finalization."""
        return self._evaluator.evaluate(works, now)

    def write(self, outcomes: Sequence[Outcome]) -> None:
        """Write the outcomes in one transaction."""
        ordered = sorted(outcomes, key=_lock_order)
        with self._pool.connection() as connection:
            if len(ordered) > 1:
                store.lock_in_order(connection, [one.work.subject["billingReservationId"] for one in ordered])
            write_endings(connection, ordered)

    def write_failed(self, outcome: Outcome, error: Exception) -> Later[ClaimedWork] | None:
        """Retry the work item, unless a newer generation has superseded it."""
        match error:
            case Stale():
                self.waiting["fence_moved_on"] += 1
                return None
            case OwnerConflict():
                _log.error("finalization_conflict", work=outcome.work.quad.ref, exc_info=error)
                return Later(outcome.work, "identity_conflict")
            case OceanWayError() | psycopg.Error():
                _log.warning("finalization_not_written", work=outcome.work.quad.ref, exc_info=error)
                return Later(outcome.work, type(error).__name__)
            case _:
                raise error

    def retry(self, later: Sequence[Later[ClaimedWork]]) -> None:
        """Release the leases with a backoff, and store the reasons."""
        for reason, count in Counter(one.reason for one in later).items():
            _log.warning("finalization_waits", reason=reason, works=count)
            _RETRIED.labels(reason if reason in _REASONS else "other").inc(count)
        with self._pool.connection() as connection:
            store.retry_works(
                connection,
                [(one.work.quad.ref, one.work.fencing_token) for one in later],
                reasons=[one.reason for one in later],
                base=self._backoff.base,
                longest=self._backoff.longest,
            )

    def _read_gate(self) -> bool:
        with self._pool.connection() as connection:
            return store.read_gate(connection).enabled

    def _price(self, keys: Sequence[PriceKey]) -> dict[PriceKey, Decimal]:
        """Return unit prices. They never change, so each is read once."""
        unknown = [key for key in dict.fromkeys(keys) if key not in self._prices]
        if unknown:
            with self._pool.connection() as connection:
                found = store.read_prices(connection, unknown)
            self._prices |= {key: Decimal(text) for key, text in zip(unknown, found, strict=True) if text is not None}
        return self._prices


def _lock_order(ending: Outcome) -> tuple[str, str]:
    """All workers lock accounts in this order."""
    subject = ending.work.subject
    return subject["billingAccountId"], subject["billingReservationId"]


def write_endings(connection: Connection[Any], endings: Sequence[Ending]) -> None:
    """Write the outcomes in the caller's transaction; `Later` writes nothing."""
    awaiting = [one for one in endings if isinstance(one, AwaitingEvent)]
    if awaiting:
        store.finish_works(connection, [_finished(one) for one in awaiting])
    finalized = [one for one in endings if isinstance(one, Finalized)]
    if finalized:
        store.commit_finalizations(connection, [finalization_of(one) for one in finalized])
    for one in endings:
        if isinstance(one, CaseRequired):
            store.require_reconciliation(
                connection,
                decision=one.decision.canonical(),
                identity=one.identity.canonical(),
                finish=one.finish.canonical(),
                envelope=one.envelope,
                fencing_token=one.work.fencing_token,
                expected_revision=one.work.fence_revision,
            )


def _finished(ending: AwaitingEvent) -> store.Finished:
    return store.Finished(ending.finish.canonical(), ending.work.fencing_token, ending.work.fence_revision)


def finalization_of(ending: Finalized) -> store.Finalization:
    """The documents and the lease with which a reservation is finalized."""
    return store.Finalization(
        decision=ending.decision.canonical(),
        fact=ending.fact.canonical(),
        finish=ending.finish.canonical(),
        envelope=ending.envelope,
        fencing_token=ending.work.fencing_token,
        catch_up_works=ending.opening.works,
        dimension_states=ending.opening.dimension_states,
    )
