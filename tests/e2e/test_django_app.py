"""The Django app, driven through `manage.py` of the example project."""

import signal
import sys
from pathlib import Path

import psycopg
import pytest
from psycopg.conninfo import make_conninfo

from tests.kit.commands import Running, finished, forked
from tests.kit.eventually import eventually
from tests.kit.hosting import owned_databases
from tests.kit.tree import ROOT

MANAGE = f"""
import sys
sys.path[:0] = [".", {str(ROOT)!r}]
from django.core.management import execute_from_command_line
execute_from_command_line(["manage.py", *sys.argv[1:]])
"""
DATA_MIGRATION = """
from django.db import migrations
from examples.django_shop.outbox import OrderPlaced
from seapost.adapters.django import append
from seapost.django.deploy import apply_routes

class Migration(migrations.Migration):
    dependencies = [("seapost", "0001_initial")]
    operations = [
        migrations.RunPython(apply_routes),
        migrations.RunPython(lambda *_: append(OrderPlaced(order_id="a", cents=1), key="a", revision=1)),
    ]
"""
MISTAKES = """
import seapost
from examples.django_shop.outbox import OrderPlaced, application

application.route(OrderPlaced, "nowhere", "mail")
mail = seapost.Inbox("mail")
class Other(seapost.Event, type="other.sent@1"): ...
mail.effect(Other)(lambda event: None)
again = seapost.Application("django-shop")
"""
PARALLEL_TESTS = """
from django.db import connection
from django.test import TestCase

class First(TestCase):
    def test_database(self):
        with connection.cursor() as cursor:
            cursor.execute("select current_database()")
            self.assertRegex(cursor.fetchone()[0], "_[12]$")

class Second(First):
    pass
"""
WITHOUT_DATABASE = """
import unittest
from django.core.management import call_command
from seapost.django.testing import run_until_idle

class Plain(unittest.TestCase):
    def test_flush(self):
        call_command("flush", interactive=False)

    def test_delivery(self):
        run_until_idle()
"""


LOGGING = """
LOGGING = {
    "version": 1,
    "formatters": {"plain": {"format": "%(name)s %(levelname)s %(message)s"}},
    "handlers": {"file": {"class": "logging.FileHandler", "filename": "site.log", "formatter": "plain"}},
    "loggers": {"seapost": {"handlers": ["file"], "level": "INFO"}},
}
"""


def _environment(dsn):
    return {"DJANGO_SHOP_DSN": dsn, "DJANGO_SETTINGS_MODULE": "site_settings"}


@pytest.fixture
def manage(tmp_path):
    """Run a management command and return its output."""

    def run(dsn, *arguments, settings="", code=0, **env):
        (tmp_path / "site_settings.py").write_text(f"from examples.django_shop.settings import *\n{settings}")
        done = forked(["-c", MANAGE, *arguments], folder=tmp_path, env=_environment(dsn) | env)
        assert done.code == code, done.stdout + done.stderr
        return done.stdout + done.stderr

    return run


@pytest.mark.scenario
def test_migrate_installs_and_upgrades_and_the_worker_delivers(database_server, manage, tmp_path):
    """As a plain database owner. An outdated schema is upgraded although no Django migration is pending."""
    with owned_databases(database_server) as (own,):
        assert "added the route order.placed@1 -> billing" in manage(own.dsn, "migrate")
        connection = own.connect(autocommit=True)
        connection.execute("drop function seapost.outbox_append_prepared_v1")
        output = manage(own.dsn, "migrate")
        assert "seapost.W003" in output
        assert "No migrations to apply.\n" in output
        assert "makemigrations" not in output
        manage(own.dsn, "shell", "-c", "from examples.django_shop.services import *; place_order('a', 7)")
        manage(own.dsn, "flush", "--no-input")  # outside tests, events survive it
        options = {"folder": tmp_path, "env": _environment(own.dsn), "program": Path(sys.executable)}
        with Running("-c", MANAGE, "seapost_worker", **options) as worker:
            invoices = eventually(lambda: connection.execute("table django_shop_invoice").fetchall(), what="an invoice")
            assert invoices == [("a", 7)]
            worker.signal(signal.SIGTERM)
            assert worker.finish().code == 0
        assert "billing" in manage(own.dsn, "seapost", "status", "--json")


@pytest.mark.scenario
def test_the_worker_logs_through_the_projects_logging(database, manage, tmp_path):
    """With `log.output`, the whole log goes there, and `log.error_details` adds the handler's traceback."""
    manage(database.dsn, "migrate")
    order = "from examples.django_shop.services import *; place_order('a', 7)"
    manage(database.dsn, "shell", "-c", order, settings=LOGGING)
    database.connect(autocommit=True).execute("drop table django_shop_invoice")
    env = _environment(database.dsn) | {"SEAPOST_LOG_OUTPUT": "python", "SEAPOST_LOG_ERROR_DETAILS": "true"}
    log = tmp_path / "site.log"
    with Running("-c", MANAGE, "seapost_worker", folder=tmp_path, env=env, program=Path(sys.executable)) as worker:
        eventually(lambda: 'ProgrammingError: relation "django_shop_invoice"' in log.read_text(), what="a traceback")
        worker.signal(signal.SIGTERM)
        assert worker.finish().stderr == ""
    assert "seapost.dispatcher INFO dispatcher.started" in log.read_text()
    assert "seapost.inbox ERROR inbox.handler_failed consumer=billing event_type=order.placed" in log.read_text()


