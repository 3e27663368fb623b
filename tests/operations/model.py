"""The state that all actions share, the traffic between actions, and the checks after each."""

import random
import shutil
import time
from contextlib import ExitStack
from datetime import timedelta
from functools import cached_property, wraps
from typing import NamedTuple
from unittest.mock import patch
from uuid import UUID

from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, rule

import seapost
from seapost.testing.databases import DatabaseServer, open_directory
from tests.operations import shop
from tests.operations.oracle import Event, Oracle, Row
from tests.operations.processes import SECONDS_MAX, Processes
from tests.operations.site import KEEP_DAYS, Site

JOB = "--case OPS-1 --yes"
_ACTIONS = {}


class Sale(NamedTuple):
    """One append. `fate` is `commit`, `rollback`, or a bug of one consumer, such as `search:reject`."""

    key: str
    fate: str = "commit"
    delay_days: int = 0

    def __repr__(self) -> str:
        return f"Sale{tuple(self)}".replace(", 0)", ")").replace(", 'commit')", ")")


KEYS = st.sampled_from("aabc")
ROLES = st.sampled_from(["search", "search", "billing", "ledger"])
PICKS = st.integers(0, 30)
_BUGS = [f"{role}:{bug}" for role in shop.ORDERED for bug in ("reject", "crash")]
SALES = st.builds(
    Sale, KEYS, st.sampled_from(["commit"] * 28 + ["rollback"] * 2 + _BUGS), st.sampled_from([0] * 20 + [1, 60, 200])
)
TRAFFIC = st.builds(
    lambda sales, end: [*sales, *end],
    st.lists(SALES, max_size=3),
    st.sampled_from([(), ("deliver",), ("deliver",), ("deliver",), ("deliver",), ("stop",)]),
)
"""Appends. Then `deliver` starts the dispatcher and leaves it running, and `stop` stops it."""

BUSY = """
select destination from unnest(%s::text[]) as n (destination) left join seapost.destination_setting using (destination)
where destination in (select destination from seapost.delivery_lease)
   or paused_at is null and (receipts_lost_at is null or not ordered) and destination in (
       select destination from seapost.delivery_ready as r
       where available_at <= (select seapost.clock_now()) and (scheduled or not blocked) and (scheduled or not exists (
           select from seapost.line_members as m
           join (select line, event_id from seapost.line_quarantine
                 union all
                 select line, event_id from seapost.delivery_ready join seapost.line_members using (member_id)
                 where standing = 1 and available_at > (select seapost.clock_now())) as w using (line)
           where m.member_id = r.member_id and w.event_id < r.event_id))
       union all select destination from seapost.ordering_signal)"""
"""The destinations for which a dispatcher still has work. A projection's deliveries wait behind a failed one."""


def action(weight=2, when=lambda _: True, **strategies):
    """Make a method one of the model's actions. It is followed by the traffic `then` and by the checks.

    Args:
        weight: how often it is chosen, relative to the others.
        when: whether it is possible in the model's state.
        strategies: for the method's arguments.
    """

    def decorate(method):
        @wraps(method)
        def step(self, then=(), **arguments):
            shown = [f"{name}={value!r}" for name, value in (arguments | ({"then": then} if then else {})).items()]
            self.history.append(f"model.{method.__name__}({', '.join(shown)})")
            self.is_sound = False
            method(self, **arguments)
            self.trade(then)
            self.is_sound = True

        _ACTIONS[method.__name__] = weight, when, st.fixed_dictionaries(strategies | {"then": TRAFFIC})
        return step

    return decorate


