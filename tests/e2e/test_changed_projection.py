"""A deployed projection changes, and the change is rolled back: readers see a fold of the stored events, or are told.

Each story runs in one database and in two, and follows the remedy that `migrate` and `status` name.
"""

import json
import re
import signal
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

import seapost
from seapost.database.installer import GuardLevel
from tests.e2e.shop_release import RELEASE
from tests.kit import commands
from tests.kit.database import DatabaseServer, TestDatabase
from tests.kit.eventually import eventually

pytestmark = pytest.mark.req("REF-05", "AMB-39")

NEW_VERSION = "Define a new version"
WITH_REFUNDS = {"order.paid@1": lambda one: one["cents"], "order.refunded@1": lambda one: -one["cents"]}
PAYMENTS = {"order.paid@1": lambda one: one["cents"], "order.paid@2": lambda one: one["euros"] * 100}


class Paid(seapost.Event, type="order.paid@1", producer="shop", aggregate="order"):
    """A payment."""

    cents: int


class PaidEuros(seapost.Event, type="order.paid@2", producer="shop", aggregate="order"):
    """Another version of it."""

    euros: int


class Refunded(seapost.Event, type="order.refunded@1", producer="shop", aggregate="order"):
    """A refund."""

    cents: int


@dataclass
class Shop:
    """A service, and the release that it runs."""

    folder: Path
    outbox: TestDatabase
    views: TestDatabase
    releases: int = 0

    @property
    def env(self) -> dict[str, str]:
        """The settings of its commands."""
        return {"SEAPOST_DATABASE_DSN": self.outbox.dsn, "SEAPOST_CONSUMER_DSN": self.views.dsn}

    def run(self, line: str, *codes: int) -> str:
        """Run a command, check its exit code and return what it said."""
        words = line.replace("APP", f"release{self.releases}:sales").split()
        done = commands.seapost(*words, folder=self.folder, env=self.env)
        assert done.code in (codes or (0,)), done
        return " ".join((done.stdout + done.stderr).split())

    def projection(self, command: str, *codes: int) -> str:
        """Run a command on the version that the release routes to."""
        return self.run(f"projection {command} APP{' --consumer' * (self.views is not self.outbox)}", *codes)

    def deploy(self, *versions: str, declared: str = "") -> str:
        """Migrate to a release that serves these versions and routes to the last. Return what `migrate` said."""
        self.releases += 1
        text = RELEASE.format(versions=", ".join(f"version({one})" for one in versions), declared=declared)
        (self.folder / f"release{self.releases}.py").write_text(text)
        return self.run(f"migrate --app release{self.releases}")

    def notices(self) -> list[str]:
        """What `status` says about projections."""
        done = commands.seapost("status", "--json", folder=self.folder, env=self.env)
        return json.loads(done.stdout)["projectionNotices"]

    def told(self, migrated: str) -> str:
        """The one notice of `status`, which `migrate` has also printed."""
        [notice] = self.notices()
        assert notice in migrated
        return notice

    def follow(self, notice: str) -> None:
        """Run the command that a notice names."""
        [command] = re.findall(r"`seapost (.+?)`", notice)
        self.run(command)

    def append(self, **events: seapost.Event) -> None:
        """Commit one event for each key."""
        with self.outbox.connect() as connection:
            for key, event in events.items():
                seapost.append(connection, event, key=key, revision="next")

    def work(self, until: Callable[[], bool] | None = None) -> None:
        """Run the release's worker, by default until nothing is owed."""
        owed = "select from seapost.outbox_deliveries where status <> 'acknowledged'"
        app = f"release{self.releases}:served"
        with (
            commands.Running("dispatch", "--app", app, folder=self.folder, env=self.env) as worker,
            self.outbox.connect(autocommit=True) as connection,
        ):
            eventually(until or (lambda: not connection.execute(owed).fetchall()))
            worker.signal(signal.SIGTERM)
            worker.finish()

    def sql(self, statements: str) -> None:
        """Change the read model's database."""
        with self.views.connect() as connection:
            connection.execute(statements)

    def is_right(self, amounts: dict[str, Callable[[dict[str, int]], int]]) -> bool:
        """Whether readers see, for each order, the sum of these amounts over the producer's stored events."""
        folded = Counter[str]()
        with self.outbox.connect() as connection:
            for (stored,) in connection.execute("select envelope from seapost.event"):
                event = json.loads(stored)
                if event["eventType"] in amounts:
                    folded[event["aggregate"]["id"]] += amounts[event["eventType"]](event["payload"])
        with self.views.connect() as connection:
            [(number,)] = connection.execute("select seapost.projection_current('sales')")
            rows = connection.execute(f"select id, sum(cents) from public.sales_{number} group by 1")  # noqa: S608
            return dict(rows.fetchall()) == folded

    def goes_on_right(self, amounts: dict[str, Callable[[dict[str, int]], int]]) -> None:
        """It is right and has no notice, also after further events of old and new orders."""
        assert self.is_right(amounts)
        self.append(a=Refunded(cents=1), z=Paid(cents=11))
        self.append(a=Paid(cents=13), b=Paid(cents=17))
        self.work()
        assert (self.is_right(amounts), self.notices()) == (True, [])

    def is_never_called_complete(self, notice: str) -> None:
        """The commands refuse with the notice's own words."""
        for command in ("rebuild", "cutover"):
            assert notice.partition("`")[0] in self.projection(command, 1)
        self.projection("prove", 7)


