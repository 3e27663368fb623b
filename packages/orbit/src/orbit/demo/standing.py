"""Reads the progress of a run from its database and displays it."""

from dataclasses import dataclass
from typing import Any, Final

from psycopg import AsyncConnection
from rich.console import Console

from orbit.demo.platform import ROLES, Role
from seapost.harness import LiveProgress

_TASKS: Final = """
select count(*) filter (where t.state in ('succeeded', 'failed', 'cancelled')), count(*),
       (select count(*) from demo.result_events)
from orbit.tasks as t"""
_SUBSCRIPTIONS: Final = """
select s.name, s.status,
       (select count(*) from demo.event_deliveries as d
        where d.subscription_id = s.subscription_id and d.state = 'ACKED'),
       (select count(*) from demo.event_deliveries as d
        where d.subscription_id = s.subscription_id and d.state = 'LEASED'),
       (select count(*) from demo.result_events as r where r.queue_id = s.queue_id)
from orbit.event_subscriptions as s"""


@dataclass(frozen=True, slots=True)
class Share:
    """Progress of one subscriber: results acknowledged, currently leased, and in its queue's journal."""

    status: str = "ACTIVE"
    acked: int = 0
    leased: int = 0
    results: int = 0


@dataclass(frozen=True, slots=True)
class Standing:
    """Progress of a run: finished tasks, all tasks, results in the journal, and each subscriber's progress."""

    final: int
    tasks: int
    results: int
    shares: dict[str, Share]

    def is_done(self, tasks: int) -> bool:
        """Whether all tasks are finished and every subscriber has acknowledged all results."""
        caught_up = all(share.acked == share.results for share in self.shares.values())
        return self.final == tasks and len(self.shares) == len(ROLES) and caught_up

    def share(self, role: Role) -> Share:
        """Return the progress of one subscriber."""
        return self.shares.get(role.name, Share())


async def look(observer: AsyncConnection[Any]) -> Standing:
    """Read the current progress."""
    tasks = await (await observer.execute(_TASKS)).fetchone()
    rows = await (await observer.execute(_SUBSCRIPTIONS)).fetchall()
    final, all_tasks, results = tasks or (0, 0, 0)
    return Standing(final, all_tasks, results, {row[0]: Share(*row[1:]) for row in rows})


class View(LiveProgress):
    """Bars on a terminal, a line every few seconds elsewhere."""

    def __init__(self, console: Console, *, tasks: int) -> None:
        super().__init__(console)
        self._tasks = tasks

    def refresh(self, standing: Standing, note: str) -> None:
        """Show the progress and the latest incident."""
        self.bar("tasks", standing.final, self._tasks, note)
        for role in ROLES:
            share = standing.share(role)
            said = "paused" if share.status == "PAUSED" else f"{share.leased} leased" if share.leased else ""
            self.bar(role.name, share.acked, share.results, said)
        shares = ", ".join(
            f"{role.name} {standing.share(role).acked:,} of {standing.share(role).results:,}" for role in ROLES
        )
        self.line(f"{standing.final:,} of {self._tasks:,} tasks done; acknowledged: {shares}", note)
