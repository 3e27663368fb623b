"""Actions on deliveries: pause, retry, redeliver, replay, retire, restart and freeze."""

import re
import time
from datetime import timedelta
from unittest.mock import patch

import pytest
from hypothesis import strategies as st

from seapost.dispatcher.link import TransportLink
from seapost.transport import progress
from tests.kit.ordering import use_long_runs
from tests.kit.server_defaults import frozen
from tests.operations import shop
from tests.operations.model import JOB, PICKS, ROLES, SALES, TRAFFIC, Model, action
from tests.operations.processes import DESTINATION, SECONDS_MAX

_SETTLED = (
    ("consumer", "select count(*) from public.applied"),
    ("producer", "select count(*) from seapost.outbox_quarantine where destination <> 'views'"),
)
_HANDLER_FAILURES = """
select event_id, split_part(error_ref, '-', 2), error_message, error_traceback from seapost.delivery_attempt_finish
where error_ref ~ '^handler-(Reject|RuntimeError)-' and error_code <> 'identity_conflict'"""


class Deliveries(Model):
    """Failures and their repair."""

    def __init__(self, *arguments, **options) -> None:
        super().__init__(*arguments, **options)
        self.revived: set[int] = set()
        """Events of a restored producer. A consumer may have expired their receipts since the backup."""
        self.first_replayable: dict[str, int] = {}
        """The first step of each consumer that was renamed."""

    @action(1, role=ROLES, command=st.sampled_from(["pause", "resume"]))
    def pause_or_resume(self, role, command):
        """Resuming may be refused, but never lets an event overtake a lost one."""
        self.site.run(f"destination {command} {self.destination(self.routed(role))}")

    @action(is_fixed=st.sampled_from([True, True, False]))
    def redeliver(self, is_fixed):
        """Retry what has failed, with or without fixing the handlers first."""
        self._verify_visible()
        if is_fixed:
            self.bugs.clear()
        self._retry(self.status())

    @action(3, role=ROLES, scope=st.sampled_from(["all", "undelivered", "recent", "event"]), pick=PICKS)
    def replay(self, role, scope, pick=0):
        """Send history again."""
        self.send_history(self.routed(role), scope, pick)

    @action(when=lambda self: self._undelivered(), pick=PICKS)
    def retire(self, pick):
        """Give up one delivery that is waiting, delayed or quarantined."""
        waiting = self._undelivered()
        role, step = waiting[pick % len(waiting)]
        done = self.site.run(
            f"destination retire {self.destination(role)} --event {self.oracle.events[step].event_id} {JOB}"
        )
        # A stop can leave an attempt without an answer.
        assert done.code == 0 or (done.code, list(done.document["notStopped"])) == (8, ["unanswered"]), done.stdout
        self.oracle.retire([(role, step)])

    @action(1, backlog=st.lists(SALES, min_size=2, max_size=6))
    def restart_while_busy(self, backlog):
        """Stop the dispatcher at its first claim. A graceful stop leaves no lease to expire."""
        self.trade(["stop", *backlog])
        self._start()
        deadline, leases = time.monotonic() + SECONDS_MAX, "select event_id from seapost.delivery_lease"
        while self._busy() and not self.site.rows("producer", leases):
            assert time.monotonic() < deadline, f"never claims: {self._busy()}"
        self.processes.stop_dispatcher()
        assert not (left := self.site.rows("producer", leases)), f"leases left: {left}"
        self.check()
        self.trade(["deliver"])

    @action(1, backlog=st.lists(SALES, min_size=2, max_size=6))
    def slow_down(self, backlog):
        """From now on every handler counts as slow: its call settles outcomes early and gives up its lane."""
        self.trade(["stop", *backlog])
        self.cleanup.enter_context(patch.multiple(progress, SLOW_SECONDS=0, LOOK_SECONDS_MIN=0.002))
        self.cleanup.enter_context(patch.dict(DESTINATION))
        DESTINATION.pop("lanes", None)
        self.trade(["deliver"])

    @action(2, backlog=st.lists(SALES, min_size=4, max_size=10))
    def drain_one_key(self, backlog):
        """Let one key pile up, and deliver it in the longest runs possible."""
        self.trade(["stop", *(sale._replace(key="a") for sale in backlog)])
        with pytest.MonkeyPatch.context() as patches:
            use_long_runs(patches)
            self.trade(["deliver", "stop"])

    @action(1, backlog=st.lists(SALES, min_size=2, max_size=6))
    def replace_transports(self, backlog):
        """Replace each remote transport after every call, as after a stall."""
        self.trade(["stop", *backlog])
        with patch.object(TransportLink, "observe", lambda link, *_: link._replace(0)):
            self.trade(["deliver"])

    @action(1, meanwhile=TRAFFIC)
    def freeze_consumer(self, meanwhile):
        """Deliver to a read-only consumer database. The deliveries wait, and none is applied or quarantined."""
        self.trade(["stop"])
        self.processes.stop_consumers()
        before = [self.site.rows(*query) for query in _SETTLED]
        with frozen(self.site.databases["consumer"].dsn):
            self.trade([*meanwhile, "deliver", "stop"])
            self.processes.stop_consumers()
            assert [self.site.rows(*query) for query in _SETTLED] == before, "settled during a freeze"
        for name, one in self.status().items():
            if one["pending"]:
                self.site.succeed(f"destination retry-now {name}")

    def send_history(self, role: str, scope: str, pick: int = 0) -> None:
        """Exit code 0 promises every event in scope. Only the horizon or an unreadable archive excuses one."""
        site, events = self.site, self.oracle.events
        steps, option = sorted(self.oracle.outbox.steps), {"undelivered": "--undelivered"}.get(scope, "")
        if role in self.first_replayable:
            steps, scope = [step for step in steps if step >= self.first_replayable[role]], "event"
            if not steps:
                return
        if scope == "recent":
            steps = [step for step in steps if events[step].day >= site.day - 40]
            option = f"--since {site.now() - timedelta(days=40):%Y-%m-%d}"
        elif scope == "event" and steps:
            steps = [steps[pick % len(steps)]]
            option = f"--event {events[steps[0]].event_id}"
        done = site.run(f"destination replay {self.destination(role)} {option} --withdrawn {JOB}")
        excused = {step for step in steps if done.code and (self.is_old(step) or step in self.unreadable())}
        if "error" in done.document:
            assert excused or self.horizon_days or self.unreadable(), f"refused without a reason: {done.stdout}"
            return
        self.oracle.request((role, step) for step in steps if step not in excused)
        self.oracle.request(((role, step) for step in excused), promised=False)

    def check(self) -> None:
        """Whatever a consumer would refuse is refused before it is queued."""
        super().check()
        steps = self.steps_by_id()
        query = "select event_id, destination, reason from seapost.outbox_quarantine where reason <> 'handler_rejected'"
        for event_id, destination, reason in self.site.rows("producer", query):
            if destination in {shop.VIEWS, shop.NOTES}:  # proofs judge those
                continue
            step = steps[event_id]
            assert step in self.revived and self.is_old(step), f"queued in vain: {step} at {destination}: {reason}"  # noqa: PT018
            self.oracle.report([(destination.removesuffix("-2"), step)])
        self._verify_explained(steps)

    def _verify_explained(self, steps: dict) -> None:
        """Each failure of a handler has its own event's text, as far as the setting allows."""
        details = self.processes.error_details
        for event_id, kind, message, traceback in self.site.rows("producer", _HANDLER_FAILURES):
            reason = f"a bug\\x00 at step {steps[event_id]}"
            at = r" at (\w+/)*\w+\.py:\d+"
            expected = re.escape(reason if kind == "Reject" else f"RuntimeError: {reason}" if details else kind)
            is_right = re.fullmatch(expected + at * (kind != "Reject"), message or "")
            assert is_right, f"wrongly explained: {kind} of step {steps[event_id]}: {message!r}"
            is_terse = re.fullmatch(f"Reject{at}", traceback or "") if kind == "Reject" else traceback is None
            assert (reason in traceback) if details else is_terse, f"wrong traceback: {traceback}"

    def recover(self) -> None:
        """Drain every destination."""
        super().recover()
        self._verify_visible()
        self.drain()

    def drain(self, only: str | None = None) -> None:
        """Fix the handlers, wait for the delays, and do what `status` suggests."""
        self.bugs.clear()
        self.site.go_to(max([self.site.day, *(event.due_day for event in self.oracle.events.values())]))
        for _ in range(5):
            self.trade(["deliver"])
            waiting = {name: one for name, one in self.status().items() if _waiting(one) and only in {None, name}}
            if not waiting:
                return
            for name, one in waiting.items():
                if one["pausedAt"]:
                    self.site.succeed(f"destination resume {name}")
            self._retry(waiting)
        raise AssertionError(f"waits for ever: { {name: one['diagnosis'] for name, one in waiting.items()} }")

    def verify_end(self) -> None:
        """Every committed event is applied, retired or reported."""
        assert not self.oracle.missing(), f"lost: {self.oracle.missing()}"
        super().verify_end()

    def _retry(self, status: dict[str, dict]) -> None:
        for name, one in status.items():
            if one["pending"]:
                self.site.succeed(f"destination retry-now {name}")
        for name, reason in self.site.rows(
            "producer", "select distinct destination, reason from seapost.outbox_quarantine"
        ):
            command = "quarantine redeliver --destination" if reason == "handler_rejected" else "destination retire"
            self.site.run(f"{command} {name} --reason {reason} {JOB}")

    def _undelivered(self) -> list[tuple[str, int]]:
        return [one for one in self.oracle.missing() if one not in self.oracle.seen]

    def _verify_visible(self) -> None:
        """`status` counts every delivery that waits."""
        waiting = self._undelivered()
        status = self.status() if waiting else {}
        for role in {role for role, _ in waiting}:
            steps = [step for one, step in waiting if one == role]
            shown = status[self.destination(role)]
            assert _waiting(shown) >= len(steps), f"waits unseen: {steps} for {role}, but status shows {shown}"


def _waiting(status: dict) -> int:
    return status["pending"] + status["scheduled"] + status["leased"] + status["quarantined"]
