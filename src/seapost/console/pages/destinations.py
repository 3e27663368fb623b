"""The overview, and one destination with its controls."""

from collections.abc import Sequence
from datetime import UTC
from typing import Final

from starlette.responses import Response

from seapost.console.charts import Chart
from seapost.console.formats import duration
from seapost.console.glances import last_runs
from seapost.console.problems import Problem
from seapost.console.visit import Visit
from seapost.model.errors import InvalidSetting
from seapost.runtime import ActivityPoint, Operator
from seapost.store.status import COUNT_CEILING

CARDS_MAX: Final = 3
"""With more destinations, each gets a table row instead of charts."""
PERIODS: Final = {"15": "15 min", "60": "1 h", "360": "6 h", "1440": "24 h"}
_SEVERITIES: Final = ("error", "warning", "ok")


async def overview(visit: Visit, operator: Operator) -> Response:
    """Every destination, the most severe diagnosis first."""
    status = await operator.status()
    ranked = sorted(
        status.destinations,
        key=lambda one: (_SEVERITIES.index(status.diagnoses[one.destination].severity), -one.pending),
    )
    names = [one.destination for one in ranked]
    return visit.render(
        "outbox/overview.html",
        status=status,
        ranked=ranked,
        runs=await last_runs(operator),
        ceiling=COUNT_CEILING,
        dispatchers=len({worker.owner for workers in status.workers.values() for worker in workers}),
        **(await _activity(visit, operator, names) if len(names) <= CARDS_MAX else {}),
    )


async def show(visit: Visit, operator: Operator) -> Response:
    """One destination's backlog, workers and blocked keys."""
    name = visit.text("destination")
    status = await operator.status(name)
    if not status.destinations:
        raise Problem(404, "Not found", f"There is no destination {name}.")
    return visit.render(
        "outbox/destination.html",
        name=name,
        status=status,
        ceiling=COUNT_CEILING,
        **await _activity(visit, operator, [name]),
    )


async def pause(visit: Visit, operator: Operator) -> Response:
    """Stop delivering."""
    changed = await operator.pause(visit.text("destination"))
    return _back(visit, "Paused. Running deliveries will finish." if changed else "It was already paused.")


async def resume(visit: Visit, operator: Operator) -> Response:
    """Deliver again."""
    changed = await operator.resume(visit.text("destination"))
    return _back(visit, "Resumed." if changed else "It was not paused.")


def _back(visit: Visit, notice: str) -> Response:
    return visit.redirect(visit.url(f"/destinations/{visit.text('destination')}"), notice)


async def _activity(visit: Visit, operator: Operator, names: Sequence[str]) -> dict[str, object]:
    minutes = visit.get("minutes") or next(iter(PERIODS))
    if minutes not in PERIODS:
        raise InvalidSetting(f"minutes: must be one of {', '.join(PERIODS)}.")
    found = await operator.activity(*names, minutes=int(minutes))
    charts = {name: _charts(found.get(name, ())) for name in names}
    return {"charts": charts, "periods": PERIODS}


def _charts(points: Sequence[ActivityPoint]) -> tuple[Chart, Chart]:
    labels = [f"{one.at.astimezone(UTC):%H:%M}" for one in points]
    rates = {
        "acknowledged": [one.per_second for one in points],
        "failed": [None if one.failed is None else one.failed / one.seconds for one in points],
    }
    latencies = {"p50": [one.p50_seconds for one in points], "p95": [one.p95_seconds for one in points]}
    return Chart("Throughput per second", labels, rates, bars=True), Chart(
        "Latency, with the wait", labels, latencies, format=duration
    )
