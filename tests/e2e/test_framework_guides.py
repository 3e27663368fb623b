"""Follows the Django, FastAPI and Flask pages in an existing project, with a mail server that fails as they describe.

A Python block whose first line is `# PATH` is a file of that project. `# PATH, NOTE` changes the file later.
"""

import re
import shlex
import signal
import socketserver
import sys
import textwrap
import threading
from dataclasses import dataclass
from pathlib import Path

import django
import httpx
import pytest

from tests.kit.commands import Running, finished
from tests.kit.documents import ROOT, blocks_of
from tests.kit.eventually import eventually
from tests.kit.serving import free_port

pytestmark = pytest.mark.timeout(300)

PYTHON = Path(sys.executable)
FILE = re.compile(r"^ *```python\n *# ([\w/]+\.py)(?:, ([^\n]+))?\n(.*?)^ *```$", re.MULTILINE | re.DOTALL)
ASYNC, SCHEDULE = "with an AsyncSession", "with a schedule"
TASKS = ("tasks/retries", "tasks/testing", "tasks/deploying")
"""The pages that continue a framework's project."""

DJANGO_PROJECT = {
    "manage.py": "from django.core.management import execute_from_command_line\nexecute_from_command_line()\n",
    "settings.py": """
import os
from psycopg.conninfo import conninfo_to_dict
server = conninfo_to_dict(os.environ["DSN"])
database = {"NAME": server["dbname"], **{name.upper(): server.get(name, "") for name in ("user", "host", "port")}}
DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", "PASSWORD": server.get("password", ""), **database}}
INSTALLED_APPS = ["django.contrib.auth", "django.contrib.contenttypes", "accounts"]
SECRET_KEY, ROOT_URLCONF, ALLOWED_HOSTS, USE_TZ = "test", "urls", ["*"], True
EMAIL_HOST, EMAIL_PORT = os.environ["SMTP_HOST"].split(":")
""",
    "urls.py": """
from django.urls import path
from accounts.health import worker_health
from accounts.views import sign_up
urlpatterns = [path("sign-up", sign_up), path("health", worker_health)]
""",
    "sign_up.py": """
import django
django.setup()
from django.test import Client
for name in ("ada", "unknown"):
    assert Client().post("/sign-up", {"username": name, "email": f"{name}@example.com"}).status_code == 201
""",
    "health.py": """
import django
django.setup()
from django.test import Client
print("health:", Client().get("/health").status_code)
""",
    "accounts/__init__.py": "",
}
FLASK_MODELS = """
from flask_sqlalchemy import SQLAlchemy
db = SQLAlchemy()
class User(db.Model):
    id, email = db.Column(db.Integer, primary_key=True), db.Column(db.Text)
class Credit(db.Model):
    user_id, cents = db.Column(db.Integer, primary_key=True), db.Column(db.Integer)
"""
FLASK_LINK = """
import flask
def send_mail(*arguments, send=send_mail):
    assert flask.render_template_string("{{ url_for('sign_up', _external=True) }}") == "https://shop.example.com/users"
    send(*arguments)
"""
FLASK_SIGN_UP = """
from app.main import create_app, db
with (app := create_app()).app_context():
    db.create_all()
app.test_client().post("/users", json={"email": "ada@example.com"})
"""
ASYNC_DB = """
import os
from sqlalchemy.ext.asyncio import async_sessionmaker, create_async_engine
DATABASE_URL = os.environ["DATABASE_URL"]
engine = create_async_engine(DATABASE_URL)
sessions = async_sessionmaker(engine)
async def get_session():
    async with sessions() as session:
        yield session
"""
ALEMBIC_ENV = """
from alembic import context
from app.db import engine
with engine.connect() as connection:
    context.configure(connection=connection)
"""
MORE_TESTS = """
from app import db


def test_that_commits(engine):
    db.sessions.configure(bind=engine)
    client.post("/users", json={"email": "ada@example.com"})
    with db.sessions() as session, patch("app.jobs.send_mail") as send_mail:
        for _ in range(2):
            run_until_idle(session, jobs)
            session.commit()
    send_mail.assert_called_once()
"""


class Smtp(socketserver.StreamRequestHandler):
    """Answers each recipient with the next of its `refusals`, and accepts it when none is left."""

    def handle(self):
        """Serve one connection."""
        self.wfile.write(b"220 test\r\n")
        for line in self.rfile:
            code = 221 if line.upper().startswith(b"QUIT") else 250
            if match := re.match(r"rcpt to:<(\w+)@", line.decode(), re.IGNORECASE):
                name = match[1]
                code = next(self.server.refusals[name], 250)
            elif line.upper().startswith(b"DATA"):
                self.wfile.write(b"354 go on\r\n")
                list(iter(self.rfile.readline, b".\r\n"))
                self.server.accepted.append(name)
            self.wfile.write(b"%d test\r\n" % code)


