"""A version waits at an event that it cannot apply, says so, and goes on by the commands that `status` prints."""

import re
import shlex
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from types import SimpleNamespace

import pytest

import seapost
from seapost.database.installer import GuardLevel
from seapost.projections.batch_reader import Poisoned
from seapost.projections.rebuild import Rebuild
from seapost.runtime.operator.diagnosis import Evidence, diagnose
from seapost.store import projection_routes, projections
from seapost.testing import run_until_idle
from tests.db.test_projection_lines import FAILED, OUTAGE, WAITING, Line
from tests.db.test_projection_rollback import errors, follow, status
from tests.kit import commands
from tests.kit import dashboard as kit
from tests.kit.clock import Clock
from tests.kit.eventually import eventually_row
from tests.kit.kernel import Kernel
from tests.kit.tree import ROOT

pytestmark = pytest.mark.req("ORD-02")

APP = "tests.kit.dashboard:first"


class Site:
    """An outbox, the first version in its database or in another, and an operator's shell."""

    def __init__(self, database, views, folder):
        self.database, self.views, self.folder = database, views, folder
        self.shop, self.reader = database.connect(autocommit=True), (views or database).connect(autocommit=True)
        self.env = {"SEAPOST_DATABASE_DSN": database.dsn, "PYTHONPATH": str(ROOT)}
        self.env |= {"SEAPOST_CONSUMER_DSN": views.dsn} if views else {}
        database.route(kit.routes(kit.first))
        kit.first.register(self.reader, actor="tester")

    def deliver(self, version="1", *, advance=None, attempts_max=3, **options):
        """Run a worker until nothing is due, and return the journal."""
        projection = kit.dashboard(version, **options)
        run_until_idle(
            self.database, projection, consumer_database=self.views, advance=advance, attempts_max=attempts_max
        )
        return kit.journal(self.reader, version)

    def run(self, *arguments, code=0):
        """What a command prints."""
        done = commands.seapost(*arguments, folder=self.folder, env=self.env)
        assert done.code == code, done.stdout + done.stderr
        return " ".join((done.stdout + done.stderr).split())

    def follow_advice(self, word, app=APP):
        """Run the command of `status` that has this word."""
        [line] = [one for one in re.findall(r"`seapost ([^`]+ --event [^`]+)`", self.run("status")) if word in one]
        self.run(*shlex.split(line.replace("APP", app)), *["--yes"] * (word == "redeliver"))

    def rebuilt(self, *waived):
        """The tables of a new version that goes without these events."""
        kit.second.register(self.reader, actor="tester")
        flags = ["tests.kit.dashboard:second", *["--consumer"] * bool(self.views)]
        for event_id in waived:
            self.run("projection", "waive", *flags, "--event", str(event_id), "--case", "INC-1")
        self.run("projection", "rebuild", *flags)
        return kit.rows(self.reader, "2")


@pytest.fixture
def site(request, database, database_server, tmp_path):
    """With the parameter `remote`, the projection has its own database."""
    views = database_server.create(GuardLevel.LEAN) if getattr(request, "param", "") == "remote" else None
    made = Site(database, views, tmp_path)
    yield made
    made.reader.close()
    if views:
        database_server.drop(views)


def diagnosis(database):
    """The destination's diagnosis while a worker runs."""
    [queue] = status(database).destinations
    with database.connect() as connection:
        pauses = [projection_routes.Pause(*row) for row in connection.execute("select * from seapost.line_paused_v2()")]
    workers = [SimpleNamespace(state="running")]
    seen = Evidence(queue, workers, (), None, None, None, ["user.named@1"], is_moving=False, pauses=pauses)
    return diagnose(seen)


