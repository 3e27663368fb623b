"""A server that asks for passwords, and a project whose one function runs as a request or as a task.

The requests run in a process without Seapost, so that plain Django is the oracle.
"""

import json
import shutil
import subprocess
import sys
from contextlib import ExitStack, contextmanager
from types import SimpleNamespace

import psycopg
from psycopg.conninfo import make_conninfo

from seapost.database import EmbeddedServer
from tests.django_tasks.conftest import Site
from tests.django_tasks.test_task_logs import MIGRATE
from tests.kit.backends import backends
from tests.kit.commands import environment
from tests.kit.database import open_directory
from tests.kit.tree import ROOT

SETTINGS = """
import json, os
INSTALLED_APPS.remove("examples.django_shop")
QUEUES = ["default", "mail", "images", "atomic"]
OPTIONS = {"ATOMIC_QUEUES": ["atomic"], "MAX_ATTEMPTS": 1}
TASKS = {"default": {"BACKEND": "seapost.django.tasks.SeapostBackend", "QUEUES": QUEUES, "OPTIONS": OPTIONS}}
FIRST = DATABASES["default"]
FIRST |= {"ENGINE": "jobs", "OPTIONS": {}} | json.loads(os.environ.get("DATABASE", "{}"))
FIRST["OPTIONS"]["application_name"] = os.environ.get("ROLE", "commands")
if os.environ.get("ROLE") == "requests":
    INSTALLED_APPS = []
"""
BACKEND = """
import json, os
from pathlib import Path
from django.db.backends.postgresql import base

class DatabaseWrapper(base.DatabaseWrapper):
    def get_connection_params(self):
        login = {"user": "postgres"} if os.environ.get("ROLE") == "caller" else json.loads(Path("login").read_text())
        return super().get_connection_params() | login
"""
WORK = """
import os, socket, time
from django.db import connection

def work(seconds):
    began = time.time()
    with connection.cursor() as cursor:
        cursor.execute("select pid, date_part('epoch', backend_start) from pg_stat_get_activity(pg_backend_pid())")
        pid, opened = cursor.fetchone()
        with socket.socket(fileno=os.dup(connection.connection.fileno())) as own:
            address = own.getsockname()
    time.sleep(seconds)
    return {"address": address, "pid": pid, "opened": opened, "began": began}
"""
TASKS = """
from django.tasks import task
from jobs.work import work

@task
def job(seconds=0):
    with open("calls", "a") as file:
        file.write("x")
    return work(seconds)
"""
AS_TASKS = """
import django, json, sys, time
django.setup()
from django.db import Error, connection, transaction
from jobs.tasks import job

for queues, seconds in map(json.loads, sys.stdin):
    with transaction.atomic():
        results, deadline = [job.using(queue_name=one).enqueue(seconds) for one in queues], time.monotonic() + 90
    while (waiting := [one for one in results if not one.is_finished]) and time.monotonic() < deadline:
        try:
            waiting[0].refresh()
        except Error:
            connection.close()
        time.sleep(0 if waiting[0].is_finished else 0.05)
    connection.close()
    print(json.dumps([one.return_value if one.status == "SUCCESSFUL" else None for one in results]), flush=True)
"""
AS_REQUESTS = """
import django, json, sys
django.setup()
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext
from django.core.signals import request_finished, request_started
from django.db import Error, transaction
from jobs.work import work

def request(name, seconds):
    request_started.send(None)
    try:
        with transaction.atomic() if name == "atomic" else nullcontext():
            return work(seconds)
    except Error:
        return None
    finally:
        request_finished.send(None)

threads = defaultdict(lambda: ThreadPoolExecutor(1))
for names, seconds in map(json.loads, sys.stdin):
    assert "seapost" not in sys.modules
    calls = [threads[name].submit(request, name, seconds) for name in names]
    print(json.dumps([one.result() for one in calls]), flush=True)
"""


class Shop:
    """The migrated project. Its backend reads the user name and password from a file for each connection."""

    def __init__(self, folder, server, stack):
        self.server, self._stack, self._logins = server, stack, 0
        self.site = Site(folder, SimpleNamespace(dsn=make_conninfo(server.dsn("shop"), user="shop")))
        self.configure("")
        for statement in ("create role shop login createrole", "create database shop owner shop"):
            self.sql(statement, "postgres")
        self.change_login()
        self.site.manage("shell", "-c", MIGRATE)

    def configure(self, settings):
        """Add these lines to the settings."""
        self.site.write(SETTINGS + settings, base=BACKEND, work=WORK, tasks=TASKS)

    @property
    def calls(self):
        """A character for each call of the task."""
        return (self.site.folder / "calls").read_text()

    def sql(self, statement, database="shop"):
        """Execute a statement as the administrator, and return its rows."""
        with psycopg.connect(self.server.dsn(database), autocommit=True) as connection:
            cursor = connection.execute(statement)
            return cursor.fetchall() if cursor.description else []

    def sessions(self, where):
        """The process IDs of the project's sessions."""
        with psycopg.connect(self.server.dsn("shop"), autocommit=True) as connection:
            return set(backends(connection, f"usename <> 'postgres' and {where}"))

    def end_sessions(self, where="true"):
        """Terminate them, and wait until they have ended."""
        self.sql(
            "select pg_terminate_backend(pid, 20000) from pg_stat_activity"  # noqa: S608 - the tests' own text
            f" where datname = 'shop' and usename <> 'postgres' and {where}"
        )

    def change_login(self, user="shop"):
        """Give the user a new password, and the project both."""
        self._logins += 1
        self.password = f"token-{self._logins}"
        self.sql(f"alter role {user} password '{self.password}'")
        (self.site.folder / "login").write_text(json.dumps({"user": user, "password": self.password}))

    def worker(self, database):
        """Start a worker with these changes to its entry of `DATABASES`."""
        worker = self._stack.enter_context(self.site.worker(ROLE="tasks", DATABASE=json.dumps(database)))
        worker.logged("dispatcher.started")
        return worker

    def tasks(self):
        """A function of queues and seconds. It returns each task's value, or None if the task did not succeed."""
        return self._caller(AS_TASKS, ROLE="caller")

    def requests(self, database):
        """The same for requests. Each name has a thread, and so a connection, of its own."""
        return self._caller(AS_REQUESTS, ROLE="requests", DATABASE=json.dumps(database))

    def _caller(self, program, **variables):
        process = subprocess.Popen(
            [sys.executable, "-c", f"import sys; sys.path.append({str(ROOT)!r})\n{program}"],
            cwd=self.site.folder,
            env=environment(self.site.env | variables),
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )
        self._stack.enter_context(process)
        self._stack.callback(process.kill)

        def call(names, seconds=0):
            print(json.dumps([names, seconds]), file=process.stdin, flush=True)
            return json.loads(process.stdout.readline())

        return call


@contextmanager
def new_shop(folder, **settings):
    """A project on a server of its own, which has these settings."""
    with ExitStack() as stack:
        root = open_directory()
        stack.callback(shutil.rmtree, root, ignore_errors=True)
        server = stack.enter_context(EmbeddedServer(root / "server", durable=False, settings=settings))
        (root / "server" / "pg_hba.conf").write_text("local all postgres trust\nlocal all all scram-sha-256\n")
        with psycopg.connect(server.dsn()) as connection:
            connection.execute("select pg_reload_conf()")
        yield Shop(folder, server, stack)