@pytest.fixture
def smtp():
    """Give a mail server that defers `ada` once, and refuses `unknown` once as if permanently."""
    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Smtp) as server:
        server.refusals, server.accepted = {"ada": iter([451]), "unknown": iter([550])}, []
        thread = threading.Thread(target=server.serve_forever)
        thread.start()
        yield server
        server.shutdown()
        thread.join()


@dataclass
class Project:
    """A reader's project, and the page that the reader follows."""

    page: str
    folder: Path
    env: dict[str, str]

    def add(self, files):
        """Append to these files."""
        for name, text in files.items():
            path = self.folder / name
            path.parent.mkdir(exist_ok=True)
            with path.open("a", encoding="utf-8") as file:
                file.write(text)

    def blocks(self, note=""):
        """The page's files with this note."""
        return {name: textwrap.dedent(text) for name, found, text in FILE.findall(self.page) if found == note}

    def python(self, *arguments):
        """The output of a Python program that must succeed."""
        done = finished(PYTHON, arguments, folder=self.folder, env=self.env)
        assert done.code == 0, done.stdout + done.stderr
        return done.stdout + done.stderr

    def run(self, line, *more, event_id=""):
        """The output of a command line that the page prints."""
        assert line in self.page
        program, *arguments = shlex.split(line.replace("JOB_ID", event_id))
        done = finished(PYTHON.with_name(program), [*arguments, *more], folder=self.folder, env=self.env)
        assert done.code == 0, done.stdout + done.stderr
        return done.stdout + done.stderr

    def start(self, *arguments):
        """A Python program that runs until the block ends."""
        return Running(*arguments, folder=self.folder, env=self.env, program=PYTHON)


def _project(pages, folder, smtp, **env):
    text = "".join((ROOT / "docs" / f"{page}.md").read_text(encoding="utf-8") for page in pages)
    return Project(text, folder, {"SMTP_HOST": f"127.0.0.1:{smtp.server_address[1]}", **env})


def _schedule(tab):
    """The blocks with which the page on schedules begins, after a stand-in for the function that its task calls."""
    found = blocks_of(ROOT / "docs/tasks/scheduling.md", tab=tab)
    blocks = [one.text for one in found if one.section == found[0].section]
    return ["def delete_old_exports(): ...\n" + blocks[0], *blocks[1:]]


def _repair(project, seapost, smtp, database):
    """The deferred mail arrives by itself. The page's commands find the refused one and send it."""
    connection = database.connect(autocommit=True)
    eventually(lambda: smtp.accepted == ["ada"], what="the deferred mail")
    [(event_id,)] = eventually(
        lambda: connection.execute("select event_id::text from seapost.outbox_quarantine").fetchall(),
        what="the quarantine",
    )
    assert event_id in project.run(f"{seapost} delivery list")
    assert "refused the address" in project.run(f"{seapost} delivery show JOB_ID queue-default", event_id=event_id)
    project.run(f"{seapost} destination retry-now queue-default")
    retire = f"{seapost} destination retire queue-default --event JOB_ID --case no-such-address"
    project.run(retire, "--dry-run", event_id=event_id)
    project.run(f"{seapost} quarantine redeliver --event JOB_ID --case address-corrected", "--yes", event_id=event_id)
    eventually(lambda: smtp.accepted == ["ada", "unknown"], what="the redelivered mail")


@pytest.mark.slow
def test_the_django_page_sends_and_tests_a_mail(tmp_path, empty_database, smtp):
    """Its tests pass, its worker retries refused mails, and its view tells whether that worker is alive."""
    env = {"DSN": empty_database.dsn, "DJANGO_SETTINGS_MODULE": "settings"}
    project = _project(["start/django", *TASKS], tmp_path, smtp, **env)
    task, settings = _schedule("Django")
    if django.VERSION < (6, 0):
        project.page, task = (text.replace("from django.tasks", "from django_tasks") for text in (project.page, task))
    for files in (DJANGO_PROJECT, project.blocks(), project.blocks(SCHEDULE)):
        project.add({name: text for name, text in files.items() if not name.startswith(("app/", "test_", "conftest"))})
    project.add({"accounts/tasks.py": task, "settings.py": settings})
    assert "Ran 3 tests" in project.run("python manage.py test")

    project.run("python manage.py migrate")
    project.python("sign_up.py")
    assert "No dispatcher is running" in project.run("python manage.py seapost status")
    assert "health: 503" in project.python("health.py")
    with project.start("manage.py", "seapost_worker") as worker:
        eventually(lambda: sorted(smtp.accepted) == ["ada", "unknown"], what="both mails")
        assert "health: 200" in project.python("health.py")
        worker.signal(signal.SIGTERM)
        assert worker.finish().code == 0


