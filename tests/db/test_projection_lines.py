"""A version applies one event at a time, in the order of a rebuild, and lets no event pass one that fails."""

import asyncio
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from functools import partial

import pytest

import seapost
from seapost.database.installer import GuardLevel
from seapost.dispatcher.settings import DestinationSettings
from seapost.model.causes import SKIPPED
from seapost.model.errors import ContractError, InvalidSetting
from seapost.model.outcome import Acknowledged
from seapost.projections.cutover import Cutover
from seapost.projections.feed import Feed
from seapost.projections.rebuild import Rebuild
from seapost.store import projection_feed
from seapost.testing import run_until_idle
from seapost.testing.rolled_back import Lent
from tests.kit import accounts
from tests.kit import dashboard as kit
from tests.kit.clock import Clock
from tests.kit.eventually import eventually_async, eventually_row
from tests.kit.kernel import Kernel

pytestmark = pytest.mark.req("ORD-02")

WAITING = "select pid from pg_stat_activity where wait_event = 'advisory' and datname = current_database()"
LONG = timedelta(minutes=5)
FAILED = ("dependency_unavailable", "handler-KeyError-0123456789abcdef", "event")
OUTAGE = ("dependency_unavailable", "database-OperationalError-0123456789abcdef", "consumer")
UNTRIED = (SKIPPED.code.value, SKIPPED.reference, str(SKIPPED.failure))


class Line:
    """The claims of a version's deliveries, with a clock that stands still. Events are known by their numbers."""

    def __init__(self, database, count, destination=None, **options):
        self.projection = kit.deploy(database, kit.dashboard(**options), destination)
        self.kernel = Kernel(database.connect(autocommit=True))
        self.clock = Clock(self.kernel.connection)
        self.ids = kit.append(self.kernel.connection, range(count))
        self.leased = {}

    def claim(self, limit=500):
        """The numbers of the next batch."""
        claims = self.kernel.claim("dashboard", limit=limit)
        self.leased |= {self.ids.index(one.fence.event_id): one for one in claims}
        return [self.ids.index(one.fence.event_id) for one in claims]

    def retry(self, number, kind, delay=LONG):
        """Requeue a leased delivery."""
        fence, (code, reference, failure) = self.leased.pop(number).fence, kind
        assert not self.kernel.rows(
            "select * from seapost.delivery_retry_v3('dashboard', %s, %s, %s, %s, %s, %s, %s, '{f}', null, null, %s)",
            *([one] for one in (*fence, delay, code, reference, kind is not UNTRIED, failure)),
        )

    def fail(self, number, kind=FAILED):
        """Requeue one delivery, and the rest of its batch as untried."""
        self.retry(number, kind)
        for other in list(self.leased):
            self.retry(other, UNTRIED, timedelta())

    def end(self, *numbers):
        """Finish leased deliveries, as a handler that retires them does."""
        for number in numbers:
            assert not self.kernel.rows(
                "select * from seapost.delivery_quarantine_v4("
                "'dashboard', %s, %s, %s, '{handler_rejected}', '{null}', null, null, '{event retirement}', null)",
                *([one] for one in self.leased.pop(number).fence),
            )

    def reject(self, *numbers):
        """Quarantine leased deliveries, and requeue the rest of their batch as untried."""
        assert not self.kernel.quarantine(*map(self.leased.pop, numbers))
        for other in list(self.leased):
            self.retry(other, UNTRIED, timedelta())