@pytest.fixture(params=["two databases", "one database"])
def shop(request, database: TestDatabase, database_server: DatabaseServer, tmp_path: Path) -> Iterator[Shop]:
    """A shop without a release."""
    views = database if request.param == "one database" else database_server.create(GuardLevel.LEAN)
    yield Shop(tmp_path, database, views)
    if views is not database:
        database_server.drop(views)


def begin(shop: Shop, version: str, declared: str = "") -> None:
    """The first release has run. The last event of order `a` is a refund."""
    shop.deploy(version, declared=declared)
    shop.append(a=Paid(cents=1000), b=Paid(cents=200))
    shop.append(a=Refunded(cents=300), c=Refunded(cents=40))
    shop.projection("cutover")
    shop.work()


def gained_handler(shop: Shop) -> None:
    """The stored refunds are applied. The rollback loses a type, and needs a new version."""
    begin(shop, "'1', Paid")
    shop.projection("prove")
    notice = shop.told(shop.deploy("'1', Paid, Refunded"))
    shop.append(b=Refunded(cents=50))
    shop.work()
    assert not shop.is_right(WITH_REFUNDS)
    assert "has gained" in shop.projection("prove", 7)
    shop.projection("status", 7)
    shop.follow(notice)
    shop.goes_on_right(WITH_REFUNDS)
    shop.projection("prove")

    notice = shop.told(shop.deploy("'1', Paid"))
    assert NEW_VERSION in notice
    shop.is_never_called_complete(notice)
    shop.deploy("'1', Paid", "'2', Paid")
    shop.projection("cutover")
    shop.goes_on_right(PAYMENTS)


def gained_handler_that_was_passed_over(shop: Shop) -> None:
    """The version does not get the route, so it goes on under either release and as the target of a rollback."""
    begin(shop, "'1', Paid")
    shop.append(a=Paid(cents=5))
    shop.work()
    refusal = "has passed over events of order.refunded@1, and cannot apply them after later revisions. " + NEW_VERSION
    assert refusal in shop.deploy("'1', Paid, Refunded")
    assert refusal in shop.run(f"routes apply release{shop.releases}:application", 1, 2)
    shop.is_never_called_complete(refusal)
    shop.goes_on_right(PAYMENTS)
    shop.deploy("'1', Paid")
    shop.goes_on_right(PAYMENTS)

    shop.deploy("'1', Paid", "'2', Paid, Refunded")
    shop.projection("cutover")
    shop.goes_on_right(WITH_REFUNDS)
    shop.deploy("'2', Paid, Refunded", "'1', Paid")
    shop.projection("rollback")
    shop.goes_on_right(PAYMENTS)


