"""Replaces the usage of a call or run. `api.call_correct` decides what is refunded, charged or owed."""

import re
from collections.abc import Collection
from typing import Final

from psycopg.types.json import Jsonb

from oceanway.api import sources
from oceanway.api.runs import read_run, read_usage
from oceanway.api.store import Session
from oceanway.contracts import money
from oceanway.contracts.errors import InvalidValue
from oceanway.usage import reading, tiers
from oceanway.wire import Run, Usage

_COMBINED: Final = re.compile(r"combined-[\w-]{20}")
"""The ID that `records` gives to a run of combined records."""


def correct(session: Session, run_id: str, reported: Usage) -> Run:
    """Store a correction, which may use any unit of the run's price book version."""
    for terms in session.call("run_prices_v2", session.stored(run_id)):  # none for an unknown run
        prices = terms["prices"]
        reading.require_tier(reported, prices, lambda: read_run(session, run_id).usage)
        shown = [
            one for one in sources.of_langchain(terms, reported, read_usage(terms, reported)) if not one.is_separate
        ]
        reported = sources.without(reported, sources.refused(session, shown))
        quantities = read_usage(terms, reported)
        stored = reading.canonical(quantities)
        if reading.is_long_context(quantities, reported, prices):
            _require_no_sum(read_run(session, run_id), stored, prices)
        sources.require(session, [one for one in sources.of_run(terms, reported, stored) if not one.is_separate])
        session.call("run_report_v1", session.stored(run_id), Jsonb(stored), True)  # noqa: FBT003
    return read_run(session, run_id)


def _require_no_sum(run: Run, billed: Collection[str], units: Collection[str]) -> None:
    """Reject a correction whose length would raise the prices of a run that is a sum of requests.

    Such a run was combined, or has more input than the threshold without its price.
    """
    earlier = run.usage or {}
    before, after = tiers.used(earlier, units), tiers.used(billed, units)
    highest = max((one.above for one in before), default=0)
    raised = [
        new
        for new in after
        if new.above > highest or any(old.unit == new.unit and old.above < new.above for old in before)
    ]
    if not raised:
        return
    first = min(raised)
    inputs = money.total(count for unit, count in earlier.items() if "input" in unit or unit.startswith("cache"))
    if _COMBINED.fullmatch(run.id) or inputs > first.above:
        rule = "would get a long-context price, but the run is a sum of requests"
        raise InvalidValue("usage", f"{rule}; add {first.name} with the tokens of its long requests, or 0")
