"""Handlers end their transaction, change session state, swallow errors, raise anything, or outlast their call."""

from seapost.inbox.scheduling.pacing import UNSHARED_EVENTS_AFTER_ROLLBACK
from tests.fault.matrix.fault import Fault
from tests.fault.matrix.stage import DISPATCHERS
from tests.kit.bad_handlers import HANG, MISTAKES

NEIGHBOURS = 20
_OPEN = """
select count(*) from (
    select event_id from seapost.delivery_ready union all select event_id from seapost.delivery_lease) as d
where event_id = any (%s)"""


class HandlersMisbehave(Fault):
    """Sync and async handlers make every mistake on their first attempt, in claims shared with ordinary events."""

    name = "handlers-misbehave"

    def strike(self):
        """Hanging comes last: its timeout could use up the first attempt of other events before their handlers run."""
        self._deliver(MISTAKES)
        self._deliver([HANG])
        dead = [str(worker) for worker in self.stage.staff.values() if not worker.lives]
        assert not dead, "\n".join(["a handler ended its process", *dead])

    def mend(self):
        """The inbox gives a handler that misbehaved one transaction per event for a while; let that period pass."""
        events = UNSHARED_EVENTS_AFTER_ROLLBACK * (1 if self.stage.over_http else len(DISPATCHERS))
        self.stage.load(events, events)
        self.stage.await_end()

    def _deliver(self, mistakes):
        """Append events until a handler has made each mistake, and wait for their deliveries to end."""
        stage = self.stage
        while missing := [mistake for mistake in mistakes if not self._was_made(mistake)]:
            actions = missing + ["apply"] * NEIGHBOURS
            self.rng.shuffle(actions)
            stage.plan(f"handlers: {', '.join(action for action in actions if action in missing)}")
            events = stage.load(len(actions), len(actions), actions)
            stage.await_true(lambda events=events: not stage.source.value(_OPEN, events), "the end of their deliveries")

    def _was_made(self, mistake):
        return any(f"mistake {mistake}" in worker.reports for worker in self.stage.workers)
