"""Says what the database has, or what a name may mean, when a destination or a type selects nothing."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Sequence
from typing import TYPE_CHECKING, Final

from seapost.model.deliveries import STATES
from seapost.model.task_names import ANY_MODULE, TYPE_PREFIXES, stored_type
from seapost.store import delivery_list, health, schedules

if TYPE_CHECKING:  # Django's admin imports this module in a web process, which loads no part of a worker
    from seapost.runtime.databases import Session
    from seapost.runtime.operator.connections import Readers

NAMES_MAX: Final = 20


async def unknown_destination(connection: Session, name: str) -> str:
    """The message for a destination that no route has, with the queue that it may mean."""
    hint = await delivery_list.destination_hint(connection, name)
    return f"destination: no registered route has the destination {name}{hint or '.'}"


async def unknown_destinations(readers: Readers, names: Sequence[str]) -> list[str]:
    """The messages for a command that does not refuse such destinations."""
    if not names:
        return []
    async with readers.connection() as connection:
        known = await health.routed(connection)
        return [await unknown_destination(connection, name) for name in names if name not in known]


async def scheduled_by(readers: Readers, name: str) -> str | None:
    """The task or event type of the schedule with this name, which may have its application as `status` shows it."""
    async with readers.connection() as connection:
        runs = await schedules.last_runs(connection)
    return next((last.runs for shown, (last, *_) in runs.items() if name in (shown, shown.partition("/")[2])), None)


async def other_name(readers: Readers, name: str) -> str | None:
    """What a filter by type may mean instead: the task of a schedule, or a task without its module."""
    if (scheduled := await scheduled_by(readers, name)) not in (None, name):
        return scheduled
    if "." in name or "/" in name:
        return None
    async with readers.connection() as connection:
        types = await delivery_list.routed_types(connection, sorted(await health.routed(connection)))
    has_tasks = any(one.startswith(TYPE_PREFIXES) for one in types)
    is_type = name.partition("@")[0] in {one.partition("@")[0] for one in types}
    return ANY_MODULE + name if has_tasks and not is_type else None


async def unmatched_types(
    readers: Readers, types: Sequence[str], destination: str | None, states: Collection[str]
) -> str:
    """The message for types that select nothing. History is not counted, so the routes stand for it."""
    async with readers.connection() as connection:
        names = [destination] if destination else sorted(await health.routed(connection))
        counts = [one for one in await delivery_list.counts(connection, names) if one.state in states]
        routed = [] if {*states} <= {*STATES} else await delivery_list.routed_types(connection, names)
    totals, capped = Counter[str](), set[str]()
    for one in counts:
        if name := one.task or one.event_type:
            totals[name] += one.count
            capped |= {name} if one.is_capped else set()
    what = "unfinished" if {*states} >= {*STATES} else " or ".join(states)
    there = [f"{name} ({count:,}{'+' * (name in capped)})" for name, count in totals.most_common()]
    is_there = {*map(stored_type, types)} <= {*map(stored_type, totals)}
    parts = [f"The type {' or '.join(types)} selects nothing {'with the other filters' if is_there else 'here'}."]
    parts += [f"The {what} deliveries are {_listed(there)}."] if there else []
    parts += [f"The routes have {_listed(routed)}."] if routed else []
    return " ".join(parts + [f"No {what} delivery was found."] * (not there and not routed))


def _listed(names: Sequence[str]) -> str:
    return ", ".join(names[:NAMES_MAX]) + f" and {len(names) - NAMES_MAX} more" * (len(names) > NAMES_MAX)
