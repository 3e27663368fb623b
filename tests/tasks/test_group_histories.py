"""Two workers run groups through failures, cancellations, retirements, kills, a deployment and a server's restart."""

import random
import shutil
import signal
from contextlib import ExitStack

import psycopg
import pytest

from seapost.database import EmbeddedServer
from tests.kit import commands
from tests.kit.database import open_directory
from tests.kit.eventually import eventually
from tests.kit.fleet import PRELUDE
from tests.kit.seeds import varied

pytestmark = [pytest.mark.req("TSK-35", "TSK-37"), pytest.mark.scenario, pytest.mark.timeout(600)]

QUICK = "lease_seconds = 10\nbackoff_base_seconds = 0.5\nbackoff_max_seconds = 1\n"
TASKS = """
jobs, other = seapost.Queue(), seapost.Queue("other")

def work(group, member, fate, seconds):
    note("start", group, member)
    time.sleep(seconds)
    is_first = not os.path.exists(seen := f"seen-{group}-{member}")
    open(seen, "w").close()
    if fate in ("retries", "snoozes") and is_first:
        note("again", group, member)
        raise KeyError if fate == "retries" else seapost.Snooze("later", after_seconds=1)
    note("end", group, member)
    if fate in ("Reject", "Retire"):
        raise getattr(seapost, fate)

@jobs.task
def plain(group: int, member: int, fate: str, seconds: float):
    work(group, member, fate, seconds)

@jobs.task(limit=2, limit_group="service")
def limited(group: int, member: int, fate: str, seconds: float):
    work(group, member, fate, seconds)

@other.task(limit=1, per="group")
async def keyed(group: int, member: int, fate: str, seconds: float):
    await asyncio.to_thread(work, group, member, fate, seconds)

@other.task(process=True)
def heavy(group: int, member: int, fate: str, seconds: float):
    work(group, member, fate, seconds)

def conclude(session, group):
    note("follow-up", group, "-")
    found = jobs.group(session, jobs.received().event_id)
    row = [group, found.succeeded, found.failed, found.cancelled]
    session.execute("insert into summary values (%s, %s, %s, %s)", row)

@jobs.task(atomic=True, priority=5)
def summary(session, group: int):
    conclude(session, group)

@jobs.task(atomic=True, limit=2, limit_group="service")
def limited_summary(session, group: int):
    conclude(session, group)
"""
APPS = ("--app", "app:jobs", "--app", "app:other")
FATES = ("succeeds", "succeeds", "retries", "snoozes", "Reject", "Retire")
MISHAPS = ("cancel_group", "cancel", "retire") * 3 + ("kill", "kill", "deployment", "restart")


