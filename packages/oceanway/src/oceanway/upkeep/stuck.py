"""Finds runs whose bill or correction makes no progress, and the cause."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import timedelta
from typing import TYPE_CHECKING, Any

from psycopg import Connection

from oceanway.contracts.money import text
from oceanway.installation.layout import Database, Kind
from oceanway.upkeep import store

if TYPE_CHECKING:
    from oceanway.installation.settings import Settings


@dataclass(frozen=True, slots=True)
class StuckRun:
    """One run; `held` is 0 if it was billed and only a correction is stuck. The age counts from admission."""

    run_id: str
    account_id: str
    held: str
    currency: str
    age_seconds: float
    cause: str


@dataclass(frozen=True, slots=True)
class StuckRuns:
    """The oldest stuck runs, and how many there are in all."""

    runs: list[StuckRun]
    total: int


def stuck_runs(settings: Settings, limit: int = 100) -> StuckRuns:
    """Runs that a service has blocked, and runs still unbilled after `policy.stuck_after_seconds`.

    Up to `limit` spending windows and calls that could not be posted in that time come first.
    """
    with (
        store.session(settings, Kind.AUDIT, Database.BILLING) as billing,
        store.session(settings, Kind.AUDIT, Database.EXECUTION) as execution,
        store.session(settings, Kind.AUDIT, Database.METERING) as metering,
    ):
        return find_stuck(billing, execution, metering, timedelta(seconds=settings.policy.stuck_after_seconds), limit)


def find_stuck(
    billing: Connection[Any],
    execution: Connection[Any],
    metering: Connection[Any],
    stuck_after: timedelta,
    limit: int,
) -> StuckRuns:
    """As `stuck_runs`, on open connections."""
    blocked = store.blocked(metering)
    held = store.stuck_in_billing(billing, stuck_after, list(blocked), limit)
    executed = store.executed(execution, [one.run_id for one in held])
    waiting = store.without_usage(metering, [attempt for run in executed.values() for attempt in run.attempts])
    unposted = store.unposted(billing, stuck_after, limit)
    runs: list[StuckRun] = []
    for one in [*unposted, *held]:
        cause = blocked.get(one.run_id) or one.reason or _waits_for(executed.get(one.run_id), waiting)
        age = round(one.age.total_seconds(), 1)
        runs.append(StuckRun(one.run_id, one.account_id, text(one.amount), one.currency, age, cause))
    return StuckRuns(runs, sum(found[0].total for found in (unposted, held) if found))


def _waits_for(run: store.Executed | None, without_usage: set[str]) -> str:
    if run is None:
        return "not_started"
    if not run.is_closed:
        return "not_closed"
    if not run.has_outcomes:
        return "outcome_missing"
    return "usage_missing" if without_usage.intersection(run.attempts) else "backlog"
