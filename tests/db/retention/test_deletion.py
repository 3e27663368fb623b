"""`delete_after_days`: events are deleted without archives, and nothing that is still needed goes with them."""

import asyncio
import os
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from unittest.mock import patch

import psycopg
import pytest
from psycopg.conninfo import make_conninfo

import seapost
from seapost.database.installer import GuardLevel
from seapost.errors import InvalidSetting, RetentionBlocked, UnknownEvent
from seapost.runtime import Operator, Receiver, Worker, load_settings, maintain
from seapost.upkeep.retention import Retention
from tests.db.retention.test_maintenance import policy, receive
from tests.kit import builders, commands, old_events
from tests.kit.builders import BILLING, PLACED
from tests.kit.clock import Clock
from tests.kit.eventually import eventually, eventually_async
from tests.kit.kernel import Kernel, refused
from tests.kit.redelivery import Jobs
from tests.kit.residue import row_counts, tables_with

pytestmark = pytest.mark.req("RET-05", "RET-09", "RET-10", "RET-12")

DAY = 86_400
EVENTS = int(os.environ.get("DELETION_EVENTS", "6"))
STEP_DAYS = int(os.environ.get("DELETION_STEP_DAYS", "28"))
FIRST = "00000000-0000-0000-0000-000000000000"
DELETE = f"select deleted from seapost.retention_delete_v1('{FIRST}', 1000, 'tester')"  # noqa: S608
CHOOSE = "select seapost.retention_delete_after_v1(7, 'tester')"
REGISTER = "select seapost.projection_register_v2('orders', '1', '{}', '{}', '{}', '{}', 'views@orders@1', 'tester')"
VIEW = {"state": "required", "projectionName": "orders", "projectionVersion": "1"}
PROJECTION = f"""
import seapost

class Placed(seapost.Event, type="{PLACED}"):
    total: str

orders = seapost.Projection("orders", "1", consumer="views", tables=("public.orders",))
orders.on_many(Placed)(lambda transaction, items: None)
"""


class Pinged(seapost.Event, type="shop.pinged@1"):
    """Any event, so that a worker has something to serve."""


def deleting(database, consumer=None, **changes):
    """The one setting, carried out with no more than the maintenance role."""
    databases = {"database": {"dsn": database.dsn}, "consumer": {"dsn": (consumer or database).dsn}}
    given = {"delete_after_days": 7, "role": "seapost_keeper"} | changes
    return load_settings({**databases, "maintenance": given}, environment={})


def run_pass(database, **changes):
    """One pass, none of whose steps may fail."""
    report = maintain(settings=deleting(database, **changes))["database"]
    assert report.problems == []
    return report


def marked(clock, mark, event_type=PLACED):
    """An envelope of this moment with a payload that can be searched for."""
    return builders.envelope(event_type, eventId=str(old_events.identifier(clock.now)), payload={"note": mark})


def inbox():
    """A consumer of `billing`."""
    made = seapost.Inbox(builders.consumer_of(BILLING), destination=BILLING)

    @made.consumer(Pinged)
    async def ignore(transaction, event): ...

    return made


@pytest.fixture
def remote(database_server):
    """A consumer's own database."""
    made = database_server.create(GuardLevel.LEAN)
    yield made
    database_server.drop(made)