@pytest.mark.scenario
@pytest.mark.parametrize("site", ["local", "remote"], indirect=True)
@pytest.mark.parametrize(
    ("act", "way"), [("fail 99", "retry-now"), ("fail 99", "waive"), ("reject", "redeliver"), ("reject", "waive")]
)
def test_the_commands_of_status_end_the_wait(site, act, way):
    """Events 1 and 3 share a key. Afterwards the tables equal a rebuild, and the version is complete."""
    ids = [
        kit.append(site.shop, [n], {1: act}, **({"key": "a", "revision": "next"} if n % 2 else {}))[0] for n in range(5)
    ]
    assert site.deliver(attempts_max=7) == [0]
    shown = site.run("status")
    assert shown.startswith("Needs attention")
    assert f"Version 1 of dashboard waits at the event {ids[1]}" in shown
    assert "Nothing is pending" not in shown
    assert "new version" not in shown
    site.follow_advice(way)
    is_waived = way == "waive"
    assert site.deliver(obeys=is_waived) == ([0, 2, 3, 4] if is_waived else [0, 1, 2, 3, 4])
    assert "waits at" not in site.run("status")
    site.run("projection", "prove", APP, *["--consumer"] * bool(site.views))
    assert kit.rows(site.reader, "1") == site.rebuilt(*ids[1:2] * is_waived)


@pytest.mark.parametrize("site", ["local", pytest.param("remote", marks=pytest.mark.scenario)], indirect=True)
def test_an_event_that_kills_its_worker_is_waived_while_it_is_leased(site):
    """The version has never stored it, and the next revision of its key follows all the same."""
    kernel = Kernel(site.shop)
    clock, ids = Clock(site.shop), kit.append(site.shop, range(3), {0: "kill 99"}, key="a", revision="next")
    for _ in range(3):
        clock.advance(60)
        kernel.recover(delay=timedelta())
        assert kernel.claim("dashboard")[0].fence.event_id == ids[0]
    site.follow_advice("waive")
    clock.advance(60)
    kernel.recover(delay=timedelta())
    assert site.deliver() == [1, 2]


def test_a_waiver_of_another_version_leaves_the_delivery(site):
    """The active version still needs the event."""
    ids = kit.append(site.shop, range(3), {1: "reject"})
    assert site.deliver() == [0]
    site.rebuilt(ids[1])
    assert site.deliver() == [0]


def test_a_waiver_says_so_if_it_may_not_retire_the_delivery(site):
    """The database requires a second operator's approval."""
    ids = kit.append(site.shop, range(2), {0: "reject"})
    assert site.deliver() == []
    site.shop.execute("select seapost.redelivery_require_approval_v1(true, 'tester')")
    said = site.run("projection", "waive", APP, "--event", str(ids[0]), "--case", "INC-1", code=8)
    assert "seapost destination retire" in said
    assert site.deliver() == []


@pytest.mark.scenario
@pytest.mark.parametrize("act", ["fail 99", "reject"])
def test_a_cutover_leaves_a_waiting_version_behind(site, act):
    """The command of `status` then retires what the former version will never take."""
    kit.append(site.shop, range(3), {1: act})
    assert site.deliver() == [0]
    site.run("projection", "cutover", "tests.kit.dashboard:second")
    kit.append(site.shop, [3])
    run_until_idle(site.database, kit.second, attempts_max=1)
    assert kit.journal(site.reader, "2") == [0, 1, 2, 3]
    assert follow(site.reader, kit.first) == 0
    assert "run `seapost projection rollback APP` with version 2" in site.run("status")
    site.run("projection", "rollback", "tests.kit.dashboard:second")
    assert not status(site.database).projection_notices


def test_a_redelivered_event_that_fails_again_still_holds_the_line(site):
    """It is no first attempt, and shares its batch with the later events."""
    kit.append(site.shop, range(4), {1: "reject"})
    assert site.deliver() == [0]
    site.follow_advice("redeliver")
    assert site.deliver() == [0]


def test_the_last_attempt_holds_the_line(site):
    """With `max_attempts`, the event is quarantined."""
    (config := site.folder / "seapost.toml").write_text("[destinations.dashboard]\nmax_attempts = 2\n")
    kit.append(site.shop, range(3), {1: "fail 99"})
    assert run_until_idle(site.database, kit.first, config=config).quarantined == 1
    assert site.deliver(obeys=False) == [0]