@pytest.mark.scenario
def test_manage_test_stays_in_the_test_database(database_server, manage):
    """The example's tests reuse one aggregate revision, and configured databases stay untouched."""
    with owned_databases(database_server, attributes="createdb") as (own,):
        real = {"SEAPOST_DATABASE_DIRECT_DSN": own.dsn, "SEAPOST_CONSUMER_DSN": own.dsn}
        assert "Ran 5 tests" in manage(own.dsn, "test", "examples.django_shop", **real)
        assert own.connect().execute("select to_regnamespace('seapost')").fetchone() == (None,)


@pytest.mark.scenario
def test_a_run_without_a_test_database_leaves_the_real_events_alone(database, manage, tmp_path):
    """Django creates no test database for a plain `unittest.TestCase`."""
    manage(database.dsn, "migrate")
    manage(database.dsn, "shell", "-c", "from examples.django_shop.services import *; place_order('a', 7)")
    (tmp_path / "plain.py").write_text(WITHOUT_DATABASE)
    name = f"shop_{database.name}"
    with psycopg.connect(make_conninfo(database.dsn, dbname="postgres"), autocommit=True) as admin:
        admin.execute(f"alter database {database.name} rename to {name}")
        try:
            output = manage(make_conninfo(database.dsn, dbname=name), "test", "plain", code=1)
        finally:
            admin.execute(f"alter database {name} rename to {database.name}")
    assert f"The database '{name}' is not a test database" in output
    assert "FAILED (errors=1)" in output
    assert database.connect().execute("select status from seapost.outbox_deliveries").fetchall() == [("pending",)]


@pytest.mark.scenario
def test_parallel_tests_do_not_inherit_a_pool(empty_database, tmp_path):
    """The system checks run before the test processes fork."""
    (tmp_path / "parallel.py").write_text(PARALLEL_TESTS)
    settings = "DATABASES['default']['OPTIONS'] = {'pool': {'timeout': 10}}"
    (tmp_path / "site_settings.py").write_text(f"from examples.django_shop.settings import *\n{settings}")
    command = ["-c", MANAGE, "test", "parallel", "--parallel=2"]  # not under the fork server
    done = finished(Path(sys.executable), command, folder=tmp_path, env=_environment(empty_database.dsn))
    assert done.code == 0, done.stderr
    assert "Ran 2 tests" in done.stderr


def test_a_check_reports_the_change_of_driver(manage, tmp_path):
    """Django picks psycopg 3 whenever it is installed, and never imports psycopg2 then."""
    (tmp_path / "psycopg2.py").touch()
    assert "(seapost.W004) psycopg2 is installed, but Django uses psycopg 3" in manage("dbname=unused", "check")


def test_a_data_migration_appends(database, manage, tmp_path):
    """It applies the routes first, because `migrate` does so only at the end."""
    (tmp_path / "backfill" / "migrations").mkdir(parents=True)
    for name, text in {"__init__": "", "migrations/__init__": "", "migrations/0001_initial": DATA_MIGRATION}.items():
        (tmp_path / "backfill" / f"{name}.py").write_text(text)
    manage(database.dsn, "migrate", settings="INSTALLED_APPS += ['backfill']")
    assert database.connect().execute("select destination from seapost.outbox_deliveries").fetchall() == [("billing",)]


def test_checks_name_each_mistake(empty_database, manage, tmp_path):
    """A second app adds routes that nothing handles, and the search path includes Seapost's schema."""
    (tmp_path / "mistakes").mkdir()
    (tmp_path / "mistakes" / "__init__.py").touch()
    (tmp_path / "mistakes" / "inbox.py").write_text(MISTAKES)
    settings = "INSTALLED_APPS += ['mistakes']; DATABASES['default']['OPTIONS'] = {'options': '-c search_path=seapost'}"
    output = manage(empty_database.dsn, "check", "--database=default", settings=settings, code=1)
    assert [output.count(f"seapost.{one}") for one in ("E002", "E003", "E004", "W001", "W002")] == [1] * 5


@pytest.mark.parametrize("command", [["serve"], ["consume"], ["dispatch", "--app"]], ids=lambda words: words[0])
def test_commands_that_run_handlers_print_the_checks(manage, tmp_path, command):
    """Also for an inbox outside the apps' modules. Failed checks do not stop the command; here its settings do."""
    (tmp_path / "mistakes").mkdir()
    (tmp_path / "mistakes" / "__init__.py").touch()
    (tmp_path / "mistakes" / "inbox.py").write_text(MISTAKES)
    (tmp_path / "apart.py").write_text(
        "from mistakes.inbox import *\nboth = [mail, seapost.Inbox('x')]\nboth[1].effect(Other)(lambda event: None)"
    )
    arguments = ["seapost", *command, "apart:both", "--config=missing.toml"]
    output = manage("dbname=unused", *arguments, settings="INSTALLED_APPS += ['mistakes']", code=3)
    for name in ("mail", "x"):
        assert output.count(f"(seapost.W002) Each running effect of the inbox {name!r}") == 1
    assert "(seapost.E003) order.placed@1 is routed" in output
    assert "missing.toml" in output


@pytest.mark.parametrize(
    ("settings", "message"),
    [
        ("SEAPOST = {'DATABSE': 'default'}", "SEAPOST['DATABSE']"),
        (
            "DATABASES = {'default': {'ENGINE': 'django.db.backends.sqlite3'}}",
            "(seapost.E001) Seapost needs PostgreSQL",
        ),
    ],
)
def test_unusable_settings_are_named(manage, settings, message):
    """Nothing connects to a database."""
    assert message in manage("dbname=unused", "check", settings=settings, code=1)