@pytest.mark.scenario(cases=3)
@pytest.mark.parametrize("commits", [True, False], ids=["committed", "rolled back"])
@pytest.mark.parametrize(
    ("acts", "expected"),
    [
        ({}, [0, 1, 2, 3, 4, 5, 6]),
        ({1: "fail 1", 2: "fail 4"}, [0, 1, 2, 3, 4, 5, 6]),
        ({2: "fail 7", 4: "fail 6"}, [0, 1, 2, 3, 4, 5, 6]),
        ({2: "fail 99", 4: "fail 99"}, [0, 1]),
        ({2: "reject"}, [0, 1]),
        ({2: "retire"}, [0, 1, 3, 4, 5, 6]),
        ({2: "await 6", 4: "fail 1"}, [0, 1, 3, 4, 5, 6, 2]),
    ],
    ids=["plain", "four failures", "seven failures", "poison", "rejected", "Retire", "Retry"],
)
def test_events_without_keys_are_applied_in_order(database, commits, acts, expected):
    """Only the listed exceptions change the journal, and they leave the other events in order."""
    projection = kit.deploy(database, kit.dashboard())
    with database.connect() as connection:
        kit.append(connection, range(7), acts)
        if commits:
            connection.commit()
        drained = run_until_idle(database if commits else connection, projection, attempts_max=9)
        assert kit.journal(connection) == expected
    assert (drained.acknowledged, drained.quarantined) == (len(expected), "reject" in acts.values())


def test_a_failure_of_prepare_holds_the_line_and_skipped_events_are_no_retries(database):
    """`prepare` fails once for the fourth event, in a transaction that it shares."""

    def prepare(items):
        if any(one.event.n == 3 and one.received.attempt_number == 1 for one in items):
            raise KeyError
        return [None] * len(items)

    projection = kit.deploy(database, kit.dashboard(prepare=prepare))
    with database.connect() as connection:
        kit.append(connection, range(7))
        connection.commit()
        assert run_until_idle(database, projection).retried == 1
        assert kit.journal(connection) == list(range(7))


def test_one_batch_is_leased_at_a_time_in_the_order_of_ids(database):
    """The first event is the last to have become due."""
    line = Line(database, 5)
    line.kernel.run(
        "update seapost.delivery_ready set created_at = created_at + '1 s' where event_id = %s", line.ids[0]
    )
    assert (line.claim(2), line.claim()) == ([0, 1], [])
    line.end(0)
    assert line.claim() == []
    line.end(1)
    assert line.claim() == [2, 3, 4]


def test_a_claim_passes_no_event_that_another_transaction_has(database):
    """Neither one that is being claimed, nor one that an application may be cancelling."""
    line = Line(database, 3)
    with database.connect() as other:
        assert len(Kernel(other).claim("dashboard", limit=1)) == 1
        assert line.claim() == []
        other.rollback()
        other.execute("select from seapost.delivery_ready where event_id = %s for update", [line.ids[0]])
        assert line.claim() == []
    assert line.claim() == [0, 1, 2]


def test_a_claim_sees_the_deliveries_that_return_while_it_runs(database):
    """When it begins, only the second event's type has a delivery in the queue."""
    line = Line(database, 2)
    assert line.claim(1) == [0]
    line.kernel.run("""
        alter function seapost.line_choose rename to line_choose_now;
        create function seapost.line_choose(text, text, int[], int, int[], int[], int, out tid[], out uuid[])
        language sql as 'select pg_advisory_xact_lock(1);
                         select * from seapost.line_choose_now($1, $2, $3, $4, $5, $6, $7)';
        select pg_advisory_lock(1)""")
    with database.connect(autocommit=True) as other, ThreadPoolExecutor(1) as pool:
        claiming = pool.submit(Kernel(other).claim, "dashboard")
        eventually_row(line.kernel.connection, WAITING)
        line.retry(0, UNTRIED, timedelta())
        line.kernel.run("select pg_advisory_unlock(1)")
        assert [one.fence.event_id for one in claiming.result(20)] == line.ids


def test_a_failing_event_holds_its_line_however_often_it_fails(database):
    """Its backoff is cut to a few seconds, which grow while it lasts."""
    line = Line(database, 3)
    assert line.claim() == [0, 1, 2]
    for attempt in range(1, 25):
        line.fail(0)
        line.clock.advance(2 if attempt < 20 else 5)
        assert line.claim() == []
        line.clock.advance(1)
        assert line.claim() == [0]
    line.end(0)
    assert line.claim() == [1, 2]