def gained_handler_that_is_passed_over_after_its_route(shop: Shop) -> None:
    """`migrate` cannot know it yet. Only a new version helps, also after a rollback, and the notice says so."""
    begin(shop, "'1', Paid")
    shop.append(a=Paid(cents=5))
    shop.work()
    with shop.views.connect() as connection:  # hide it from `migrate`
        connection.execute("set session_replication_role = replica")
        connection.execute("create table passed as table seapost.projection_aggregate")
        connection.execute("update seapost.projection_aggregate set passed_count = 0")
    shop.deploy("'1', Paid, Refunded")
    shop.sql(
        "set session_replication_role = replica; update seapost.projection_aggregate as a"
        " set passed_count = p.passed_count from passed as p where p.aggregate_id = a.aggregate_id"
    )
    notice = shop.told(shop.deploy("'1', Paid"))
    assert (NEW_VERSION in notice, "revision_gap" in notice, "`" in notice) == (True, True, False)
    shop.deploy("'1', Paid", "'2', Paid")
    shop.projection("cutover")
    shop.goes_on_right(PAYMENTS)


def gained_upcaster(shop: Shop) -> None:
    """`register` alone leaves the notice, and `rebuild` ends it. The former release then runs as it did."""
    begin(shop, "'1', Paid", declared="PaidEuros")
    shop.append(d=PaidEuros(euros=7))
    assert "has gained" in shop.told(shop.deploy("'1', Paid, PaidEuros"))
    assert "still need a rebuild" in shop.projection("register")
    assert "may lack its stored events" in shop.notices()[0]
    shop.projection("rebuild")
    shop.append(b=PaidEuros(euros=2))
    shop.work()
    shop.goes_on_right(PAYMENTS)

    assert "cannot lose the event type order.paid@2" in shop.deploy("'1', Paid")
    shop.goes_on_right(PAYMENTS)


def new_version_without_the_upcaster(shop: Shop) -> None:
    """The refusal names the upcaster, and so does the proof."""
    begin(shop, "'1', Paid, PaidEuros")
    shop.append(b=PaidEuros(euros=2))
    shop.append(b=Paid(cents=3))
    shop.work()
    shop.deploy("'1', Paid", "'2', Paid")
    assert "upcaster for it, which its stored events need" in shop.projection("cutover", 1)
    shop.projection("rebuild", *range(10))
    assert "handler or upcaster" in shop.projection("prove", 7)
    shop.deploy("'1', Paid, PaidEuros", "'2', Paid, PaidEuros")
    shop.projection("cutover")
    shop.goes_on_right(PAYMENTS)


def removed_handler(shop: Shop) -> None:
    """Either remedy works: a rollback, with the refunds in between, or a new version."""
    begin(shop, "'1', Paid, Refunded")
    notice = shop.told(shop.deploy("'1', Paid"))
    assert "cannot lose the event type order.refunded@1" in notice
    shop.is_never_called_complete(notice)
    shop.append(b=Refunded(cents=9), d=Refunded(cents=4))
    shop.append(b=Paid(cents=6))
    assert "has missed 2" in shop.deploy("'1', Paid, Refunded")
    shop.follow(notice)
    assert "missed" not in shop.run("status")
    shop.goes_on_right(WITH_REFUNDS)

    assert NEW_VERSION in shop.told(shop.deploy("'1', Paid"))
    shop.deploy("'1', Paid", "'2', Paid")
    shop.projection("cutover")
    shop.goes_on_right(PAYMENTS)


def removed_handler_with_a_waiting_delivery(shop: Shop) -> None:
    """A payment waits for an unrouted refund. In two databases only its delivery applies it, as the refusal says."""
    begin(shop, "'1', Paid, Refunded")
    shop.deploy("'1', Paid")
    shop.append(b=Refunded(cents=9))
    shop.append(b=Paid(cents=6))
    with shop.views.connect(autocommit=True) as connection:
        shop.work(until=lambda: bool(connection.execute("select from seapost.projection_gaps").fetchall()))
    shop.deploy("'1', Paid, Refunded")
    if shop.views is not shop.outbox:
        refusal = shop.projection("cutover", 1)
        remedy = re.search(r"before any remedy below, (run `.+?`), let a worker finish them, and run this", refusal)
        assert remedy is not None, refusal
        shop.follow(remedy[1])
        shop.work()
    shop.projection("cutover")
    assert "missed" not in shop.run("status")
    shop.goes_on_right(WITH_REFUNDS)


