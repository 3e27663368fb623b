"""`seapost projection cutover` takes a new version to its readers, and deployments cannot get in its way."""

import signal
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import timedelta
from pathlib import Path
from uuid import uuid4

import pytest

import seapost
from seapost.database.installer import GuardLevel
from seapost.model.errors import ClaimFenced, ProjectionChanged
from seapost.store import projection_cutover, projection_feed
from tests.kit import commands
from tests.kit.database import DatabaseServer, TestDatabase
from tests.kit.eventually import eventually

pytestmark = pytest.mark.req("SET-30", "AMB-03", "AMB-39")

ACTIVATE = """
select seapost.delivery_set_activate_v1(delivery_set_version, definition_digest, 'restore')
from seapost.delivery_set_version where status = 'registered'"""
VIEWS = """
import os
import seapost
from seapost.projections import CheckResult

class Placed(seapost.Event, type="order.placed@1", producer="shop", aggregate="order"):
    cents: int

class Refunded(seapost.Event, type="order.refunded@1", producer="shop", aggregate="order"):
    cents: int

def agrees(connection):
    stopped = connection.execute("select from seapost.projection_switches where phase = 'draining_active'").fetchall()
    if stopped and os.environ.get("FAULT") == "killed":
        os._exit(99)
    return CheckResult(passed=os.environ.get("FAULT") != ("late" if stopped else "early"), digest="0" * 64)

def version(number, signs, check=None):
    table = f"public.lines_{number}"
    projection = seapost.Projection(
        "totals", number, consumer="views", tables=(table,), semantic_check=check,
        migration=f"create table {table} (cents int); grant select, insert on {table} to seapost_consumer",
    )
    def handle(transaction, event, context):
        if os.environ.get("FAULT") == {"1": "old poison", "2": "poison"}[number]:
            raise seapost.Reject("a bug")
        transaction.execute(f"insert into {table} values (%s)", (signs[type(event)] * event.cents,))
    application = seapost.Application("shop")
    for event in signs:
        projection.on(event)(handle)
        application.route(event, seapost.Destination("views", projection=seapost.ProjectionTarget("totals", number)))
    application.route(Refunded, seapost.Destination("books", mandatory=False))
    return projection, application

first, to_first = version("1", {Placed: 1})
second, to_second = version("2", {Placed: 1, Refunded: -1}, agrees)
third = seapost.Projection("totals", "3", consumer="views")

@third.on(type("Newer", (seapost.Event,), {}, type="order.placed@2", producer="shop", aggregate="order"))
def newer(transaction, event, context):
    pass

both = [first.inbox, second.inbox]
"""


class Placed(seapost.Event, type="order.placed@1", producer="shop", aggregate="order"):
    """Both versions add it."""

    cents: int


class Refunded(seapost.Event, type="order.refunded@1", producer="shop", aggregate="order"):
    """Only version 2 subtracts it."""

    cents: int


@dataclass
class Site:
    """A shop whose read model is at version 1."""

    folder: Path
    shop: TestDatabase
    views: TestDatabase

    @property
    def env(self) -> dict[str, str]:
        """The settings of its commands."""
        return {"SEAPOST_DATABASE_DSN": self.shop.dsn, "SEAPOST_CONSUMER_DSN": self.views.dsn}

    def run(self, line: str, code: int = 0, **env: str) -> str:
        """Run a command, check its exit code and return what it said."""
        done = commands.seapost(*line.split(), folder=self.folder, env=self.env | env)
        assert done.code == code, done
        return done.stdout + done.stderr

    def cut_over(self, code: int = 0, **env: str) -> str:
        """The one command."""
        return self.run("projection cutover views:second --consumer", code, **env)

    @contextmanager
    def serving(self, app: str, **env: str) -> Iterator[None]:
        """A worker. It stops gracefully: a killed one would keep its leases from the next for a minute."""
        with commands.Running("dispatch", "--app", f"views:{app}", folder=self.folder, env=self.env | env) as worker:
            yield
            worker.signal(signal.SIGTERM)
            worker.finish()

    def append(self, event: seapost.Event, key: str) -> None:
        """Commit an event."""
        with self.shop.connect() as connection:
            seapost.append(connection, event, key=key, revision="next")

    def value(self, query: str, database: TestDatabase | None = None) -> object:
        """One value, by default from the read model's database."""
        with (database or self.views).connect() as connection:
            return connection.execute(query).fetchone()[0]

    def total(self, version: str) -> object:
        """The sum in a version's table."""
        return self.value(f"select sum(cents) from public.lines_{version}")  # noqa: S608

    def versions(self) -> tuple[object, object]:
        """The version that readers see, and those that the producer routes to."""
        routed = "select string_agg(distinct projection_version, ',') from seapost.delivery_set_members"
        return (
            self.value("select seapost.projection_current('totals')"),
            self.value(f"{routed} where status = 'active'", self.shop),
        )