@pytest.fixture
def fastapi(tmp_path, empty_database, database_server, smtp):
    """Give a project with the files of the page's main path. Its own tests use this test's server."""
    env = {"DATABASE_URL": empty_database.url(), "SEAPOST_TEST_DSN": database_server.dsn()}
    project = _project(["start/fastapi", *TASKS, "reference/tasks", "reference/runtime"], tmp_path, smtp, **env)
    files = {name: text for name, text in project.blocks().items() if not name.startswith("accounts/")}
    project.add({"app/__init__.py": ""} | files)
    empty_database.connect(autocommit=True).execute("create table users (id serial primary key, email text)")
    return project


def _serve(project, smtp, database):
    project.run("seapost migrate --app app.jobs")
    port = free_port()
    with project.start("-m", "uvicorn", "app.main:app", "--port", str(port)) as server:
        eventually(lambda: "Uvicorn running" in "".join(server.stderr), what="the server")
        for name in ("ada", "unknown"):
            httpx.post(f"http://127.0.0.1:{port}/users", json={"email": f"{name}@example.com"}).raise_for_status()
        _repair(project, "seapost", smtp, database)
        project.run("seapost status")


@pytest.mark.slow
def test_the_fastapi_page_sends_and_tests_a_mail(fastapi, empty_database, smtp):
    """Its tests pass, its worker retries a deferred mail, and its commands redeliver a refused one."""
    fastapi.add({"app/jobs.py": _schedule("Queue")[0], "test_sign_up.py": fastapi.blocks(SCHEDULE)["test_sign_up.py"]})
    assert "3 passed" in fastapi.run("python -m pytest")
    _serve(fastapi, smtp, empty_database)


@pytest.mark.scenario
def test_the_fastapi_page_works_with_an_async_session(fastapi, empty_database, smtp):
    """The same over asyncpg, after each of the four pieces has replaced the last definition of its file."""
    fastapi.env["DATABASE_URL"] = empty_database.url("postgresql+asyncpg")
    kept = {name: fastapi.blocks()[name].rpartition("\n@")[0] for name in fastapi.blocks(ASYNC)}
    for name, text in (kept | {"app/db.py": ASYNC_DB}).items():
        (fastapi.folder / name).write_text(text, encoding="utf-8")
    fastapi.add(fastapi.blocks(ASYNC))
    assert "1 passed" in fastapi.run("python -m pytest")
    _serve(fastapi, smtp, empty_database)


@pytest.mark.scenario
def test_the_rest_of_the_fastapi_page_runs(fastapi, smtp):
    """Alembic, the separate worker and a test that commits work as printed."""
    upgrade = "".join(f"    {line}\n" for line in fastapi.blocks()["env.py"].splitlines())
    fastapi.add(
        {"migrations/env.py": ALEMBIC_ENV + upgrade, "alembic.ini": "[alembic]\nscript_location = migrations\n"}
    )
    fastapi.python("-m", "alembic", "upgrade", "head")
    fastapi.python("-c", "from test_sign_up import client; client.post('/users', json={'email': 'ada@example.com'})")
    with fastapi.start("-m", "app.worker"):
        eventually(lambda: smtp.accepted == ["ada"], what="the mail")
    fastapi.add({"test_sign_up.py": MORE_TESTS})
    assert "3 passed" in fastapi.run("python -m pytest")


@pytest.mark.slow
def test_the_flask_page_grants_a_credit_and_sends_a_mail(tmp_path, empty_database, database_server, smtp):
    """Its test passes, and its worker commits the atomic task's write through `db.session`."""
    pytest.importorskip("flask_sqlalchemy")
    env = {"DATABASE_URL": empty_database.url(), "SEAPOST_TEST_DSN": database_server.dsn()}
    project = _project(["start/flask"], tmp_path, smtp, **env)
    mailer = _project(["start/fastapi"], tmp_path, smtp).blocks()
    project.add({"app/__init__.py": "", "app/models.py": FLASK_MODELS, "app/mailer.py": mailer["app/mailer.py"]})
    project.add(project.blocks() | {"app/mailer.py": FLASK_LINK})
    assert "1 passed" in project.run("python -m pytest")
    project.run("seapost migrate --app app.jobs")
    project.python("-c", FLASK_SIGN_UP)
    connection = empty_database.connect(autocommit=True)
    with project.start("-m", "flask", "--app", "app.main", "worker"):
        eventually(lambda: smtp.accepted == ["ada"], what="the mail")
        assert eventually(lambda: connection.execute("table credit").fetchall(), what="the credit") == [(1, 500)]
