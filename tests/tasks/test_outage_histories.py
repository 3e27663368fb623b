"""Two workers with default settings live through outages of 35 to 70 real seconds, while their jobs go on."""

import random
import shutil
import signal
import time
from collections import Counter
from contextlib import ExitStack, contextmanager
from types import SimpleNamespace

import psycopg
import pytest

from tests.kit import commands
from tests.kit.database import open_directory
from tests.kit.eventually import eventually
from tests.kit.fleet import PRELUDE
from tests.kit.seeds import varied
from tests.kit.standby import ReplicatedServer

pytestmark = [pytest.mark.req("DLV-28"), pytest.mark.scenario, pytest.mark.timeout(600)]

TASKS = """
jobs = seapost.Queue()

def work(name):
    note("start", name, os.getpid())
    wait(name)
    note("end", name, os.getpid())

@jobs.task
def refund(name: str):
    note("refund", name, os.getpid())

@jobs.task(max_attempts=1, on_failure=refund)
def charge(name: str):
    work(name)

@jobs.task
def export(name: str):
    work(name)

@jobs.task(max_attempts=2)
async def crawl(name: str):
    await asyncio.to_thread(work, name)
"""
FAILED = "select error_code from seapost.delivery_attempt_finish where outcome <> 1"


@contextmanager
def restart(site):
    """The server that accepts writes stops, and starts again."""
    site.primary.stop(immediate=True)
    yield
    site.primary.start()


@contextmanager
def failover(site):
    """The standby, which answers throughout, takes the place of the primary."""
    site.primary.stop(immediate=True)
    yield
    site.servers.promote_standby()
    site.primary = site.servers.standby


@contextmanager
def stall(site):
    """No statement on a lease fails, but none ends either, as behind a paused pooler."""
    with psycopg.connect(site.dsn) as connection:
        connection.execute("lock table seapost.delivery_lease, seapost.inbox_owner, seapost.inbox_receipt")
        yield


@pytest.fixture
def site(tmp_path):
    """A primary with its standby, the tasks, and two workers."""
    names, folder = {}, open_directory()
    (tmp_path / "app.py").write_text(PRELUDE + TASKS)
    (notes := tmp_path / "notes").touch()
    exec(PRELUDE + TASKS, names)  # noqa: S102
    with ExitStack() as stack:
        stack.callback(shutil.rmtree, folder, ignore_errors=True)
        servers = stack.enter_context(ReplicatedServer(folder / "servers"))
        servers.attach_standby()
        dsn = servers.multi_host_dsn("postgres")
        where = {"folder": tmp_path, "env": {"SEAPOST_DATABASE_DSN": dsn}}
        with commands.Running("migrate", "--app", "app:jobs", **where) as migrating:
            migrating.finish()
        workers = [stack.enter_context(commands.Running("dispatch", "--app", "app:jobs", **where)) for _ in range(2)]
        yield SimpleNamespace(
            servers=servers,
            primary=servers,
            dsn=dsn,
            tasks=names,
            workers=workers,
            finish=lambda name: (tmp_path / name).touch(),
            noted=lambda word: Counter(one.split()[1] for one in notes.read_text().splitlines() if word in one.split()),
        )


def enqueue(site, rng, names):
    """Start these jobs, and return their tasks and IDs."""
    tasks = [site.tasks[rng.choice(["charge", "export", "crawl"])] for _ in names]
    with psycopg.connect(site.dsn) as connection:
        jobs = [(task, task.enqueue(connection, name)) for task, name in zip(tasks, names, strict=True)]
    eventually(lambda: site.noted("start").keys() >= set(names), deadline_seconds=60)
    return jobs


def states(site, jobs):
    """As an application reads them."""
    with psycopg.connect(site.dsn) as connection:
        return {task.result(connection, one).state for task, one in jobs}


@pytest.mark.parametrize("seed", [1, 2])
def test_no_job_starts_twice_or_reads_as_failed(site, seed):
    """The oracle is the jobs' own file. Each outage has a worker that comes back up to 15 seconds late."""
    print(f"seed {(seed := varied(seed))}")  # noqa: T201 - pytest shows it when the test fails
    rng, jobs, names = random.Random(seed), [], []
    for number, outage in enumerate(rng.sample([restart, failover, stall], 3)):
        names += (running := [f"job-{number}-{one}" for one in range(6)])
        jobs += enqueue(site, rng, running)
        time.sleep(rng.uniform(0, 20))  # anywhere between two renewals
        seconds, late = rng.uniform(35, 70), rng.choice(site.workers)
        with outage(site):
            time.sleep(early := rng.uniform(0, seconds))
            for name in rng.sample(running, 3):
                site.finish(name)
            time.sleep(seconds - early)
            late.signal(signal.SIGSTOP)
        awake_at = time.monotonic() + rng.uniform(5, 15)
        while time.monotonic() < awake_at:
            assert states(site, jobs) <= {"running", "succeeded"}
            time.sleep(0.2)
        late.signal(signal.SIGCONT)
        for name in running:
            site.finish(name)
        eventually(lambda jobs=jobs: states(site, jobs) == {"succeeded"}, deadline_seconds=30)
    assert (site.noted("start"), site.noted("end"), site.noted("refund")) == (Counter(names), Counter(names), {})
    with psycopg.connect(site.dsn) as connection:
        assert [one for one in connection.execute(FAILED) if one not in {("deferred",), ("capacity_protected",)}] == []
