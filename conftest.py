"""Wiring only: the plugins that every test may use, whose work is in `tests/kit`, and a Ctrl-C that reaches them."""

import os
import signal
import sys

import pytest

# A shell lets what it starts in the background ignore Ctrl-C, and every process below inherits that.
if signal.getsignal(signal.SIGINT) == signal.SIG_IGN:
    signal.signal(signal.SIGINT, signal.default_int_handler)

os.environ.pop("DATABASE_URL", None)  # the programs fall back to it, and it may name a contributor's own database

pytest_plugins = [
    "tests.kit.speed",  # first: it also speeds up the imports of the others
    "tests.kit.properties",
    "tests.kit.database",
    "tests.kit.kernel",
    "packages.oceanway.tests.kit.database",
    "packages.orbit.tests.kit.database",
    "packages.orbit.tests.kit.server",
    "packages.orbit.tests.kit.callers",  # after what it imports: pytest rewrites the asserts of what it loads itself
    "packages.orbit.tests.kit.scene",
    "packages.orbit.tests.kit.schema_histories",
    "packages.orbit.tests.kit.sdk_flavours",
    "tests.kit.pgbouncer",
    "tests.kit.fleet",
    "tests.kit.suites",
    "tests.kit.sessions",
    "tests.kit.sql_files",
    "tests.kit.trace",
    "tests.kit.heavy",
]


@pytest.fixture(autouse=True)
def _own_routes() -> None:
    """Appends compare the routes of every application in the process, which must not be those of other tests."""
    if route_check := sys.modules.get("seapost.outbox.route_check"):
        route_check.forget()


@pytest.fixture(autouse=True)
def _no_django_project() -> None:
    """Errors advise `manage.py` once this module is imported, which a test of the released names does."""
    sys.modules.pop("seapost.django.apps", None)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport():
    """Escape lone surrogates in captured logs: xdist cannot send them, and would end the whole run."""
    report = yield
    report.sections = [(title, text.encode(errors="backslashreplace").decode()) for title, text in report.sections]
    return report
