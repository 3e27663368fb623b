"""A site with history and a single login adds the guide's projection, changes it, and rolls both back."""

import signal
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest

from tests.kit.documents import ROOT, blocks_of
from tests.kit.eventually import eventually

pytestmark = pytest.mark.req("REF-05", "AMB-39")

[FIRST] = [one.text for one in blocks_of(ROOT / "docs/advanced/projections.md") if one.section == "In Django"]
EVENT = FIRST[: FIRST.index("sales = ")]
NONE = EVENT + "application = seapost.Application('store')\napplication.event(Sold)"
BOTH = FIRST + FIRST.removeprefix(EVENT).replace("sales = ", "first = sales\nsales = ").replace("1", "2")
WRITE = "    transaction.execute("
STALLED = "projections: The following version 2 of sales could not apply"
FAILING = "select failure_count > 0 from seapost.projection_backlog"
REFUNDED = "\nclass Refunded(seapost.Event, type='item.refunded@1'):\n    cents: int\n"
ROUTE_REFUNDED = """
sales.on(Refunded)(add)
application.route(Refunded, sales)
"""
REFUND = "from jobs import inbox, sell; sell.transaction.atomic(sell.append)(inbox.Refunded(cents=1))"
SELL = """
from django.db import connection, transaction
from jobs.inbox import Sold
from seapost.adapters.django import append

@transaction.atomic
def sell(*amounts, key="a"):
    for cents in amounts:
        append(Sold(cents=cents), key=key, revision="next")
"""
TESTS = """
from django.test import TestCase, TransactionTestCase
from jobs.inbox import sales
from jobs.sell import connection, sell
from seapost.django.testing import run_until_idle

def column(query):
    return [one for (one,) in connection.cursor().execute(query)]

class Committing(TransactionTestCase):
    def test_one(self):
        sell(5)
        drained = run_until_idle()
        assert (drained.acknowledged, drained.retried) == (1, 0), drained
        for version in ("1", sales.target.version):
            assert column(f"select cents from sales_{version}") == [5]
        assert column("select seapost.projection_current('sales')") == [sales.target.version]
        sell(6, 7)
        run_until_idle()
        assert column("select cents from sales_1 order by id") == [5, 6, 7]

    test_two = test_one

class RolledBack(TestCase):
    test_one = test_two = Committing.test_one
"""
TEST_OF_A_FAILURE = """
class Failing(TestCase):
    def test_it(self):
        sell(0, key="b")
        sell(1)
        assert run_until_idle().acknowledged == 2
        assert column("select cents from sales_1") == [1]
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


@pytest.mark.scenario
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
        eventually(lambda: _column(shop, FAILING) == [True])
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


@pytest.mark.scenario
def test_one_refusal_names_every_class_whose_producer_would_change(site):
    """Also one that the projection does not handle. Naming the producer ends it, as does the guide's route."""
    other = REFUNDED + "application.event(Refunded)"
    _release(site, NONE + other)
    by_target = FIRST.replace("(Sold, sales)", "(Sold, seapost.Destination('sales', projection=sales.target))") + other
    site.write(inbox=by_target)
    said = site.manage("migrate", code=1)
    assert all(part in said for part in ("aggregate kind", '"store" on Sold', '"store" on Refunded')), said
    _release(site, by_target.replace('"store"', '"store", producer="store"'))
    _release(site, FIRST + other)


def test_a_route_to_the_inbox_keeps_the_producer_app(site):
    """A change to the guide's route would restart its revisions."""
    _release(site, FIRST.replace("(Sold, sales)", "(Sold, sales.inbox)"))
    site.write(inbox=FIRST)
    assert 'set producer="app" on Sold' in site.manage("migrate", code=1)


