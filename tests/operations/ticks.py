"""The action of a periodic event. Its ticks are sales like any other, so every other check covers them."""

from contextlib import asynccontextmanager
from datetime import UTC, datetime, time
from uuid import UUID

import seapost
from seapost.database.pool import open_pool
from seapost.runtime.workers.schedules import running_schedules
from tests.kit.eventually import eventually
from tests.operations.model import action
from tests.operations.oracle import Event
from tests.operations.streams import ROLE, Streams

_IS_AHEAD = "select next_at > seapost.clock_now() from seapost.schedule"


class Ticks(Streams):
    """Two processes run one schedule, after whatever restores, purges and deployments came before."""

    _ticks: tuple[int, ...] = ()

    @action(1, when=lambda self: not hasattr(self, "proofs"))
    def tick(self):
        """Let midnight pass. Of the days without a process, only the last gets its tick."""
        site, step = self.site, self.step + 1
        clock = seapost.Application("clock")
        clock.event(self.event_class)
        event = self.event_class(step=step, amounts={"cents": step * 100})
        clock.periodic("daily", "0 0 * * *", event, missed="latest")

        @asynccontextmanager
        async def processes():
            async with open_pool(site.databases["producer"].dsn, part="ticks", size_max=2) as pool:
                async with pool.connection() as connection:
                    await clock.schedules[0].declare(connection, "apply")
                site.go_to(site.day + 1)
                async with running_schedules(pool, [clock]), running_schedules(pool, [clock]):
                    yield

        self.processes.enter("ticks", processes())
        try:
            eventually(lambda: site.rows("producer", _IS_AHEAD) == [(True,)])
        finally:
            self.processes.stop("ticks")
        found = site.rows(
            "producer",
            "select event_id, occurred_at from seapost.event"
            " where convert_from(envelope, 'UTF8')::jsonb #> '{payload,step}' = to_jsonb(%s::int)",
            step,
        )
        assert [at for _, at in found] == [datetime.combine(site.now(), time(), UTC)], f"ticks: {found}"
        self._drop_previous()
        self.step, self._ticks = step, (*self._ticks, step)
        self.oracle.commit(Event(step, str(found[0][0]), found[0][0], site.day, site.day), self.release.routed)
        self.oracle.unnumbered |= {(one, step) for one in self.unreconciled["producer"]}
        if self._subscriber:
            self._feed.outbox.owed.add((ROLE, step))
            if self._was_restored:
                self._feed.unnumbered.add((ROLE, step))

    def _drop_previous(self) -> None:
        """A tick retires the previous one where that still waits. Any other retirement counts as a loss."""
        for step in [one for one in self._ticks if one in self.oracle.outbox.steps][-1:]:
            for role in self.release.routed:
                command = f"delivery list --state retired --destination {self.destination(role)} --limit 1000"
                listed = {one["eventId"] for one in self.site.succeed(command)["deliveries"]}
                if self.oracle.events[step].event_id in map(UUID, listed):
                    self.oracle.retire([(role, step)])
