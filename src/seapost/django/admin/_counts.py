"""The table above the admin's list: how many deliveries each task has in each state."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final
from urllib.parse import urlencode

from seapost import runtime
from seapost.model.deliveries import STATES, WAITING
from seapost.model.task_names import TaskCount
from seapost.store import delivery_list, health

FILTERS: Final[Mapping[str, Sequence[str]]] = {
    "all": STATES,
    "quarantined": ("quarantined",),
    "retrying": ("retrying",),
    "running": ("running",),
    "waiting": WAITING,
}


async def count_table(operator: runtime.Operator) -> list[tuple[str, str, list[tuple[str, str]]]]:
    """Rows of a task, its destination, and each filter's count and query string. The first has the totals."""
    async with operator.readers.connection() as connection:
        counts = await delivery_list.counts(connection, sorted(await health.routed(connection)))
    rows = {("", ""): counts}
    for one in (one for one in counts if one.count):
        rows.setdefault((one.task or "", one.destination), []).append(one)
    return [(*key, [(_total(own, state), query_of(state, *key)) for state in FILTERS]) for key, own in rows.items()]


def query_of(state: str, task: str, destination: str) -> str:
    """The query string of a filter."""
    return urlencode({"state": state, "task": task, "destination": destination})


def _total(counts: list[TaskCount], state: str) -> str:
    own = [one for one in counts if one.state in FILTERS[state]]
    return f"{sum(one.count for one in own):,}" + "+" * any(one.is_capped for one in own)
