"""A rolling deployment and its rollback under traffic, with real processes of two releases."""

import shutil
import signal
import sys
from contextlib import ExitStack
from pathlib import Path

import pytest

import seapost
from seapost.database.installer.tree import packaged_tree
from tests.kit import commands
from tests.kit.eventually import eventually
from tests.kit.next_release import next_tree

pytestmark = pytest.mark.timeout(400)

APP = """
import os, signal, sys, threading, uuid
import psycopg, seapost

IS_NEW = os.environ["RELEASE"] == "new"
shop, jobs = seapost.Application("shop"), seapost.Inbox("jobs")

class Paid(seapost.Event, type="paid@1"):
    name: str

class Tick(seapost.Event, type="tick@1"):
    name: str

class Survey(seapost.Event, type="survey@1"):
    name: str

def apply(transaction, event):
    transaction.execute("insert into applied values (%s, %s)", (type(event).__name__, event.name))

REQUEST = [Paid, Survey] if IS_NEW else [Paid]
for kind in (*REQUEST, Tick):
    shop.route(kind, jobs)
    jobs.consumer(kind)(apply)
shop.periodic("report", "30 * * * *" if IS_NEW else "0 * * * *", lambda at: Tick(name=f"{at:%F %R} {IS_NEW}"))

if sys.argv[1:] == ["worker"]:
    from seapost.runtime import Worker
    Worker(shop, jobs).run()
elif sys.argv[1:] == ["site"]:  # a failed request ends the process
    stopped = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: threading.Thread(target=stopped.set).start())
    with psycopg.connect(os.environ["SEAPOST_DATABASE_DSN"]) as connection:
        while not stopped.wait(0.1):
            for kind in REQUEST:
                event = kind(name=str(uuid.uuid4()))
                connection.execute("insert into requested values (%s, %s)", (kind.__name__, event.name))
                seapost.append(connection, event)
            connection.commit()
            print("served")
"""


class Production:
    """One site and one worker. A replacement is at work before its predecessor stops."""

    def __init__(self, database, folder, stack):
        self.dsn, self.folder, self.stack, self.running = database.dsn, folder, stack, {}
        self.execute = database.connect(autocommit=True).execute
        self.execute("create table requested (kind text, name text); create table applied (like requested)")
        (folder / "app.py").write_text(APP)
        package = shutil.copytree(Path(seapost.__file__).parent, folder / "new/seapost")
        next_tree(packaged_tree(), package / "sql", "alter table seapost.delivery_ready add column spare int;")

    def _options(self, release):
        env = {"SEAPOST_DATABASE_DSN": self.dsn, "RELEASE": release, "PYTHONPATH": str(self.folder / release)}
        return {"folder": self.folder, "env": env}

    def run(self, release, line):
        """The output of a command, which must succeed."""
        done = commands.finished(commands.PROGRAM, line.split(), **self._options(release))
        assert done.code == 0, done
        return done.stdout

    def replace(self, release, role):
        """Start a process, then stop the one that had its role."""
        process = commands.Running("app.py", role, program=Path(sys.executable), **self._options(release))
        self.stack.enter_context(process)
        eventually(lambda: process.stdout or process.stderr, deadline_seconds=60)
        assert process.logged("listener.connected") if role == "worker" else process.printed(bool)
        self.stop(role)
        self.running[role] = process

    def stop(self, role):
        """The process must not have failed."""
        if process := self.running.pop(role, None):
            process.signal(signal.SIGTERM)
            done = process.finish()
            assert done.code == 0, done.stderr

    def until(self, query):
        """Wait until the query's only value is true."""
        eventually(lambda: self.execute(query).fetchone()[0], what=query, deadline_seconds=120)

    def ticks(self):
        """The names of the applied ticks."""
        return [name for (name,) in self.execute("select name from applied where kind = 'Tick'")]

    def deploy(self, release, *roles):
        """Migrate, let the next tick fall due, and replace these processes. Returns the migration's output."""
        said, before = self.run(release, "migrate --app app"), len(self.ticks())
        # The schedule's clock is ahead of the one by which `migrate` chose that tick, so choose an unused day.
        self.execute("update seapost.schedule set next_at = next_at + %s * interval '24 hours'", (before,))
        self.execute("select seapost.schedule_advance(null)")
        for role in roles:
            self.replace(release, role)
        eventually(lambda: len(self.ticks()) > before, what="a tick", deadline_seconds=120)
        return said


@pytest.mark.scenario
@pytest.mark.req("F62")
def test_a_deployment_is_rolled_back_and_forward_under_traffic(database, tmp_path):
    """The new release has a further event type, another schedule and a migration of Seapost's."""
    with ExitStack() as stack:
        shop = Production(database, tmp_path, stack)
        shop.deploy("old", "worker", "site")
        assert "_later.pre" in shop.deploy("new", "site", "worker")
        shop.until("select count(*) from applied where kind = 'Survey'")

        said = shop.deploy("old", "worker")
        assert "left unchanged" in said
        assert "left survey@1 and its routes alone" in said
        assert "is of the newer release" in shop.run("old", "doctor")
        shop.replace("old", "site")
        shop.until("select count(*) from (table requested except table applied) as t where kind = 'Survey'")

        shop.deploy("new", "worker", "site")
        shop.stop("site")
        shop.until("select bool_and(status = 'acknowledged') from seapost.outbox_deliveries")
        shop.stop("worker")

    assert sorted(shop.execute("select * from applied where kind <> 'Tick'")) == sorted(shop.execute("table requested"))
    ticks = shop.ticks()
    assert len(ticks) == len(set(ticks))
    assert {name.partition(":")[2] for name in ticks} == {"00 False", "30 True"}