@pytest.mark.parametrize(
    "kind",
    [
        OUTAGE,
        ("dependency_unavailable", "database-InvalidArgument-0123456789abcdef", "event"),
        ("dependency_unavailable", "other_version", "event"),
    ],
    ids=["database", "not registered", "not served"],
)
def test_an_outage_lets_no_event_be_overtaken(database, kind):
    """Nor does a version that refuses every event."""
    line = Line(database, 2)
    assert line.claim() == [0, 1]
    for failure in [kind] * 7 + [FAILED]:
        line.fail(0, failure)
        assert line.claim() == []
        line.clock.advance(3)
        assert line.claim() == [0]


def test_an_event_that_kills_its_worker_goes_alone_and_holds_its_line(database):
    """From its third loss it keeps its whole backoff, because each attempt takes the worker's other jobs with it."""
    line = Line(database, 3)
    assert line.claim() == [0, 1, 2]
    for loss in range(1, 8):
        line.clock.advance(60)
        assert line.kernel.recover(delay=timedelta(seconds=20))
        assert line.kernel.claim("dashboard", suspects=True) == []
        line.clock.advance(3)
        if loss >= 3:
            assert line.claim() == []
            line.clock.advance(17)
        assert line.claim() == [0]


def test_a_backoff_from_before_the_upgrade_pauses_nothing(database):
    """It may be days long, and its event has been overtaken already."""
    line = Line(database, 2)
    assert line.claim(1) == [0]
    line.retry(0, FAILED)
    line.kernel.run("update seapost.delivery_ready set standing = default")
    assert line.claim() == [1]


@pytest.mark.parametrize("options", [{"ordered": True}, {"fair_lanes": 8, "tenant_concurrency": 1}])
def test_the_options_of_a_destination_change_nothing(database, options):
    """The events have several tenants and keys."""
    projection = kit.dashboard()
    kit.deploy(database, projection, seapost.Destination("dashboard", projection=projection.target, **options))
    with database.connect() as connection:
        for n in range(12):
            kit.append(connection, [n], {4: "fail 2"}, key=n % 3, revision="next", tenant=f"t{n % 5}")
        connection.commit()
        run_until_idle(database, projection)
        assert kit.journal(connection) == list(range(12))
    database.assert_places()


@pytest.mark.parametrize("batch", [1, 2, 500])
def test_a_revision_with_a_lower_id_follows_its_predecessor_at_once(database, monkeypatch, batch):
    """As in a rebuild, wherever the batches end. Two writers that race for a key cause this."""
    monkeypatch.setattr("seapost.testing.drain.DestinationSettings", partial(DestinationSettings, batch_size=batch))
    projection = kit.deploy(database, kit.dashboard())
    with database.connect() as connection:
        for n, key, revision in (0, "a", 2), (1, "b", 1), (2, "a", 1), (3, "c", 1):
            kit.append(connection, [n], key=key, revision=revision)
        connection.commit()
        second = kit.dashboard("2")
        second.register(connection, actor="tester")
        connection.commit()
        run_until_idle(database, projection, attempts_max=1)
        Rebuild(second, database.dsn, actor="tester").run()
        assert kit.journal(connection) == kit.journal(connection, "2") == [1, 2, 0, 3]


@pytest.mark.parametrize("revisions_max", [2_000, 3])
def test_a_version_in_another_database_passes_over_revisions_in_its_place(
    database, database_server, monkeypatch, revisions_max
):
    """It learns them with the batch, also with its first one, and if they do not all fit one request."""
    monkeypatch.setattr("seapost.dispatcher.supplies.REVISIONS_MAX", revisions_max)
    projection, views = kit.dashboard(), database_server.create(GuardLevel.LEAN)
    database.route(kit.routes(projection))
    with database.connect() as connection, views.connect(autocommit=True) as reader:
        projection.register(reader, actor="tester")
        for n in range(10):
            for _ in range(n % 3):
                seapost.append(connection, kit.Noted(n=n), key=n, revision="next")
            kit.append(connection, [n], key=n, revision="next")
        connection.commit()
        run_until_idle(database, projection, consumer_database=views)
        assert kit.journal(reader) == list(range(10))
    database_server.drop(views)


