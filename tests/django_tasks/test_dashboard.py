"""A site with history and a single login adds the guide's projection, changes it, and rolls both back."""

import signal
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest

from tests.kit.documents import ROOT, blocks_of
from tests.kit.eventually import eventually

pytestmark = pytest.mark.req("REF-05", "AMB-39")

[FIRST] = [one.text for one in blocks_of(ROOT / "docs/guides/projections.md") if one.section == "In Django"]
EVENT = FIRST[: FIRST.index("sales = ")]
NONE = EVENT + "application = seapost.Application('store')\napplication.event(Sold)"
BOTH = FIRST + FIRST.removeprefix(EVENT).replace("sales = ", "first = sales\nsales = ").replace("1", "2")
WRITE = "    transaction.execute("
SELL = """
from django.db import connection, transaction
from jobs.inbox import Sold
from seapost.adapters.django import append

@transaction.atomic
def sell(*amounts):
    for cents in amounts:
        append(Sold(cents=cents), key="a", revision="next")
"""
TESTS = """
from django.test import TestCase, TransactionTestCase
from jobs.inbox import sales
from jobs.sell import connection, sell
from seapost.django.testing import run_until_idle

class Committing(TransactionTestCase):
    def test_one(self):
        sell(5)
        drained = run_until_idle()
        assert (drained.acknowledged, drained.retried) == (1, 0), drained
        assert connection.cursor().execute(f"select cents from sales_{sales.target.version}").fetchall() == [(5,)]

    test_two = test_one

class RolledBack(TestCase):
    test_one = test_two = Committing.test_one
"""
UNTIL_A_DELIVERY_WAITS = """
    while not transaction.execute("select from pg_locks where pg_backend_pid() = any(pg_blocking_pids(pid))").rowcount:
        transaction.execute("select pg_advisory_xact_lock(77), pg_sleep(0.05)")
"""


def _release(site, code):
    site.write(inbox=code, sell=SELL)
    return site.manage("migrate")


def _sell(site, *amounts):
    site.manage("shell", "-c", f"from jobs.sell import sell; sell(*{amounts})")


def _run(site, command, code=0):
    return site.manage("seapost", "projection", command, "jobs.inbox:sales", code=code)


def _column(site, query):
    with site.database.connect() as connection:
        return sorted(one for (one,) in connection.execute(query))


def _states(site):
    return _column(site, "select status from seapost.outbox_deliveries where destination = 'sales'")


@contextmanager
def _working(site):
    with site.worker() as worker:
        yield
        worker.signal(signal.SIGTERM)
        worker.finish()


@pytest.fixture
def shop(site):
    """Two sales are stored."""
    _release(site, NONE)
    _sell(site, 1, 2)
    return site


@pytest.mark.timeout(180)
def test_a_dashboard_is_added_changed_and_rolled_back(shop):
    """The code goes back first. Each version is whole when it returns."""
    assert "projection cutover jobs.inbox:sales`" in _release(shop, FIRST)
    assert "Version 1 of sales is not registered" in shop.manage("seapost", "status")
    _sell(shop, 3)
    _run(shop, "cutover")
    assert _column(shop, "select cents from sales_1") == [1, 2, 3]
    assert "version 2 of the projection sales is not registered" in _release(shop, BOTH)
    _run(shop, "cutover")
    assert "not registered" not in _release(shop, FIRST)
    _sell(shop, 4)
    with _working(shop):
        eventually(lambda: _column(shop, "select failure_count > 0 from seapost.projection_backlog") == [True])
    _run(shop, "cutover")
    assert "projection rollback" in shop.manage("seapost", "status")
    _run(shop, "rollback")
    assert _states(shop) == ["acknowledged", "retired"]
    assert _column(shop, "select cents from sales_1") == [1, 2, 3, 4]
    assert "projections:" not in shop.manage("seapost", "status")
    _release(shop, NONE)
    _sell(shop, 5)
    _release(shop, FIRST)
    assert "lacks stored events" in shop.manage("seapost", "status")
    _release(shop, BOTH)
    _run(shop, "cutover")
    assert _column(shop, "select cents from sales_2") == [1, 2, 3, 4, 5]


def test_an_incomplete_version_is_not_reported_as_done(shop):
    """`register`, `status` and `cutover` say so until a rebuild has applied the history."""
    _release(shop, FIRST.replace(WRITE, f"    return seapost.Retry('later')\n{WRITE}"))
    assert "Stored events still need a rebuild" in _run(shop, "register")
    assert "Events that are not applied: 2" in _run(shop, "cutover", 1)
    assert "lacks stored events" in shop.manage("seapost", "status")
    shop.write(inbox=FIRST)
    _run(shop, "rebuild")
    assert "rebuild" not in _run(shop, "register") + shop.manage("seapost", "status")


def test_a_delivery_that_meets_the_setup_is_a_duplicate(site):
    """It has found no receipt, and waits for the aggregate while the command applies its event."""
    _release(site, FIRST.replace(WRITE, UNTIL_A_DELIVERY_WAITS + WRITE))
    _sell(site, 1)
    with ThreadPoolExecutor(1) as thread:
        cutover = thread.submit(_run, site, "cutover")
        eventually(lambda: _column(site, "select pid from pg_locks where locktype = 'advisory' and objid = 77"))
        with _working(site):
            cutover.result()
            eventually(lambda: _states(site) not in (["pending"], ["leased"]))
    assert (_states(site), _column(site, "select cents from sales_1")) == (["acknowledged"], [1])


@pytest.mark.parametrize(
    ("decorator", "statement", "reports"),
    [("on", "delete from sales_1", 1), ("on_many", "delete from sales_1", 1), ("on", "select 1", 0)],
)
def test_a_write_on_djangos_connection_is_reported_once(shop, decorator, statement, reports):
    """The rebuild goes on."""
    handler = f"def add(*_):\n    from django.db import connection\n    connection.cursor().execute({statement!r})\n"
    code = FIRST[: FIRST.index("def add")] + handler + FIRST[FIRST.index("application = ") :]
    _release(shop, code.replace(".on(", f".{decorator}("))
    said = _run(shop, "cutover")
    assert said.count("transaction.execute") == said.count("jobs.inbox.add") == reports


def test_djangos_tests_need_no_setup(site):
    """Also after a flush, and when a kept database has the previous version."""
    for code, option in ((FIRST, "--keepdb"), (BOTH, "--keepdb"), (BOTH, "--noinput")):
        site.write(inbox=code, sell=SELL, tests=TESTS)
        assert "Ran 4 tests" in site.manage("test", "jobs", option)