class Model(RuleBasedStateMachine):
    """One history. Subclasses add actions, and extend `check`, `recover` and `verify_end`."""

    def __init__(self, server: DatabaseServer, *, http: bool) -> None:
        super().__init__()
        self.server, self.http = server, http
        self.history: list[str] = []
        self.is_sound = True
        self.cleanup = ExitStack()
        self.folder = open_directory()
        self.cleanup.callback(shutil.rmtree, self.folder)
        self.cleanup.enter_context(patch("seapost.dispatcher.claim.SWEEP_PAUSE_FACTOR", 0))  # it waits in real time
        self.oracle = Oracle(shop.ORDERED)
        self.release = shop.Release()
        self.application, self.event_class = self.release.build()
        self.horizon_days: int | None = None
        self.bugs: dict[tuple[str, int], str] = {}
        self.unreconciled: dict[str, set[str]] = {"producer": set(), "consumer": set()}
        """For each restored side, the roles that have not been reconciled since."""
        self.draining: tuple[str, str, str] | None = None
        """The role, consumer and destination of an inbox that runs until a rename is complete."""
        self.step = self._millisecond = 0
        self._random = random.Random(0)

    @initialize(horizon_days=st.sampled_from([45, 45, 100, None]))
    def configure(self, horizon_days):
        """Choose the maintenance policy."""
        self.history.append(f"model.configure({horizon_days=})")
        self.horizon_days = horizon_days

    @rule(data=st.data())
    def act(self, data):
        """One rule for all actions: Hypothesis would weight separate rules equally, and disable most in each run."""
        own = {name: one for name, one in _ACTIONS.items() if hasattr(self, name)}
        names = [name for name, (weight, when, _) in own.items() if when(self) for _ in range(weight)]
        name = data.draw(st.sampled_from(names))
        getattr(self, name)(**data.draw(_ACTIONS[name][2]))

    @action(1)
    def append(self):
        """Only traffic."""

    @cached_property
    def site(self) -> Site:
        """Production; created on first use, because the first history of every seed is empty."""
        policy = {
            "archive_to": str(self.folder / "archives"),
            "keep_days": KEEP_DAYS,
            "horizon_days": self.horizon_days,
        }
        site = Site(self.server, self.folder / "seapost.toml", policy)
        site.transcript = self.history
        self.cleanup.callback(site.close)
        return site

    @cached_property
    def processes(self) -> Processes:
        """Production's dispatcher and consumers."""
        _ = self.site  # dropped after the processes have stopped
        processes = Processes(self.folder, http=self.http, error_details=self.horizon_days == 45)
        self.cleanup.callback(processes.close)
        return processes

    def destination(self, role: str) -> str:
        """The current name of a role's destination."""
        return self.release.destinations[role]

    def routed(self, role: str) -> str:
        """This role if it has a route, and otherwise one that always has."""
        return role if role in self.release.routed else "search"

    def inboxes(self) -> list[seapost.Inbox]:
        """The consumers that are deployed."""
        release = self.release
        current = [(role, release.consumers[role], release.destinations[role]) for role in sorted(release.routed)]
        return [shop.inbox(*names, self.bugs) for names in (*current, self.draining) if names]

    def steps_by_id(self) -> dict[UUID, int]:
        """The step of each committed event."""
        return {event.event_id: step for step, event in self.oracle.events.items()}

    def is_old(self, step: int) -> bool:
        """Whether an event was appended before the horizon."""
        return self.horizon_days is not None and self.oracle.events[step].day + self.horizon_days <= self.site.day

    def status(self) -> dict[str, dict]:
        """The output of `seapost status` by destination."""
        return {one["destination"]: one for one in self.site.succeed("status")["destinations"]}

    def trade(self, traffic) -> None:
        """Play traffic, wait until a running dispatcher has nothing to do, and check."""
        for item in traffic:
            if isinstance(item, Sale):
                self._sell(item)
            elif item == "deliver":
                self._start()
            else:
                self._settle()
                self.processes.stop_dispatcher()
        if self.step:
            self._settle()
            self.check()

    def check(self) -> None:
        """What must hold after every action."""
        query = "select role, step, key, revision, cents from public.applied order by position"
        self.oracle.observe([Row(*row) for row in self.site.rows("consumer", query)], self.site.day)

    def recover(self) -> None:
        """End every incident, as the guides say."""

    def verify_end(self) -> None:
        """What must hold after the recovery."""

    def teardown(self) -> None:
        """Recover, verify and clean up. A failure shows the history as code, with the commands that it ran."""
        with self.cleanup:
            if self.is_sound and self.step:
                self.history.append("model.teardown()")
                self.recover()
                self.verify_end()

    def new_id(self) -> UUID:
        """A UUIDv7 of the calendar's time, above all earlier ones."""
        self._millisecond = max(self._millisecond + 1, int(self.site.now().timestamp() * 1000))
        return UUID(int=self._millisecond << 80 | 7 << 76 | 2 << 62 | self._random.getrandbits(62))

    def _sell(self, sale: Sale) -> None:
        self.step += 1
        site, step, event_id = self.site, self.step, self.new_id()
        role, _, bug = sale.fate.partition(":")
        if bug:
            self.bugs[role, step] = bug
        connection = site.connection("producer")
        with connection.transaction(force_rollback=sale.fate == "rollback"):
            seapost.append(
                connection,
                self.event_class(step=step, amounts={"cents": step * 100}),
                key=sale.key,
                revision="next",
                event_id=event_id,
                not_before=site.now() + timedelta(days=sale.delay_days) if sale.delay_days else None,
            )
        if sale.fate != "rollback":
            self.oracle.commit(
                Event(step, sale.key, event_id, site.day, site.day + sale.delay_days), self.release.routed
            )
            self.oracle.unnumbered |= {(one, step) for one in self.unreconciled["producer"]}

    def _start(self) -> None:
        databases = self.site.databases
        self.processes.start(self.inboxes(), databases["producer"].dsn, databases["consumer"].dsn)

    def _settle(self) -> None:
        if not self.processes.is_dispatching:
            return
        deadline = time.monotonic() + SECONDS_MAX
        while busy := self._busy():
            assert time.monotonic() < deadline, f"never settles: {busy}"
            time.sleep(0.01)

    def _busy(self) -> list[tuple]:
        served = [self.destination(role) for role in self.release.routed]
        return self.site.rows("producer", BUSY, served + ([self.draining[2]] if self.draining else []))