def gained_handler_that_is_rolled_back_before_its_cutover(shop: Shop) -> None:
    """The version has applied a delivered refund, which the former release cannot account for."""
    begin(shop, "'1', Paid")
    shop.deploy("'1', Paid, Refunded")
    shop.append(b=Refunded(cents=50))
    shop.work()
    shop.deploy("'1', Paid")
    assert "restore that handler and its route" in shop.projection("cutover", 1)
    shop.deploy("'1', Paid, Refunded")
    shop.projection("cutover")
    shop.goes_on_right(WITH_REFUNDS)


def new_version(shop: Shop) -> None:
    """Both directions are right, although the former version gains an upcaster meanwhile."""
    begin(shop, "'1', Paid")
    first, second = "'1', Paid, PaidEuros", "'2', Paid, PaidEuros, Refunded"
    shop.deploy(first, second)
    assert (shop.is_right(PAYMENTS), shop.notices()) == (True, [])
    shop.projection("cutover")
    shop.append(b=PaidEuros(euros=2))
    shop.work()
    shop.goes_on_right(PAYMENTS | WITH_REFUNDS)

    shop.deploy(second, first)
    shop.projection("rollback")
    shop.goes_on_right(PAYMENTS)
    with shop.outbox.connect() as connection:  # as a process of the release that was rolled back reports
        report = "select seapost.delivery_set_report_v1(%s, %s, %s, %s)"
        [(destination,)] = connection.execute("select distinct destination from seapost.delivery_set_members")
        connection.execute(report, (["unapplied"], [destination], ["order.refunded@1"], ["1"]))
    said = shop.run("status", *range(10))
    assert "roll back the code too" in said
    assert not any(words in said for words in ("replay", "misse", "latest code")), said


def table_dropped_and_created_again(shop: Shop) -> None:
    """A new version is right. The rollback is refused until the former table has its rows again."""
    begin(shop, "'1', Paid")
    shop.sql("create table backup as table sales_1; drop table sales_1")
    assert "has lost its table public.sales_1" in shop.projection("cutover", 1)
    shop.sql("create table sales_1 (id text, cents int)")
    notice = shop.told(shop.deploy("'1', Paid"))
    assert NEW_VERSION in notice
    for command in ("rebuild", "cutover"):
        assert notice.partition("`")[0] in shop.projection(command, 1)
    assert shop.notices() == [notice]
    shop.deploy("'2', Paid")
    shop.projection("cutover")
    shop.goes_on_right(PAYMENTS)

    shop.deploy("'1', Paid")
    assert "restore the rows" in shop.projection("rollback", 1)
    shop.sql("insert into sales_1 table backup")
    shop.follow(notice)
    shop.goes_on_right(PAYMENTS)
    shop.sql("truncate sales_1")
    assert "A rebuild does not refill a table" in shop.projection("rebuild", 8)


@pytest.mark.scenario(cases=1)
@pytest.mark.slow
@pytest.mark.parametrize(
    "story",
    [
        gained_handler,
        gained_handler_that_was_passed_over,
        gained_upcaster,
        gained_handler_that_is_passed_over_after_its_route,
        new_version_without_the_upcaster,
        removed_handler,
        removed_handler_with_a_waiting_delivery,
        gained_handler_that_is_rolled_back_before_its_cutover,
        new_version,
        table_dropped_and_created_again,
    ],
)
def test_a_deployment_and_its_rollback_are_right_or_name_their_remedy(
    shop: Shop, story: Callable[[Shop], None]
) -> None:
    """The oracle is a sum over the envelopes that the producer has stored."""
    story(shop)