@pytest.mark.req("ORD-03")
@pytest.mark.parametrize("is_imported", [True, False])
def test_the_routes_carry_concurrent(database, is_imported):
    """So a dispatcher needs no setting. Applying routes without it brings the line back."""
    target = seapost.ProjectionTarget("dashboard", "1", concurrent=True)
    line = Line(
        database, 4, None if is_imported else seapost.Destination("dashboard", projection=target), concurrent=True
    )
    assert (line.claim(1), line.claim(1)) == ([0], [1])
    database.route(kit.routes(kit.dashboard()))
    assert (line.claim(1), line.claim(1)) == ([2], [])


@pytest.mark.req("ORD-03")
def test_a_cutover_stores_concurrent_and_bad_values_are_refused(database):
    """The routes of one version must agree."""
    kit.deploy(database, kit.dashboard())
    second = kit.dashboard("2", concurrent=True)
    kernel = Kernel(database.connect(autocommit=True))
    second.register(kernel.connection, actor="tester")
    Rebuild(second, database.dsn, actor="tester").run()
    Cutover(second, database.dsn, actor="tester").run()
    kit.append(kernel.connection, range(2))
    assert [len(kernel.claim("dashboard", limit=1)) for _ in range(2)] == [1, 1]
    with pytest.raises(InvalidSetting, match="concurrent: must be True or False"):
        kit.dashboard(concurrent="no")
    with pytest.raises(ContractError, match="must agree on concurrent"):
        kit.routes(second).route(kit.Noted, kit.dashboard("2"))


async def test_a_worker_that_has_lost_its_lease_is_waited_for(database):
    """Its transaction is still open, so the next one must not read the total yet."""
    accounts.prepare_database(database, "1")
    with database.connect() as other, database.connect(autocommit=True) as watcher:
        other.execute("select seapost.projection_meet_v3('accounts', '1', null, '{}', '{}', '{}', '{}', true)")
        delivery = accounts.delivery(accounts.moved("a", 1))
        task = asyncio.create_task(accounts.deliver(database, accounts.accounts(), delivery))
        await eventually_async(lambda: watcher.execute(WAITING).fetchall())
        other.rollback()
        assert isinstance((await task)[0], Acknowledged)


def test_both_versions_keep_the_order_across_a_cutover(database):
    """The former version has a backlog, and an event is routed to it after the cutover's snapshot."""
    first, second = kit.deploy(database, kit.dashboard()), kit.dashboard("2")
    with database.connect(autocommit=True) as connection:
        second.register(connection, actor="tester")
        kit.append(connection, range(2))
        Rebuild(second, database.dsn, actor="tester").run()
        Cutover(second, database.dsn, actor="tester").run(
            lambda line: line.startswith("proved") and kit.append(connection, [2])
        )
        kit.append(connection, [3])

        def follow(version):
            token = projection_feed.claim(connection, target=version.target, actor="tester")
            with connection.transaction():
                return Feed(version, Lent(connection), token).catch_up()

        assert follow(first) == 0
        run_until_idle(database, second, attempts_max=1)
        assert kit.journal(connection, "2") == [0, 1]
        assert follow(second) == 1
        run_until_idle(database, second, attempts_max=1, advance=timedelta(hours=2))
        run_until_idle(database, first, advance=timedelta(hours=2))
        assert follow(first) == 1
        assert kit.journal(connection) == kit.journal(connection, "2") == [0, 1, 2, 3]


def test_deliveries_wait_for_a_first_rebuild_unless_it_has_died(database):
    """Workers may run before the first `cutover` has applied the stored events."""
    line = Line(database, 1)
    connection, target = line.kernel.connection, line.projection.target
    token = projection_feed.claim(connection, target=target, actor="tester")
    projection_feed.progress(connection, target=target, token=token, cursor=projection_feed.FIRST, applied=0)
    assert run_until_idle(database, line.projection, attempts_max=1).waiting == 1
    line.clock.advance(31)
    assert run_until_idle(database, line.projection).acknowledged == 1