@pytest.fixture(params=["two databases", "one database"])
def site(request, database: TestDatabase, database_server: DatabaseServer, tmp_path: Path) -> Iterator[Site]:
    """One order of 500 cents is placed, and not delivered yet."""
    views = database if request.param == "one database" else database_server.create(GuardLevel.LEAN)
    (tmp_path / "views.py").write_text(VIEWS)
    site = Site(tmp_path, database, views)
    site.run("migrate --app views:to_first")
    site.run("projection register views:first --consumer")
    site.append(Placed(cents=500), "a")
    yield site
    if views is not database:
        database_server.drop(views)


@pytest.mark.scenario
def test_one_command_switches_readers_and_routes_and_a_rollback_returns(site: Site) -> None:
    """The new version gets a type that was never routed, and the worker keeps the other version current."""
    site.append(Refunded(cents=20), "a")
    with site.serving("both"):
        eventually(lambda: site.total("1") == 500)
        assert "now also routes order.refunded@1\n" in site.cut_over()
        assert (site.versions(), site.total("2")) == (("2", "2"), 480)
        site.append(Placed(cents=7), "a")
        site.append(Refunded(cents=3), "a")
        eventually(lambda: (site.total("1"), site.total("2")) == (507, 484))
        assert "activated" not in site.cut_over()
        assert "already active" in site.run("migrate --app views:to_second")
        assert "no longer routes order.refunded@1" in site.run("projection rollback views:first --consumer")
        site.append(Placed(cents=1000), "b")
        followed = 1484 if site.views is site.shop else 484  # it waits for the refunds that are no longer delivered
        eventually(lambda: (site.total("1"), site.total("2")) == (1507, followed))
        assert site.versions() == ("1", "1")
        site.cut_over()
    assert site.total("2") == 1484


@pytest.mark.scenario(cases=1)
def test_a_first_version_is_named_by_migrate_and_set_up_by_the_command(site: Site) -> None:
    """It gets the events from before its route, and those that wait for a worker."""
    (site.folder / "sums.py").write_text(VIEWS.replace('"totals"', '"sums"').replace("lines_", "lines_s"))
    assert "version 1 of the projection sums is not registered" in site.run("migrate --app sums:to_first")
    assert "Version 1 of sums is not registered" in site.run("status")
    site.append(Placed(cents=7), "a")
    site.run("projection cutover sums:first --consumer")
    assert site.total("s1") == 507
    assert "not registered" not in site.run("migrate --app sums:to_first") + site.run("status")


@pytest.mark.scenario
def test_a_deployment_keeps_the_routes_with_the_readers(site: Site) -> None:
    """New code before the cutover and old code after it both deploy. Asking for such routes outright is refused."""
    assert "They stay with version 1" in site.run("migrate --app views:to_second")
    assert "projection cutover" in site.run("routes apply views:to_second", 1)
    assert site.versions() == ("1", "1")
    site.cut_over()
    assert "They stay with version 2" in site.run("migrate --app views:to_first")
    site.run("routes apply views:to_first", 1)
    assert site.versions() == ("2", "2")


@pytest.mark.scenario(cases=1)
@pytest.mark.parametrize(
    ("fault", "words", "begun"),
    [("late", "semantic check failed", 1), ("early", "semantic check failed", 0), ("poison", "a bug", 0)],
)
def test_a_refused_cutover_leaves_the_active_version_running(site: Site, fault: str, words: str, begun: int) -> None:
    """What can be known beforehand does not even begin one. Once the cause is gone, the same command succeeds."""
    assert words in site.cut_over(1, FAULT=fault)
    assert site.value("select count(*) from seapost.projection_switches") == begun
    with site.serving("first.inbox"):
        eventually(lambda: site.total("1") == 500)
    site.cut_over()
    assert (site.versions(), site.total("2")) == (("2", "2"), 500)


@pytest.mark.scenario(cases=1)
def test_a_killed_cutover_is_named_and_resumes(site: Site) -> None:
    """An event that is routed to the old version meanwhile is applied before the command ends."""
    site.cut_over(99, FAULT="killed")
    assert "projection abandon" in site.run("status")
    site.append(Placed(cents=7), "a")
    site.cut_over()
    assert (site.versions(), site.total("2")) == (("2", "2"), 507)
    assert "projections:" not in site.run("status")


@pytest.mark.scenario(cases=1)
def test_status_names_routes_that_readers_do_not_see_and_the_command_repairs_them(site: Site) -> None:
    """As when only the producer is restored to before the cutover."""
    site.cut_over()
    site.run("routes apply views:to_first --register-only")
    with site.shop.connect() as connection:
        connection.execute(ACTIVATE)
    site.append(Placed(cents=7), "b")
    assert "routed to version 1 of totals, but its readers see version 2" in site.run("status")
    site.cut_over()
    assert (site.versions(), site.total("2")) == (("2", "2"), 507)


