"""Actions on backups: back up, restore and reconcile either side."""

import time
from copy import deepcopy
from typing import NamedTuple

from hypothesis import strategies as st

from seapost.testing.databases import TestDatabase
from tests.operations.model import JOB, TRAFFIC, Model, action
from tests.operations.oracle import Outbox
from tests.operations.shop import Release
from tests.operations.site import SIDES

BACKUP_DAYS_MAX = 20
"""Backups expire well within the shortest horizon."""
OUTAGE_SECONDS = 0.15
"""A running dispatcher looks for a restore after a pause of 0.1 s, and copying a template can take less."""


class Backup(NamedTuple):
    """A copy of a database, and the model's state at that time."""

    database: TestDatabase
    day: int
    outbox: Outbox
    release: Release


class Restores(Model):
    """The operator reconciles after a restore, but not always before traffic resumes."""

    def __init__(self, *arguments, **options) -> None:
        super().__init__(*arguments, **options)
        self.backups: dict[str, Backup] = {}
        self._is_redeploying = False
        self._told: set[tuple[str, int]] = set()

    @action(1, side=st.sampled_from(SIDES))
    def back_up(self, side):
        """Replace the backup of one side."""
        self._back_up(side)

    @action(3, lost=TRAFFIC, days=st.sampled_from([0, 1]), at_once=st.booleans())
    def restore_consumer(self, lost, *, days=0, at_once=True):
        """Over HTTP, the dispatcher keeps running."""
        backup = self._age("consumer", lost, days)
        was_dispatching = self.processes.is_dispatching
        self.processes.stop_consumers()
        outage_end = time.monotonic() + OUTAGE_SECONDS
        self.site.restore("consumer", backup.database)
        self.unreconciled["consumer"] |= self.release.routed | {role for role, _ in self.oracle.seen}
        self.check()
        if self.processes.is_dispatching:
            time.sleep(max(0, outage_end - time.monotonic()))
        self.trade(["deliver"] * was_dispatching)
        if at_once:
            self.reconcile_all()

    @action(lost=TRAFFIC, days=st.sampled_from([0, 1]), at_once=st.booleans())
    def restore_producer(self, lost, *, days=0, at_once=True):
        """The deployed code stays, so its routes are applied again."""
        backup = self._age("producer", lost, days)
        self.processes.stop_dispatcher()
        self.site.restore("producer", backup.database)
        self.oracle.restore_outbox(backup.outbox)
        self.forget_maintenance()
        self.revived |= backup.outbox.steps
        self.unreconciled["producer"].clear()
        self._is_redeploying = True
        self._redeploy(backup.release)
        self._is_redeploying = False
        self.unreconciled["producer"] |= self.release.routed | {role for role, _ in self.oracle.seen}
        if at_once:
            self.reconcile_all()

    @action(when=lambda self: any(self.unreconciled.values()))
    def reconcile(self):
        """Catch up after a restore."""
        self.reconcile_all()

    def reconcile_all(self) -> None:
        """Reconcile each destination that a restore has affected."""
        for role in sorted(set().union(*self.unreconciled.values()) & self.release.routed):
            self._reconcile(role)

    def recover(self) -> None:
        """Reconcile first."""
        self.reconcile_all()
        super().recover()

    def check(self) -> None:
        """No alarm without a restore."""
        super().check()
        query = "select destination from seapost.destination_status where receipts_lost_at is not null"
        alarms = {name for (name,) in self.site.rows("producer", query)}
        sound = {self.destination(role) for role in self.release.routed.difference(*self.unreconciled.values())}
        assert self._is_redeploying or not alarms & sound, f"false alarm: {alarms & sound}"

    def _redeploy(self, stored: Release) -> None:
        """Repeat the changes of routes since the backup, one at a time."""
        release = self.release
        renamed = [role for role, name in release.destinations.items() if name != stored.destinations[role]]
        release.destinations = dict(stored.destinations)
        if release != stored:
            self.deploy()
        if "ledger" in stored.routed - release.routed:
            self.retire_ledger()
        for role in renamed:
            self.unreconciled["consumer"].add(role)  # the backup may have an alarm for the old name
            self.replace_destination(role, release.consumers[role])

    def _reconcile(self, role: str) -> None:
        """Exit code 0 promises every missing event. Only a permanently lost archive excuses one."""
        site, oracle, name = self.site, self.oracle, self.destination(role)
        done = site.run(f"destination reconcile {name} {JOB}")
        said = done.stdout
        if done.code and self.unreadable():
            self.repair()
            done = site.run(f"destination reconcile {name} {JOB}")
            said += done.stdout
            listed = {
                step for step in self.unreadable() if done.code and str(oracle.events[step].event_id) in done.stdout
            }
            if listed:
                oracle.report(one for one in oracle.missing(role) if one[1] in listed)
                site.succeed(f"destination resume {name} --without-reconcile")
        for event in oracle.unknown(role):
            if str(event.event_id) in said:
                self._told.add((role, event.step))
            is_told = (role, event.step) in self._told or self._is_redeploying or self.is_old(event.step)
            assert is_told, f"loss unreported: {role} has applied {event}"
        for roles in self.unreconciled.values():
            roles.discard(role)
        self.trade([])

    def _age(self, side: str, traffic, days: int) -> Backup:
        """Return a usable backup, after the days and the traffic that its restore will undo."""
        if side not in self.backups or self.backups[side].day + BACKUP_DAYS_MAX < self.site.day:
            self._back_up(side)
        self.site.go_to(self.site.day + days)
        self.trade(traffic)
        return self.backups[side]

    def _back_up(self, side: str) -> None:
        was_dispatching = self.processes.is_dispatching
        (self.processes.stop_dispatcher if side == "producer" else self.processes.stop_consumers)()
        database = self.site.back_up(side)
        self.cleanup.callback(self.server.drop, database)
        self.backups[side] = Backup(database, self.site.day, deepcopy(self.oracle.outbox), deepcopy(self.release))
        self.trade(["deliver"] * was_dispatching)