@pytest.mark.scenario
def test_a_timeout_holds_the_line(site):
    """Also at its second attempt."""
    kit.append(site.shop, range(3), {1: "hang 1"})
    assert site.deliver(handler_timeout_seconds=0.3, attempts_max=2) == [0]
    assert diagnosis(site.database).code == "projection_waiting"
    assert site.deliver(obeys=False, advance=timedelta(minutes=1)) == [0, 1, 2]


@pytest.mark.parametrize("fault", ["prepare rejects it", "no handler", "damaged"])
def test_an_event_that_reaches_no_handler_holds_the_line(database, fault):
    """The rest of its batch could be applied."""

    def prepare(items):
        return [seapost.Reject("no") if one.event.n == 1 and fault == "prepare rejects it" else None for one in items]

    projection = kit.dashboard(prepare=prepare)
    application = kit.routes(projection)
    application.route(kit.Noted, seapost.Destination("dashboard", projection=projection.target))
    database.route(application)
    with database.connect(autocommit=True) as connection:
        projection.register(connection, actor="tester")
        kit.append(connection, [0])
        with connection.transaction():
            event_id = seapost.append(connection, (kit.Noted if fault == "no handler" else kit.Billed)(n=1))
        kit.append(connection, [2])
        if fault == "damaged":
            connection.execute(
                "update seapost.delivery_ready set event_digest = sha256('') where event_id = %s", [event_id]
            )
        assert run_until_idle(database, projection).quarantined == 1
        assert kit.journal(connection) == [0]


@pytest.mark.scenario
def test_several_quarantined_events_are_applied_in_order_however_they_are_redelivered(site):
    """A review ends no wait, and an earlier event that commits late needs none."""
    line = Line(site.database, 5)
    assert line.claim() == [0, 1, 2, 3, 4]
    line.reject(1, 2, 3)
    assert site.deliver() == [0]
    site.shop.execute("select seapost.quarantine_acknowledge_v1(%s, 'dashboard', 'INC-1', 'tester')", [line.ids[1]])
    for number, journal in (2, [0]), (1, [0, 1, 2]), (3, [0, 1, 2, 3, 4]):
        site.run("quarantine", "redeliver", "--event", str(line.ids[number]), "--case", "INC-1", "--yes")
        assert site.deliver() == journal


def test_a_delivery_that_races_the_follower_of_a_former_version_is_no_conflict(database, database_server):
    """The follower commits the event after the delivery has looked for its receipt. A quarantine would be a stop."""
    views = database_server.create(GuardLevel.LEAN)
    former = kit.dashboard("2")
    database.route(kit.routes(former))
    with database.connect(autocommit=True) as shop, views.connect(autocommit=True) as reader:
        for version in kit.first, former:
            version.register(reader, actor="tester")
        Rebuild(former, views.dsn, actor="tester").run()
        kit.append(shop, [0])
        projections.accept(reader, events=shop.execute("select event_id, envelope from seapost.event").fetchall())
        with ThreadPoolExecutor(1) as pool, views.connect(autocommit=True) as watcher:
            with reader.transaction():
                assert follow(reader, kit.dashboard("2")) == 1
                delivering = pool.submit(run_until_idle, database, former, consumer_database=views)
                eventually_row(watcher, WAITING)
            drained = delivering.result(30)
        assert (drained.acknowledged, drained.quarantined, kit.journal(reader, "2")) == (1, 0, [0])
    database_server.drop(views)


def test_a_concurrent_version_waits_for_nothing(database):
    """Neither for a failure nor for a quarantine."""
    projection = kit.deploy(database, kit.dashboard(concurrent=True))
    with database.connect(autocommit=True) as connection:
        kit.append(connection, range(4), {0: "reject", 1: "fail 99"})
        run_until_idle(database, projection)
        assert sorted(kit.journal(connection)) == [2, 3]
    assert not status(database).projection_notices