@pytest.mark.scenario
@pytest.mark.timeout(180)
def test_status_advises_what_helps_while_workers_run(site):
    """Version 2 handles another type, and fails on one event."""
    _release(site, FIRST + REFUNDED + "application.event(Refunded)")
    _sell(site, 1)
    with _working(site):
        eventually(lambda: _column(site, FAILING) == [True])
        said = site.manage("seapost", "status")
    assert "sales: Deliveries wait until version 1" in said
    assert "retry-now" not in said
    _run(site, "cutover")
    faulty = "[1 // event.cents]".join(BOTH.rsplit("[event.cents]", 1))
    _release(site, faulty + REFUNDED + ROUTE_REFUNDED)
    with _working(site):
        eventually(lambda: _column(site, "select kind from seapost.route_difference where kind = 'unapplied'"))
        before = site.manage("seapost", "status")
        _run(site, "cutover")
        _sell(site, 0)
        eventually(lambda: _column(site, FAILING) == [True])
        rollback = ("seapost", "projection", "rollback", "jobs.inbox:first")
        eventually(lambda: site.manage(*rollback) and "retired" in _states(site))  # a running attempt is left
        site.manage("shell", "-c", REFUND)
        eventually(lambda: STALLED in site.manage("seapost", "status"))
        after = site.manage("seapost", "status").replace(STALLED, "")
    assert _column(site, "select cents from sales_1") == [0, 1]
    assert "projection cutover APP" in before
    assert not any(part in before + after for part in ("misse", "replay", "migrate --app", "projections:")), after


@pytest.mark.scenario
def test_a_returned_dashboard_has_missed_nothing_after_its_cutover(site):
    """The events in between have receipts, but no deliveries."""
    _release(site, FIRST)
    _release(site, NONE)
    _sell(site, 1)
    assert "has missed 1" in _release(site, FIRST)
    _run(site, "cutover")
    assert "missed" not in site.manage("seapost", "status")


@pytest.mark.scenario
def test_an_incomplete_version_is_not_reported_as_done(shop):
    """`register`, `status` and `cutover` say so until a rebuild has applied the history."""
    _release(shop, FIRST.replace(WRITE, f"    return seapost.Retry('later')\n{WRITE}"))
    assert "Stored events still need a rebuild" in _run(shop, "register")
    said = " ".join(_run(shop, "cutover", 1).split())
    assert said.index("retry-now") < said.index("Events that are not applied: 2")
    assert "lacks stored events" in shop.manage("seapost", "status")
    shop.write(inbox=FIRST)
    _run(shop, "rebuild")
    assert "rebuild" not in _run(shop, "register") + shop.manage("seapost", "status")


@pytest.mark.scenario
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


@pytest.mark.scenario
@pytest.mark.parametrize(
    ("decorator", "statement", "code"),
    [("on", "delete from sales_1", 1), ("on_many", "delete from sales_1", 1), ("on", "select 1", 0)],
)
def test_a_write_on_djangos_connection_stops_the_rebuild(shop, decorator, statement, code):
    """A read does not."""
    handler = f"def add(*_):\n    from django.db import connection\n    connection.cursor().execute({statement!r})\n"
    source = FIRST[: FIRST.index("def add")] + handler + FIRST[FIRST.index("application = ") :]
    _release(shop, source.replace(".on(", f".{decorator}("))
    assert ("transaction.execute" in _run(shop, "cutover", code=code)) == bool(code)


@pytest.mark.scenario
def test_djangos_tests_need_no_setup(site):
    """Also after a flush, and when a kept database has the previous version."""
    for code, option in ((FIRST, "--keepdb"), (BOTH, "--keepdb"), (BOTH, "--noinput")):
        site.write(inbox=code, sell=SELL, tests=TESTS)
        assert "Ran 4 tests" in site.manage("test", "jobs", option)


@pytest.mark.scenario
def test_in_tests_a_failure_of_a_followed_version_holds_only_its_aggregate(site):
    """Its traceback is printed."""
    site.write(inbox=BOTH.replace("[event.cents]", "[1 // event.cents]", 1), sell=SELL, tests=TESTS + TEST_OF_A_FAILURE)
    assert "ZeroDivisionError" in site.manage("test", "jobs.tests.Failing")
