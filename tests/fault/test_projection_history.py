"""Two real workers apply a history with failures and kills, and the live tables end like those of a rebuild."""

from __future__ import annotations

import random
import signal
from contextlib import ExitStack

import pytest

from seapost.projections.rebuild import Rebuild
from tests.kit import commands
from tests.kit import dashboard as kit
from tests.kit.eventually import eventually
from tests.kit.seeds import new_seed
from tests.kit.tree import ROOT

pytestmark = pytest.mark.req("ORD-02")

EVENTS = 240
SETTINGS = "[destinations.dashboard]\nlease_seconds = 3\nbatch_size = 40\nbackoff_max_seconds = 1\n"


class Workers:
    """Two workers, each of which is replaced when it dies."""

    def __init__(self, stack, database, folder):
        (folder / "seapost.toml").write_text(SETTINGS)
        self._stack, self._folder = stack, folder
        self._env = {"SEAPOST_DATABASE_DSN": database.dsn, "PYTHONPATH": str(ROOT)}
        self.running, self.deaths = [self._start(), self._start()], 0

    def _start(self):
        line = ("dispatch", "--app", "tests.kit.dashboard:first")
        return self._stack.enter_context(commands.Running(*line, folder=self._folder, env=self._env))

    def apply(self, connection, count):
        """Wait until the journal has so many events."""

        def has_applied():
            self.deaths += sum(not one.is_running for one in self.running)
            self.running = [one if one.is_running else self._start() for one in self.running]
            return len(kit.journal(connection)) >= count

        eventually(has_applied, what=f"{count} applied events", deadline_seconds=150)


def expected_invoices(numbers):
    """Each invoice with the name that its customer had, and the sum of the invoices before it."""
    names, total, found = {}, 0, []
    for n in numbers:
        if n % 3:
            found.append((n, names.get(n % 2), total))
            total += n
        else:
            names[n % 2] = f"name {n}"
    return found


@pytest.mark.slow
@pytest.mark.timeout(400)
def test_the_live_tables_equal_a_rebuild(database, tmp_path):
    """Some events have keys and some have none, and half of them are a backlog. None fails five times."""
    choice = random.Random(new_seed())
    acts = dict.fromkeys(choice.sample(range(EVENTS), 4), "fail 1") | {choice.randrange(20, EVENTS // 4): "kill 1"}
    kit.deploy(database, kit.first)

    def append(numbers):
        for n in numbers:
            key = {"key": choice.randrange(9), "revision": "next"} if choice.random() < 0.5 else {}
            kit.append(connection, [n], acts, **key)

    with database.connect(autocommit=True) as connection, ExitStack() as stack:
        append(range(EVENTS // 2))
        workers = Workers(stack, database, tmp_path)
        workers.apply(connection, EVENTS // 3)
        append(range(EVENTS // 2, EVENTS))
        workers.apply(connection, choice.randrange(EVENTS // 2, 3 * EVENTS // 4))
        for one in workers.running:
            one.signal(signal.SIGKILL)
        workers.apply(connection, EVENTS)
        kit.second.register(connection, actor="tester")
        assert Rebuild(kit.second, database.dsn, actor="tester").run().applied == EVENTS
        live = kit.rows(connection, "1")
        assert live == kit.rows(connection, "2")
        assert live["invoice"] == expected_invoices(range(EVENTS))


@pytest.mark.scenario
@pytest.mark.timeout(400)
def test_an_event_that_always_kills_its_worker_is_overtaken(database, tmp_path):
    """It takes five workers with it, and the others are then applied in order."""
    kit.deploy(database, kit.first)
    with database.connect(autocommit=True) as connection, ExitStack() as stack:
        kit.append(connection, range(30), {10: "kill 999"})
        workers = Workers(stack, database, tmp_path)
        workers.apply(connection, 29)
        assert kit.journal(connection) == [n for n in range(30) if n != 10]
        assert workers.deaths >= 5