@pytest.mark.scenario
@pytest.mark.parametrize("site", ["two databases"], indirect=True)
def test_a_producer_out_of_reach_is_refused_or_left_to_its_operator(site: Site) -> None:
    """Neither a forgotten `--consumer`, nor a login that cannot change routes, nor `--local` alone switches."""
    assert "--consumer" in site.run("projection cutover views:second", 1)
    assert "cannot be changed" in site.cut_over(1, SEAPOST_DATABASE_ROLE="seapost_auditor")
    assert "--producer NAME" in site.run("projection cutover views:second --consumer --local", 1)
    assert site.versions() == ("1", "1")
    with site.serving("both"):
        eventually(lambda: site.total("1") == 500)
        for command, name, version in (("cutover", "second", "2"), ("rollback", "first", "1")):
            site.run(f"projection {command} views:{name} --consumer --local --producer shop")
            site.append(Placed(cents=7), "a")  # still routed to the other version
            site.run(f"routes apply views:to_{name}")
            site.run(f"projection activated views:{name} --consumer --producer shop")
            assert site.versions() == (version, version)
        eventually(lambda: (site.total("1"), site.total("2")) == (514, 514))


@pytest.mark.scenario
@pytest.mark.parametrize("site", ["one database"], indirect=True)
def test_a_cutover_is_refused_while_workers_serve_only_the_active_version(site: Site) -> None:
    """Readers would otherwise move to a version that gets no deliveries."""
    for number in range(30):
        site.append(Placed(cents=1), str(number))
    with (
        commands.Running(
            *["projection", "cutover", "views:second", "--rate", "5"], folder=site.folder, env=site.env
        ) as run,
        site.views.connect(autocommit=True) as connection,
    ):
        eventually(lambda: connection.execute("select from seapost.projection_rebuilds").fetchall())
        with site.serving("first.inbox"):
            eventually(lambda: any("none also serves version 2" in line for line in run.stderr))
    assert site.versions() == ("1", "1")


@pytest.mark.parametrize("site", ["one database"], indirect=True)
def test_a_route_is_not_dropped_for_a_version_that_handles_only_a_newer_event(site: Site) -> None:
    """Producers may still append the older one."""
    assert "order.placed@1 is routed to totals" in site.run("projection cutover views:third", 1)


@pytest.mark.scenario
@pytest.mark.parametrize("site", ["one database"], indirect=True)
def test_status_names_an_event_that_the_follower_cannot_apply(site: Site) -> None:
    """No delivery fails, so nothing else would. A worker with a corrected handler applies it."""
    site.cut_over()
    site.run("routes apply views:to_first --register-only")
    with site.shop.connect() as connection:
        connection.execute(ACTIVATE)
    site.append(Placed(cents=7), "b")
    with commands.Running(
        "dispatch", "--app", "views:both", folder=site.folder, env=site.env | {"FAULT": "poison"}
    ) as worker:
        eventually(lambda: "could not apply the event" in site.run("status"))
        worker.signal(signal.SIGTERM)
        assert worker.finish().code == 0
    with site.serving("both"):
        eventually(lambda: "could not apply the event" not in site.run("status"))
    assert site.total("2") == 507


def test_a_version_cannot_register_the_table_of_another(database: TestDatabase) -> None:
    """Its rebuild would apply every event to the live table again."""
    with database.connect(autocommit=True) as connection:
        connection.execute("create table public.lines (cents int)")
        seapost.Projection("totals", "1", tables=("public.lines",)).register(connection, actor="ann")
        with pytest.raises(ProjectionChanged, match=r"public\.lines belongs to totals version 1"):
            seapost.Projection("totals", "2", tables=("public.lines",)).register(connection, actor="ann")
        assert connection.execute("select count(*) from seapost.projection_versions").fetchone() == (1,)


def test_one_process_follows_and_never_interrupts_a_rebuild_or_cutover(database: TestDatabase) -> None:
    """It shares the rebuild's claim, and the next process takes over when the lease ends."""
    first, second, ann, bob = seapost.Projection("totals", "1"), seapost.Projection("totals", "2"), uuid4(), uuid4()
    with database.connect(autocommit=True) as connection:

        def follow(follower, seconds=60):
            lease = timedelta(seconds=seconds)
            return projection_feed.follow(connection, target=second.target, follower=follower, lease=lease)

        def caught_up(token):
            projection_feed.progress(
                connection, target=second.target, token=token, cursor=None, applied=0, is_caught_up=True
            )

        assert follow(ann) is None
        assert [one.register(connection, actor="ann") for one in (first, second)] == ["active", "building"]
        token = projection_feed.claim(connection, target=second.target, actor="ann")
        assert follow(ann) is None
        caught_up(token)
        assert (follow(ann), follow(bob), follow(ann, 0), follow(bob)) == (token, None, None, token)
        cutover = projection_cutover.begin(
            connection, target=second.target, delivery_set_version=None, definition_digest=None, producers=[], actor="a"
        )
        assert follow(bob) is None
        projection_cutover.abandon(connection, name="totals", token=cutover, actor="ann")
        caught_up(follow(bob))
        with pytest.raises(ClaimFenced):
            caught_up(token)
