"""The tables above the admin's list: the tasks, the schedules, and how many deliveries each filter has."""

from collections.abc import Mapping, Sequence
from typing import Any, Final
from urllib.parse import urlencode

from seapost import runtime
from seapost.console.formats import duration
from seapost.model.deliveries import STATES, WAITING
from seapost.model.task_names import DESTINATION_PREFIXES, TaskCount
from seapost.runtime.jobs.task_table import FAILED, NOT_RUNNING, Figure, TaskRow, read_tasks
from seapost.store import delivery_list, health, schedules

FILTERS: Final[Mapping[str, Sequence[str]]] = {
    "all": STATES,
    "quarantined": ("quarantined",),
    "retrying": ("retrying",),
    "interrupted": ("interrupted",),
    "running": ("running",),
    "waiting": WAITING,
}
TITLES: Final = {",".join(NOT_RUNNING): "waiting or retrying", ",".join(FAILED): "failed"}


async def tables(operator: runtime.Operator, task: str, *, is_unfiltered: bool) -> dict[str, Any]:
    """The context of `tables.html`. The tasks and schedules stand only above the whole list."""
    async with operator.readers.connection() as connection:
        names = sorted(await health.routed(connection))
        counts = await delivery_list.counts(connection, names)
        found = _filter_table(counts, task)
        if is_unfiltered and any(name.startswith(DESTINATION_PREFIXES) for name in names):
            table = await read_tasks(connection, counts)
            found |= {"title": "Tasks", "table": table, "tasks": [_cells(row) for row in table.rows]}
        if is_unfiltered and (statuses := await schedules.statuses(connection)):
            runs = await schedules.last_runs(connection)
            found["schedules"] = [(one, runs.get(f"{one.application}/{one.name}", ())) for one in statuses]
    return found


def query_of(state: str, task: str, destination: str, since: str | None = None) -> str:
    """The query string of a filter."""
    return urlencode({"state": state, "task": task, "destination": destination} | ({"since": since} if since else {}))


def _filter_table(counts: Sequence[TaskCount], task: str) -> dict[str, Any]:
    """Each filter's count and query string: in total, for the events of each destination, and for the chosen task."""
    rows = {("", ""): [*counts]}
    for one in (one for one in counts if one.count and one.task in (None, task)):
        rows.setdefault((one.task or "", one.destination), []).append(one)
    states = [name for name in FILTERS if name != "interrupted" or any(one.state == name for one in counts)]
    cells = [(*key, [(_total(own, state), query_of(state, *key)) for state in states]) for key, own in rows.items()]
    return {"states": states, "counts": cells}


def _total(counts: list[TaskCount], state: str) -> str:
    own = [one for one in counts if one.state in FILTERS[state]]
    return f"{sum(one.count for one in own):,}" + "+" * any(one.is_capped for one in own)


def _cells(row: TaskRow) -> tuple[TaskRow, list[list[tuple[str, str]]]]:
    """Each cell has a figure, and perhaps parts of it. Each of those is a text and a link, unless it has no jobs."""

    def link(figure: Figure, words: str = "") -> tuple[str, str]:
        query = query_of(",".join(figure.states), row.task, row.destination, figure.query["since"])
        return f"{figure} {words}".strip(), f"?{query}" if figure.count or figure.is_capped else ""

    def parts(**figures: Figure) -> list[tuple[str, str]]:
        return [link(one, words) for words, one in figures.items() if one.count]

    successes = "calls/?" + urlencode({name: value for name, value in row.successes.items() if value})
    older = [link(row.quarantined, "in quarantine in all")] if row.has_older_failures else []
    return row, [
        [link(row.waiting), *parts(retrying=row.retrying, interrupted=row.interrupted)],
        [link(row.running)],
        [(f"{row.succeeded:,}", successes if row.succeeded else "")],
        [link(row.failed), *parts(retired=row.retired), *older],
        *([(duration(one), successes if one else "")] for one in (row.usual_seconds, row.slow_seconds)),
    ]
