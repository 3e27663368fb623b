"""Two real workers apply a history with failures and kills, and the live tables end like those of a rebuild."""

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
KIT = "tests.kit.dashboard"
WAITING = "select 1 from seapost.line_paused_v2() where event_id = %s and state in ('failing', 'quarantined')"
SETTINGS = "[destinations.dashboard]\nlease_seconds = 3\nbatch_size = 40\nbackoff_max_seconds = 1\n"


class Workers:
    """Two workers, each of which is replaced when it dies."""

    def __init__(self, stack, database, folder):
        (folder / "seapost.toml").write_text(SETTINGS)
        self._stack, self._folder = stack, folder
        self._env = {"SEAPOST_DATABASE_DSN": database.dsn, "PYTHONPATH": str(ROOT)}
        self.running, self.deaths = [self._start(), self._start()], 0

    def _start(self):
        line = ("dispatch", "--app", f"{KIT}:first")
        return self._stack.enter_context(commands.Running(*line, folder=self._folder, env=self._env))

    def apply(self, connection, count):
        """Wait until the journal has so many events."""
        self.until(lambda: len(kit.journal(connection)) >= count, f"{count} applied events")

    def until(self, condition, what):
        """Replace dead workers until the condition holds."""

        def holds():
            self.deaths += sum(not one.is_running for one in self.running)
            self.running = [one if one.is_running else self._start() for one in self.running]
            return condition()

        eventually(holds, what=what, deadline_seconds=150)

    def operate(self, *arguments):
        """Run a command, and return what it prints."""
        done = commands.seapost(*arguments, folder=self._folder, env=self._env)
        assert done.code == 0, done.stdout + done.stderr
        return " ".join(done.stdout.split())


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
    """Some events have keys and some have none, and half of them are a backlog. Two fail often, and two are waived."""
    choice = random.Random(new_seed())
    acts = dict.fromkeys(choice.sample(range(EVENTS), 4), "fail 1") | {choice.randrange(20, EVENTS // 4): "kill 1"}
    often, hopeless = choice.sample(range(EVENTS // 4, EVENTS), 2), choice.sample(range(EVENTS // 4, EVENTS), 2)
    acts |= {n: f"fail {choice.randrange(6, 12)}" for n in often} | dict(
        zip(hopeless, ("reject", "fail 999"), strict=True)
    )
    kept, ids = [n for n in range(EVENTS) if n not in hopeless], {}
    kit.deploy(database, kit.first)
    kit.second.register(database.connect(autocommit=True), actor="tester")

    def apply(count):
        """Waive each hopeless event once the version waits at it, with all earlier events and no later one."""
        for n in sorted(one for one in hopeless if one <= count and one in ids):
            event_id = str(ids.pop(n))
            workers.until(lambda event_id=event_id: connection.execute(WAITING, [event_id]).fetchone(), f"event {n}")
            assert kit.journal(connection) == [one for one in kept if one < n]
            for version in "first", "second":
                workers.operate("projection", "waive", f"{KIT}:{version}", "--event", event_id, "--case", "INC-1")
        workers.apply(connection, sum(one < count for one in kept))

    def append(numbers):
        for n in numbers:
            key = {"key": choice.randrange(9), "revision": "next"} if choice.random() < 0.5 else {}
            [ids[n]] = kit.append(connection, [n], acts, **key)

    with database.connect(autocommit=True) as connection, ExitStack() as stack:
        append(range(EVENTS // 2))
        workers = Workers(stack, database, tmp_path)
        apply(EVENTS // 3)
        append(range(EVENTS // 2, EVENTS))
        apply(choice.randrange(EVENTS // 2, 3 * EVENTS // 4))
        for one in workers.running:
            one.signal(signal.SIGKILL)
        apply(EVENTS)
        assert Rebuild(kit.second, database.dsn, actor="tester").run().applied == len(kept)
        live = kit.rows(connection, "1")
        assert live == kit.rows(connection, "2")
        assert live["invoice"] == expected_invoices(kept)


@pytest.mark.scenario
@pytest.mark.timeout(400)
def test_an_event_that_always_kills_its_worker_stops_its_version_until_it_is_waived(database, tmp_path):
    """It has taken six workers with it by then. The others are then applied in order."""
    kit.deploy(database, kit.first)
    with database.connect(autocommit=True) as connection, ExitStack() as stack:
        event_id = str(kit.append(connection, range(30), {10: "kill 999"})[10])
        workers = Workers(stack, database, tmp_path)
        workers.until(lambda: workers.deaths >= 6, "six deaths")
        assert kit.journal(connection) == list(range(10))
        assert f"waits at the event {event_id}, which fails" in workers.operate("status")
        workers.operate("projection", "waive", f"{KIT}:first", "--event", event_id, "--case", "INC-1")
        workers.apply(connection, 29)
        assert kit.journal(connection) == [n for n in range(30) if n != 10]
