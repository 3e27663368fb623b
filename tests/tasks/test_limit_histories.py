"""Two real workers live through kills, outages and deployments that change a limit."""

import random
import shutil
import signal
import time
from collections import Counter
from contextlib import ExitStack

import psycopg
import pytest

from seapost.database.embedded import EmbeddedServer
from tests.kit import commands
from tests.kit.database import open_directory
from tests.kit.eventually import eventually
from tests.kit.fleet import PRELUDE
from tests.kit.seeds import varied

pytestmark = [pytest.mark.req("TSK-28", "TSK-29", "TSK-31"), pytest.mark.scenario, pytest.mark.timeout(600)]

LEASE_SECONDS = 6
TASKS = """
import random
jobs, LIMIT = seapost.Queue(), int(os.environ.get("LIMIT", 1))

@jobs.task(limit=LIMIT, per="account")
def sync(account: str, name: str, seconds: float):
    note("start", os.getpid(), account, name, LIMIT)
    time.sleep(0.02 if os.path.exists("hurry") else seconds)
    is_first = open("notes").read().count(f" {account} {name} ") == 1
    note("end", os.getpid(), account, name, LIMIT)
    if is_first and name.endswith("snoozes"):
        raise seapost.Snooze(after_seconds=0.3)
    if is_first and name.endswith("fails"):
        raise ConnectionError
    note("done", os.getpid(), account, name, LIMIT)
"""


def examine(lines):
    """The starts that exceeded their worker's limit, the most jobs of an account at once, and the finished jobs."""
    running, excesses, peak, done = set(), [], 0, set()
    for word, process, *job in map(str.split, lines):
        if word == "gone":
            running = {one for one in running if one[0] != process}
        elif word == "end":
            running.discard((process, *job))
        elif word == "done":
            done.add(job[1])
        else:
            running.add((process, *job))
            peak = max(peak, count := Counter(one[1] for one in running)[job[0]])
            excesses += [(job, sorted(running))] * (count > int(job[2]))
    return excesses, peak, done


class Site:
    """A server of its own, and two workers."""

    def __init__(self, folder, server, stack):
        self.folder, self.server, self._stack, self.limit = folder, server, stack, 2
        (folder / "app.py").write_text(PRELUDE + TASKS)
        (folder / "seapost.toml").write_text(f"[destinations.queue-default]\nlease_seconds = {LEASE_SECONDS}\n")
        (folder / "notes").touch()
        self.names, self._env = {}, {"SEAPOST_DATABASE_DSN": server.dsn()}
        exec(PRELUDE + TASKS, self.names)  # noqa: S102
        assert commands.seapost("migrate", "--app", "app:jobs", folder=folder, env=self._env).code == 0
        self.workers = [self._worker(), self._worker()]

    def _worker(self):
        env = self._env | {"LIMIT": str(self.limit), "SEAPOST_DISPATCHER_DRAIN_SECONDS": "1"}
        return self._stack.enter_context(commands.Running("dispatch", "--app", "app:jobs", folder=self.folder, env=env))

    def replace(self, position, number):
        """End a worker with this signal, and start another."""
        (old := self.workers[position]).signal(number)
        old.finish()
        with (self.folder / "notes").open("a") as file:
            file.write(f"gone {old.process_id}\n")
        self.workers[position] = self._worker()

    def notes(self):
        """The lines that the jobs have written."""
        return (self.folder / "notes").read_text().splitlines()

    def count(self, query):
        """The number of its rows."""
        with psycopg.connect(self.server.dsn()) as connection:
            return connection.execute(query).rowcount


@pytest.fixture
def site(tmp_path):
    """The site, with its workers running."""
    folder = open_directory()
    with ExitStack() as stack:
        stack.callback(shutil.rmtree, folder, ignore_errors=True)
        yield Site(tmp_path, stack.enter_context(EmbeddedServer(folder / "data")), stack)


@pytest.mark.parametrize("seed", [1, 2])
def test_no_limit_is_exceeded_and_no_job_is_stranded(site, seed):
    """The oracle is the jobs' own file. Some jobs snooze or fail, and some outlast an outage and their lease."""
    print(f"seed {(seed := varied(seed))}")  # noqa: T201 - pytest shows it when the test fails
    rng, names = random.Random(seed), set()
    for number, event in enumerate(rng.sample(["kill", "outage", "deployment"] * 2 + ["deployment"], 7)):
        before = len(site.notes())
        with psycopg.connect(site.server.dsn()) as connection:
            for one in range(20):
                names.add(name := f"{number}.{one}.{rng.choice(['runs'] * 4 + ['snoozes', 'fails'])}")
                seconds = 2 * LEASE_SECONDS if one == 0 else rng.uniform(0.05, 1)
                task = site.names["sync"].using(priority=rng.choice([0, 0, 1]))
                task.enqueue(connection, rng.choice("abc"), name, float(seconds))
        eventually(lambda before=before: len(site.notes()) > before + 15, deadline_seconds=120)
        if event == "kill":
            site.replace(rng.randrange(2), signal.SIGKILL)
        elif event == "outage":
            site.server.stop(immediate=True)
            time.sleep(LEASE_SECONDS + rng.uniform(0, 2))
            site.server.start()
        else:
            site.limit = rng.choice(sorted({1, 2, 3} - {site.limit}))
            site.replace(0, signal.SIGTERM)
            site.replace(1, signal.SIGTERM)
    (site.folder / "hurry").touch()
    eventually(lambda: not site.count("select from seapost.delivery_queue"), deadline_seconds=300)
    excesses, peak, done = examine(site.notes())
    assert (excesses, peak > 1, done) == ([], True, names)