@pytest.mark.scenario
async def test_a_year_has_flat_storage_and_leaves_no_expired_text(database, lean_kernel, remote):
    """With failures, redeliveries, retirements, cancellations, ordering and ingested messages, in two databases."""
    kernel, consumer, jobs = lean_kernel, Kernel(remote.connect(autocommit=True)), await Jobs.open(database)
    clock, remote_clock, history = Clock(kernel.connection), Clock(consumer.connection), []
    kernel.run("select seapost.destination_set_ordered_v1('billing', true, 'tester')")
    for day in range(0, 365, STEP_DAYS):
        sent = [marked(clock, f"secret-{day}-payload") for _ in range(EVENTS)]
        kernel.append(*sent[1:])
        kernel.run("select seapost.outbox_ingest_v2('stripe', %s, %s)", str(day).encode(), sent[0])
        reminder, due = marked(clock, f"secret-{day}-reminder"), clock.now + timedelta(days=400)
        kernel.run("select seapost.outbox_append_v2(%s, %s)", [reminder], [due])
        assert kernel.value("select seapost.outbox_cancel_v1(%s)", builders.event_id_of(reminder)) == "cancelled"
        text = {name: f"secret-{day}-{name}" for name in ("reference", "message", "traceback")}
        kernel.quarantine(*(failed := kernel.claim(limit=3)), **text)
        await jobs.run("retire", destination=BILLING, event_ids=[failed[0].fence.event_id])
        await jobs.run()
        for _ in range(0, EVENTS, 100):
            old_events.settle(kernel)
        receive(consumer, [builders.envelope(eventId=str(builders.event_id_of(one))) for one in sent], clock.now)
        reports = await asyncio.to_thread(maintain, settings=deleting(database, remote))
        assert all(one.is_done for one in reports.values()), reports
        assert kernel.count("event") <= (EVENTS + 1) * (7 // STEP_DAYS + 1)
        history.append((row_counts(kernel.connection), row_counts(consumer.connection)))
        if day == STEP_DAYS * (9 // STEP_DAYS + 1):
            assert tables_with(kernel.connection, "secret-0-") == set()
            assert len(tables_with(kernel.connection, f"secret-{day}-")) == 3
        if "DELETION_EVENTS" in os.environ:
            size = "select sum(pg_total_relation_size(oid))::bigint from pg_class where relkind = 'r'"
            size += " and relnamespace = 'seapost'::regnamespace"
            for one in (kernel, consumer):
                one.run("vacuum")
            print(f"day {day}: {kernel.value(size):,} and {consumer.value(size):,} bytes")  # noqa: T201
        remote_clock.set(clock.advance(STEP_DAYS * DAY))
    assert history[-1] == history[-1 - 182 // STEP_DAYS]
    clock.advance(9 * DAY)
    run_pass(database)
    assert tables_with(kernel.connection, "secret") == tables_with(consumer.connection, "secret") == set()


@pytest.mark.scenario
async def test_what_must_stay_keeps_no_neighbour_and_is_named(each_guard_database):
    """In one wide partition. Each is still deliverable long after the horizon, and is deleted in the end."""
    database = each_guard_database
    kernel, jobs = Kernel(database.connect(autocommit=True)), await Jobs.open(database)
    clock = Clock(kernel.connection)
    kernel.route()
    old_events.split(kernel)
    events = {
        name: marked(clock, f"secret-{name}") for name in ("quarantined", "legal_hold", "unfinished", "scheduled")
    }
    kernel.append(events["quarantined"])
    kernel.quarantine(*kernel.claim())
    clock.advance(1)
    kernel.append(events["legal_hold"], plain := marked(clock, "secret-plain"))
    old_events.settle(kernel)
    receive(kernel, [builders.envelope(eventId=str(builders.event_id_of(plain)))], clock.now)
    kernel.append(events["unfinished"])
    due = clock.now + timedelta(days=90)
    kernel.run("select seapost.outbox_append_v2(%s, %s)", [events["scheduled"]], [due])
    hold = "select seapost.retention_hold_v1('event', null, null, null, %s, %s, 'lawsuit', 'tester')"
    kernel.run(hold, builders.event_id_of(events["legal_hold"]), clock.now + timedelta(days=20))

    clock.advance(7 * DAY - 60)
    assert run_pass(database).purged == 0
    clock.advance(120)
    report = run_pass(database)
    assert (report.purged, len(report.left_out), tables_with(kernel.connection, "secret-plain")) == (1, 2, set())
    overdue = (await Operator(database.dsn).status()).overdue
    assert [line.split(" (")[0] for line in overdue] == [
        f"1 {'waiting' if name == 'scheduled' else 'overdue'} events, from {builders.event_id_of(events[name])}: {name}"
        for name in sorted(events)
    ]

    clock.set(due)
    report = run_pass(database)
    assert (report.purged, report.receipts_expired, kernel.count("inbox_horizon")) == (1, 1, 1)
    assert await jobs.run() == 1
    assert len(claims := kernel.claim()) == 3
    assert kernel.acknowledge(*claims) == []
    assert run_pass(database).purged == 0  # for a day, a restored consumer can still have them
    clock.advance(DAY + 1)
    assert (run_pass(database).purged, tables_with(kernel.connection, "secret")) == (3, set())
    assert [kernel.append(one) for name, one in events.items() if name != "legal_hold"] == [0, 0, 0]
    assert kernel.defects() == []


@pytest.mark.scenario
async def test_a_deleted_event_is_recognized_and_missed_by_name(database, lean_kernel):
    """Repeats change nothing. Lookup, replay, reconcile and proofs say that it was deleted."""
    kernel, jobs, clock = lean_kernel, await Jobs.open(database), Clock(lean_kernel.connection)
    old, ingested = old_events.envelopes(clock.now, 2)
    ingest = "select seapost.outbox_ingest_v2('stripe', 'm1', %s)"
    kernel.append(old)
    kernel.run(ingest, ingested)
    old_events.settle(kernel)
    receive(kernel, [ingested], clock.now)
    clock.advance(8 * DAY)
    old_events.delivered(kernel, clock, 1)
    assert run_pass(database).purged == 2
    event_id = builders.event_id_of(old)
    assert (kernel.append(old), kernel.value(ingest, ingested), kernel.claim()) == (0, None, [])
    with refused("SP002"):
        kernel.append(builders.envelope(eventId=str(event_id), payload={"total": "1.00"}))
    with pytest.raises(UnknownEvent, match=f"{event_id} was deleted by"):
        await Operator(database.dsn).event(event_id)
    with refused("SP013", "has been deleted"):
        kernel.run("select seapost.retention_hold_v1('event', null, null, null, %s, null, 'suit', 'tester')", event_id)
    reconcile = await jobs.preview("reconcile", destination=BILLING)
    assert reconcile.problems["deleted"].event_ids == [event_id]
    replay = await jobs.preview("replay", destination=BILLING)
    assert (replay.problems["deleted"].count, (await jobs.start(replay)).processed) == (2, 1)
    assert kernel.rows("select name from seapost.completeness_forgotten_v1(%s)", [f"{PLACED} 1"]) == [("deleted",)]
    assert kernel.count("archives") == 0
    clock.advance(40 * DAY)
    assert run_pass(database).forgotten == 2
    with refused("SP002", "horizon"):
        kernel.append(old)


def test_a_repeat_that_races_with_the_deletion_is_not_appended_again(database, lean_kernel):
    """It waits for the deletion, or fails to serialize if its snapshot is older."""
    kernel, clock = lean_kernel, Clock(lean_kernel.connection)
    kernel.run(CHOOSE)
    old_events.delivered(kernel, clock, 1)
    clock.advance(DAY)
    [event] = old_events.delivered(kernel, clock, 1)
    clock.advance(6.5 * DAY)
    assert kernel.value(DELETE) == 1
    clock.advance(DAY)
    earlier, other = Kernel(database.connect()), Kernel(database.connect(autocommit=True))
    earlier.run("set transaction isolation level repeatable read")
    earlier.run("select 1")
    waiting = "select from pg_locks where not granted and pid = %s"
    with ThreadPoolExecutor() as pool:
        with kernel.connection.transaction():
            assert kernel.value(DELETE) == 1
            repeat = pool.submit(other.append, event)
            eventually(lambda: kernel.rows(waiting, other.connection.info.backend_pid))
        assert repeat.result() == 0
    with pytest.raises(psycopg.errors.SerializationFailure):
        earlier.append(event)
    earlier.connection.rollback()


async def test_a_lost_receipt_or_an_unfinished_replay_keeps_its_events(database, lean_kernel):
    """The operator is told, and the events of other destinations go."""
    kernel, jobs, clock = lean_kernel, await Jobs.open(database), Clock(lean_kernel.connection)
    kernel.append(marked(clock, "both", builders.SHIPPED))
    sent = old_events.delivered(kernel, clock, 4)
    kernel.run("select seapost.destination_set_ordered_v1('search', true, 'tester')")
    kernel.run("update seapost.destination_setting set receipts_lost_at = now() where destination = 'search'")
    preview = await jobs.preview("replay", destination=BILLING, event_ids=[builders.event_id_of(sent[0])])
    with patch("seapost.upkeep.redelivery.jobs._batch", side_effect=OSError), pytest.raises(OSError):  # noqa: PT011
        await jobs.start(preview)
    clock.advance(8 * DAY)
    report = run_pass(database)
    assert (report.purged, sorted(line.split()[5] for line in report.left_out)) == (3, ["job", "reconcile"])


@pytest.mark.scenario
def test_interrupted_and_concurrent_passes_lose_nothing(database, lean_kernel):
    """A batch that is cut off changes nothing, a second worker steps aside, and the next pass finishes."""
    kernel, clock = lean_kernel, Clock(lean_kernel.connection)
    sent = old_events.delivered(kernel, clock, 5)
    run_pass(database)
    clock.advance(20 * DAY)
    killed = Kernel(database.connect("keeper"))
    assert Retention(killed.connection, actor="tester").lead()
    assert killed.value(DELETE) == 5
    database.kill(process := killed.connection.info.backend_pid)
    eventually(lambda: not kernel.rows("select from pg_locks where pid = %s", process))
    assert (kernel.count("event"), kernel.count("archived_event"), kernel.defects()) == (5, 0, [])
    with patch("seapost.upkeep.retention.DELETED_TOGETHER", 2), ThreadPoolExecutor() as pool:
        reports = list(pool.map(lambda _: run_pass(database), range(3)))
    assert (sum(one.purged for one in reports), kernel.count("event"), kernel.append(*sent)) == (5, 0, 0)


def test_a_consumer_keeps_its_receipts_for_a_producer_that_it_cannot_ask(database, lean_kernel, remote):
    """That producer may owe an older event. Once it is listed, receipts expire as far as it allows."""
    kernel, consumer = lean_kernel, Kernel(remote.connect(autocommit=True))
    clock, remote_clock = Clock(kernel.connection), Clock(consumer.connection)
    receive(consumer, old_events.delivered(kernel, clock, 2), clock.now)
    clock.advance(1)
    kernel.append(*old_events.envelopes(clock.now, 1))
    kernel.quarantine(*kernel.claim())
    clock.advance(1)
    receive(consumer, old_events.delivered(kernel, clock, 1), clock.now)
    remote_clock.set(clock.advance(60 * DAY))
    report = run_pass(remote)
    assert (report.receipts_expired, "producer_dsns" in report.left_out[0]) == (0, True)
    assert run_pass(remote, producer_dsns=[database.dsn]).receipts_expired == 2


async def test_a_receiver_runs_the_policy_and_an_unreachable_producer_stops_only_expiry(database, lean_kernel, remote):
    """Both databases still delete their events."""
    consumer = Kernel(remote.connect(autocommit=True))
    consumer.route()
    for kernel in (lean_kernel, consumer):
        old_events.delivered(kernel, clock := Clock(kernel.connection), 1)
        clock.advance(8 * DAY)
    absent = make_conninfo(database.dsn, dbname="absent")
    reports = maintain(settings=deleting(database, remote, producer_dsns=[absent])).values()
    assert [(one.purged, len(one.problems)) for one in reports] == [(1, 1), (1, 1)]
    old_events.delivered(consumer, clock, 1)
    clock.advance(8 * DAY)
    values = {"consumer": {"dsn": remote.dsn}, "receiver": {"unauthenticated": True}}
    settings = load_settings(values | {"maintenance": {"delete_after_days": 7}}, environment={})
    async with Receiver(inbox(), settings=settings):
        await eventually_async(lambda: consumer.count("event") == 0)


def test_projections_and_deletion_refuse_each_other(database, lean_kernel, remote):
    """Whichever comes second, in this database or another. A refusal stores the policy nowhere."""
    kernel, consumer = lean_kernel, Kernel(remote.connect(autocommit=True))
    consumer.run(REGISTER)
    with pytest.raises(RetentionBlocked, match="projection orders needs the history"):
        maintain(settings=deleting(database, remote))
    with refused("SP060", "does not allow"):
        kernel.run(DELETE)
    member = builders.member(PLACED, "views", projectionTarget=VIEW, expectedReceiptType="ProjectionAppliedReceipt")
    kernel.register(routes := builders.canonical(builders.definition_document("2", [member])))
    run_pass(database)
    with refused("SP060", "projection orders needs"):
        kernel.run(REGISTER)
    with refused("SP060", "projection orders needs"):
        kernel.activate("2", routes)
    kernel.run("select seapost.retention_set_v1(30, 2, 90, 180, 'tester')")
    kernel.activate("2", routes)
    with pytest.raises(RetentionBlocked, match="projection orders needs the history"):
        maintain(settings=deleting(database))


@pytest.mark.scenario
def test_a_projection_elsewhere_is_refused_if_its_producer_deletes(database, lean_kernel, remote, tmp_path):
    """Its own database has no policy yet, and there is no route to it."""
    (tmp_path / "views.py").write_text(PROJECTION)
    lean_kernel.run(CHOOSE)
    env = {"SEAPOST_DATABASE_DSN": database.dsn, "SEAPOST_CONSUMER_DSN": remote.dsn}
    for command in ("register", "rebuild"):
        done = commands.seapost("projection", command, "views:orders", "--consumer", folder=tmp_path, env=env)
        assert (done.code != 0, "needs the history" in done.stderr) == (True, True), done
    assert Kernel(remote.connect(autocommit=True)).count("projection_version") == 0


@pytest.mark.scenario
def test_archiving_takes_over_again(database, lean_kernel, tmp_path):
    """`keep_days` never deletes without an archive, also after the other policy was in force."""
    kernel, clock = lean_kernel, Clock(lean_kernel.connection)
    old_events.delivered(kernel, clock, 1)
    clock.advance(8 * DAY)
    assert run_pass(database).purged == 1
    old_events.delivered(kernel, clock, 2)
    clock.advance(30 * DAY)
    report = maintain(settings=policy(database, tmp_path, keep_days=7))["database"]
    assert (report.problems, report.archived, report.purged) == ([], 2, 2)


@pytest.mark.parametrize(
    ("given", "field"),
    [
        ({"archive_to": "archives"}, "archive_to"),
        ({"keep_days": 7}, "keep_days"),
        ({"partition_days": 30}, "partition_days"),
        ({"horizon_days": 7}, "horizon_days"),
        ({"every_seconds": DAY}, "every_seconds"),
        ({"delete_after_days": 0}, "delete_after_days"),
        ({"delete_after_days": None, "keep_days": 7}, "archive_to"),
    ],
)
def test_contradicting_settings_are_refused(given, field):
    """Before any connection is made."""
    with pytest.raises(InvalidSetting, match=f"^maintenance.{field}"):
        maintain(settings=load_settings({"maintenance": {"delete_after_days": 7} | given}, environment={}))


async def test_a_worker_deletes_by_itself_or_names_the_grant(database, lean_kernel):
    """One argument, without `maintain`."""
    kernel, clock = lean_kernel, Clock(lean_kernel.connection)
    old_events.delivered(kernel, clock, 2)
    clock.advance(8 * DAY)
    with pytest.raises(InvalidSetting, match=r"^delete_after_days"):
        Worker(inbox(), delete_after_days=True)
    weak = deleting(database, delete_after_days=None, role="seapost_dispatcher")
    with pytest.raises(psycopg.errors.InsufficientPrivilege, match="grant seapost_keeper to"):
        async with Worker(inbox(), settings=weak, delete_after_days=7):
            pass
    async with Worker(inbox(), dsn=database.dsn, delete_after_days=7):
        await eventually_async(lambda: kernel.count("event") == 0)


@pytest.mark.scenario
def test_doctor_warns_once_of_a_database_that_grows(database, lean_kernel, tmp_path):
    """And of a policy that no process carries out any more. The exit code stays."""
    kernel, clock = lean_kernel, Clock(lean_kernel.connection)

    def run(command):
        return commands.seapost(*command.split(), "--dsn", database.dsn, folder=tmp_path)

    old_events.delivered(kernel, clock, 1)
    young = run("doctor")
    clock.advance(8 * DAY)
    old = run("doctor")
    assert (young.stdout.count("no retention policy"), old.stdout.count("no retention policy")) == (0, 1)
    assert old.code == young.code
    assert (run("maintain --delete-after-days 7").code, kernel.count("event")) == (0, 0)
    old_events.delivered(kernel, clock, 1)
    assert "retention" not in run("doctor").stdout
    clock.advance(8 * DAY)
    assert all(
        "has finished for a day" in " ".join(run(one).stdout.split()) for one in ("doctor", "status", "retention plan")
    )
