"""Replaces the usage of a call or run. `api.call_correct` decides what is refunded, charged or owed."""

from __future__ import annotations

from decimal import Decimal

from psycopg.types.json import Jsonb

from oceanway.api.runs import read_run
from oceanway.api.store import Session
from oceanway.client.models import Run, Usage
from oceanway.contracts import usage


def correct(session: Session, run_id: str, reported: Usage) -> Run:
    """Store a correction, which may use any unit of the run's price book version."""
    for terms in session.call("run_prices_v1", session.stored(run_id)):  # none for an unknown run
        prices = {unit: Decimal(price) for unit, price in terms["prices"].items()}
        usage.require_tier(reported, prices, lambda: read_run(session, run_id).usage)
        quantities = usage.priced(usage.parse(reported, prices), prices)
        usage.cost(quantities, prices)  # raises if it is out of range
        session.call("run_report_v1", session.stored(run_id), Jsonb(usage.canonical(quantities)), True)  # noqa: FBT003
    return read_run(session, run_id)