class History:
    """What the test has enqueued and done.

    Attributes:
        groups: each has its ID, and for each member the task and its fate.
        touched: the groups in which the test has cancelled or retired something.
    """

    def __init__(self, folder, server, stack, rng):
        self.folder, self.server, self.stack, self.rng = folder, server, stack, rng
        self.dsn, self.tasks, self.groups, self.touched = server.dsn(), {}, [], set()
        self.where = {"folder": folder, "env": {"SEAPOST_DATABASE_DSN": self.dsn}}
        (folder / "app.py").write_text(PRELUDE + TASKS)
        (folder / "notes").touch()
        (folder / "seapost.toml").write_text(
            f"[destinations.queue-default]\n{QUICK}[destinations.queue-other]\n{QUICK}"
        )
        exec(PRELUDE + TASKS, self.tasks)  # noqa: S102
        assert commands.seapost("migrate", *APPS, **self.where).code == 0
        with psycopg.connect(self.dsn) as connection:
            connection.execute("create table summary (number int, succeeded int, failed int, cancelled int)")
            connection.execute("grant all on summary to public")
        self.workers = [self.worker(), self.worker()]

    def worker(self):
        """One that is ready for a signal."""
        worker = self.stack.enter_context(commands.Running("dispatch", *APPS, **self.where))
        worker.logged("dispatcher.started")
        return worker

    def notes(self):
        """In the order in which the jobs wrote them."""
        return [line.split() for line in (self.folder / "notes").read_text().splitlines()]

    def rows(self, query):
        """On a new connection, because the server restarts."""
        with psycopg.connect(self.dsn) as connection:
            return connection.execute(query).fetchall()

    def enqueue(self, size):
        """A group, and wait until one of its jobs has started."""
        rng, number = self.rng, len(self.groups)
        tasks = [self.tasks[one] for one in rng.choices(["plain", "limited", "keyed", "heavy"], [3, 3, 2, 1], k=size)]
        members = [(task, rng.choice(FATES)) for task in tasks]
        jobs = [task.event(number, member, fate, rng.uniform(0, 0.8)) for member, (task, fate) in enumerate(members)]
        on_end = self.tasks[rng.choice(["summary", "limited_summary"])].event(number)
        with psycopg.connect(self.dsn) as connection:
            self.groups.append((self.tasks["jobs"].enqueue_all(connection, jobs, on_end=on_end), members))
        eventually(lambda: any(one[1] == str(number) for one in self.notes()), deadline_seconds=120)

    def suffer(self, mishap):
        """Cancellations and retirements hit the newest group, which has just begun."""
        if mishap == "restart":
            self.server.stop(immediate=True)
            self.server.start()
        elif mishap in {"kill", "deployment"}:
            worker = self.workers.pop(self.rng.randrange(2))
            worker.signal(signal.SIGKILL if mishap == "kill" else signal.SIGTERM)
            self.workers.append(self.worker())
        else:
            self._end_members(mishap)

    def _end_members(self, mishap):
        self.touched.add(len(self.groups) - 1)
        (group_id, members), jobs = self.groups[-1], self.tasks["jobs"]
        task = members[member := self.rng.randrange(len(members))][0]
        with psycopg.connect(self.dsn) as connection:
            member_id = jobs.group(connection, group_id).member_ids[member]
            if mishap == "cancel_group":
                jobs.cancel_group(connection, group_id)
            elif mishap == "cancel":
                task.cancel(connection, member_id)
        if mishap == "retire":
            queue = "queue-default" if task.name in {"plain", "limited"} else "queue-other"
            commands.seapost("destination", "retire", queue, f"--event={member_id}", "--case=C", "--yes", **self.where)


@pytest.mark.parametrize("seed", [1, 2])
def test_each_follow_up_runs_once_and_never_early(tmp_path, seed):
    """The oracles are the jobs' own file, the fates that the test has chosen, and a table without a key."""
    print(f"seed {(seed := varied(seed))}")  # noqa: T201 - pytest shows it when the test fails
    rng, folder = random.Random(seed), open_directory()
    with ExitStack() as stack:
        stack.callback(shutil.rmtree, folder, ignore_errors=True)
        history = History(tmp_path, stack.enter_context(EmbeddedServer(folder / "server")), stack, rng)
        for mishap in rng.sample(MISHAPS, len(MISHAPS)):
            history.enqueue(rng.randrange(4))
            history.enqueue(rng.randrange(3, 8))
            history.suffer(mishap)
        eventually(lambda: not history.rows("select 1 from seapost.delivery_queue"), deadline_seconds=240)
        summaries, notes = history.rows("select * from summary order by number"), history.notes()
        assert history.rows("select defect from seapost.audit_places") == []
    assert [one[0] for one in summaries] == [*range(len(history.groups))]
    for (number, succeeded, failed, cancelled), (_, members) in zip(summaries, history.groups, strict=True):
        own = [(word, member) for word, group, member in notes if group == str(number)]
        first = own.index(("follow-up", "-"))
        assert set(own[first:]) == {("follow-up", "-")}, f"group {number}"
        ended = {int(member) for word, member in own if word == "end"}
        good = {member for member, (_, fate) in enumerate(members) if fate not in {"Reject", "Retire"}}
        assert succeeded + failed + cancelled == len(members), f"group {number}"
        assert succeeded <= len(good & ended), f"group {number}"
        if number not in history.touched:
            assert (len(ended), succeeded, cancelled) == (len(members), len(good), 0), f"group {number}"