@pytest.mark.parametrize("by", ["rebuild", "follower"])
def test_deliveries_wait_for_a_stored_event_that_the_active_version_cannot_apply(database, by):
    """It is older than the routes, so no delivery brings it."""
    database.route(kit.routes(seapost.Destination("elsewhere")))
    with database.connect(autocommit=True) as connection:
        ids = kit.append(connection, range(3), {1: "fail 99"})
        faulty, repaired = kit.deploy(database, kit.dashboard()), kit.dashboard(obeys=False)
        kit.append(connection, [3])
        if by == "follower":
            follow(connection, faulty)
        else:
            with pytest.raises(Poisoned):
                Rebuild(faulty, database.dsn, actor="tester").run()
        Clock(connection).advance(3_600)
        run_until_idle(database, faulty, attempts_max=1)
        assert kit.journal(connection) == [0]
        assert f"could not apply the event {ids[1]}" in status(database).projection_notices[-1]
        Rebuild(repaired, database.dsn, actor="tester").run()
        run_until_idle(database, repaired, advance=timedelta(minutes=1))
        assert kit.journal(connection) == [0, 1, 2, 3]


@pytest.mark.scenario
def test_an_event_that_the_last_release_let_others_pass_holds_the_line_from_now_on(site):
    """`status` advises a new version, because the repair comes too late."""
    ids = kit.append(site.shop, range(3), {1: "fail 99"})
    assert site.deliver() == [0]
    stand = "update seapost.delivery_ready set standing = %s, available_at = now() + '5 min' where event_id = %s"
    site.shop.execute(stand, [3, ids[1]])
    assert site.deliver() == [0, 2]
    site.shop.execute(stand, [2, ids[1]])
    kit.append(site.shop, [3])
    assert site.deliver() == [0, 2]
    assert "define a new version" in site.run("status")
    site.follow_advice("retry-now")
    assert site.deliver(obeys=False) == [0, 2, 1, 3]


def test_a_quarantine_of_the_last_release_stops_nothing(database):
    """It may be months old, and later events have passed it."""
    line = Line(database, 2)
    line.claim()
    line.reject(0)
    assert line.claim() == []
    line.kernel.run("update seapost.delivery_quarantine set line_member_id = null")
    assert line.claim() == [1]


@pytest.mark.scenario
def test_the_diagnosis_names_the_event_until_it_is_finished(database):
    """Also during an attempt. It is an error once the wait has lasted a minute, or has no end."""
    line = Line(database, 2)

    def found():
        one = diagnosis(database)
        return (one.severity, one.event_id) if one.code == "projection_waiting" else None

    line.claim()
    assert (found(), status(database).projection_notices) == (None, [])
    line.clock.advance(16)
    assert "worker has died" in status(database).projection_notices[0]
    line.fail(0, OUTAGE)
    assert found() is None
    assert "which will be tried again" in status(database).projection_notices[0]
    line.clock.advance(3)
    line.claim()
    line.fail(0, FAILED)
    assert found() == ("warning", line.ids[0])
    line.clock.advance(61)
    line.claim()
    assert found() == ("error", line.ids[0])
    line.fail(0, (*FAILED[:2], "event later"))
    assert (found(), status(database).projection_notices) == (None, [])
    assert line.claim() == [1]
    line.reject(1)
    assert found() == ("error", line.ids[1])


@pytest.mark.parametrize(("act", "times"), [("fail 9", 0), ("fail 99", 1), ("reject", 1), ("await 9", 0)])
def test_a_lasting_wait_is_an_error_in_the_log(database, caplog, act, times):
    """Error trackers get that record, which has the event and the ways on."""
    projection = kit.deploy(database, kit.dashboard())
    with database.connect(autocommit=True) as connection:
        ids = kit.append(connection, range(3), {1: act})
        run_until_idle(database, projection, attempts_max=12)
    logged = [
        (one["projection"], str(one["event_id"]), "waive" in one["advice"])
        for one in errors(caplog, "projection.waiting")
    ]
    assert logged == [("dashboard@1", str(ids[1]), True)] * times
