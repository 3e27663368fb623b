"""The unfinished tasks of `django.tasks`, for `seapost status`."""

from __future__ import annotations

from collections import Counter
from itertools import product
from typing import Final

from seapost.model.deliveries import STATES, DeliveryFilter
from seapost.model.task_names import DESTINATION_PREFIX, task_name
from seapost.runtime.operator.client import Operator
from seapost.runtime.operator.results import Status

EXAMINED_MAX: Final = 1_000


async def task_counts(operator: Operator, report: Status) -> list[dict[str, object]]:
    """Count the oldest deliveries of each queue and state by task. With `isCapped`, a count is a lower bound."""
    queues = [one.destination for one in report.destinations if one.destination.startswith(DESTINATION_PREFIX)]
    rows: list[dict[str, object]] = []
    async with operator.session() as session:
        for state, queue in product(STATES, queues):
            page = await session.deliveries(DeliveryFilter(destination=queue, states=[state]), limit=EXAMINED_MAX)
            rows.extend(
                {"task": name, "destination": queue, "state": state, "count": count, "isCapped": bool(page.next)}
                for name, count in Counter(task_name(one.event_type, one.key) for one in page.items).most_common()
                if name
            )
    return rows
