"""Real workers of a `Queue`, whose tasks note their starts in a file and wait for files that the test creates."""

import sys
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.kit import commands
from tests.kit.eventually import eventually

PRELUDE = """
import asyncio, os, time, seapost

def note(*words):
    with open("notes", "a") as file:
        file.write(" ".join(map(str, words)) + "\\n")

def wait(gate):
    while not os.path.exists(gate):
        time.sleep(0.02)
"""
WAYS = [
    "direct",
    pytest.param("pooler", marks=pytest.mark.scenario),
    pytest.param("undeclared pooler", marks=pytest.mark.scenario),
]


class Fleet:
    """The workers of `app:jobs` in one folder."""

    def __init__(self, database, folder, env, stack):
        self._database, self.folder, self.env, self._stack = database, folder, env, stack
        self.connection = database.connect(autocommit=True)

    def deploy(self, source, settings=""):
        """Save the tasks, and the settings of their queue."""
        (self.folder / "app.py").write_text(PRELUDE + source)
        (self.folder / "seapost.toml").write_text(f"[destinations.queue-default]\n{settings}")
        self.names = {}
        exec(PRELUDE + source, self.names)  # noqa: S102
        self._database.route(self.names["jobs"])

    def enqueue(self, task, *calls):
        """One call for each argument, in one transaction."""
        with self.connection.transaction():
            return [self.names[task].enqueue(self.connection, one) for one in calls]

    def worker(self, app="app:jobs", **env):
        """Start one."""
        running = commands.Running("dispatch", "--app", app, folder=self.folder, env=self.env | env)
        return self._stack.enter_context(running)

    def script(self, name):
        """Start a program of the folder, which builds its own worker."""
        running = commands.Running(name, folder=self.folder, env=self.env, program=Path(sys.executable))
        return self._stack.enter_context(running)

    def open(self, gate):
        """Let the tasks pass that wait for this gate."""
        (self.folder / gate).touch()

    def notes(self, at_least=0):
        """The sorted notes, once there are so many."""
        (path := self.folder / "notes").touch()
        eventually(lambda: len(path.read_text().splitlines()) >= at_least, deadline_seconds=60)
        return sorted(path.read_text().splitlines())

    def column(self, query):
        """The first column of a query's rows."""
        return [row[0] for row in self.connection.execute(query)]

    def finish(self):
        """Wait until no call waits or runs."""
        eventually(lambda: not self.column("select 1 from seapost.delivery_queue"), deadline_seconds=90)


@pytest.fixture
def fleet(request, database, tmp_path):
    """Its parameter, if any, is one of `WAYS`."""
    way, env = getattr(request, "param", "direct"), {"SEAPOST_DATABASE_DSN": database.dsn}
    if way != "direct":
        env["SEAPOST_DATABASE_DSN"] = request.getfixturevalue("pgbouncer_plain").dsn(database.dsn)
        env["SEAPOST_DATABASE_BEHIND_POOLER"] = str(way == "pooler").lower()
    with ExitStack() as stack:
        yield Fleet(database, tmp_path, env, stack)
