"""Whatever a list shows as a type selects it, in the commands and in `Operator`."""

import io
import json
from datetime import UTC, datetime, timedelta
from unittest.mock import patch

import pytest

import seapost
from seapost.cli.main import run
from seapost.inbox.scheduling.function_queue import FunctionQueue
from seapost.model.deliveries import DeliveryFilter
from seapost.model.redelivery import Selection
from seapost.runtime import EventFilter, Operator, Worker
from seapost.runtime.jobs import search
from seapost.runtime.jobs.display import job_in
from seapost.runtime.jobs.masking import shown_payload
from seapost.runtime.operator import deliveries
from seapost.tasks.calls import job_of, queue_event
from seapost.tasks.queue import parts_of
from seapost.telemetry import logging
from seapost.telemetry.log_events import LogEvent
from seapost.testing import run_until_idle, run_until_idle_async
from tests.db.retention.test_deletion import DAY, run_pass
from tests.kit.clock import Clock
from tests.kit.console import OrderPlaced
from tests.kit.eventually import eventually, eventually_async
from tests.kit.kernel import Kernel
from tests.kit.old_events import split
from tests.kit.redelivery import archive_all, purge

pytestmark = pytest.mark.req("RTY-07")

QUEUE = "queue-default"


@pytest.fixture
def cli(database, capsys):
    """Run a command, and return its exit code, output and notes."""

    def call(*words):
        capsys.readouterr()
        return run([*map(str, words), "--dsn", database.dsn]), *capsys.readouterr()

    return call


@pytest.fixture
def shop(database):
    """A queue whose mails fail, and a function that enqueues calls by the task's name and returns their IDs."""
    jobs = seapost.Queue(max_attempts=1)

    def fail(user_id: int, password: str | None = None):
        raise ValueError(user_id, password)

    tasks = {name: jobs.task(name=name)(fail) for name in ("sendMail", "charge", "größe", "_private")}
    tasks |= {name: jobs.task(name=name)(lambda user_id: user_id) for name in ("newsletter", "receipt")}
    database.route(jobs)

    def enqueue(name, *users, **more):
        with database.connect() as connection:
            return [tasks[name].enqueue(connection, user, **more) for user in users]

    return jobs, enqueue


def test_one_task_is_retired_and_another_retried(database, shop, cli, column):
    """By the name that the lists show, or by the function's."""
    jobs, enqueue = shop
    mails, charges = enqueue("sendMail", 1, 2), enqueue("charge", 1)
    run_until_idle(database, jobs)
    newsletters, receipts = enqueue("newsletter", 1, 2, 3), enqueue("receipt", 1)
    assert [line.split()[-1] for line in cli("quarantine", "list")[1].splitlines()].count("sendmail") == 2
    assert cli("delivery", "show", charges[0], QUEUE)[1].split()[:2] == ["task", "charge"]
    for words in ("destination", "retire", QUEUE, "--type=newsletter"), ("quarantine", "redeliver", "--type=sendMail"):
        code, text, notes = cli(*words, "--case=C", "--yes")
        assert (code, "selects nothing" in notes) == (0, False)
    assert text.splitlines()[-1] == "2 deliveries queued; a worker takes them from here."
    states = dict(column("select array[event_id::text, status] from seapost.outbox_deliveries"))
    wanted = {"retired": newsletters, "pending": mails + receipts, "quarantined": charges}
    assert states == {str(one): state for state, ids in wanted.items() for one in ids}
    # A release that knows no names finds no such type, where it might ignore another key.
    assert column("select selection from seapost.redelivery_jobs order by kind") == [
        {"eventTypes": ["sendmail"]},
        {"destination": QUEUE, "eventTypes": ["newsletter"]},
    ]


@pytest.mark.scenario
async def test_lists_searches_and_jobs_select_the_same(database, shop, monkeypatch):
    """For each kind of task and for events, also in a backlog that takes several scans."""
    monkeypatch.setattr(deliveries, "PAGE_SCAN", 2)
    application = seapost.Application("site")
    application.route(queue_event("default"), "tasks-default")
    application.route(OrderPlaced, "billing")
    database.route(application)
    own = {name: shop[1](name, 1)[0] for name in ("sendMail", "charge", "größe", "_private")}
    with database.connect() as connection:
        djangos = seapost.append(connection, job_of("default", "shop.tasks:send", [], {}))
        celerys = seapost.append(connection, job_of("default", "celery:shop.Bill", [], {}))
        order = seapost.append(connection, OrderPlaced(), key="17", revision=1)
    cases = {name: {one} for name, one in own.items()} | {
        "sendmail": {own["sendMail"]},
        "x_private": {own["_private"]},
        "shop.tasks.send": {djangos},
        "shop.bill": {celerys},
        "order.placed": {order},
        "order.placed@1": {order},
        "seapost.tasks.default": {*own.values()},
        "django.tasks.default@1": {djangos, celerys},
    }
    cases |= {name: set() for name in ("order", "order.placed@2", "charge@1", "send", "shop.tasks", "%", "")}
    async with Operator(database.dsn).session() as operator:
        for name, wanted in cases.items():
            listed = await operator.deliveries(DeliveryFilter(event_type=name), search_seconds=60)
            events = await operator.events(EventFilter(event_type=name), search_seconds=60)
            assert [{one.event_id for one in page.items} for page in (listed, events)] == [wanted] * 2, name
            selections = [Selection(destination=one, event_types=[name]) for one in (QUEUE, "tasks-default", "billing")]
            assert sum([(await operator.redelivery.preview("retire", one)).total for one in selections]) == len(wanted)


async def test_a_replay_by_name_takes_archived_tasks(database, shop, tmp_path):
    """And no other task of the queue."""
    (jobs, enqueue), kernel = shop, Kernel(database.connect(autocommit=True))
    enqueue("newsletter", 1, 2), enqueue("receipt", 1)
    await run_until_idle_async(database, jobs)
    (clock := Clock(kernel.connection)).set(datetime.now(UTC))
    split(kernel)
    clock.advance(62 * DAY)  # past the end of their partition
    archive_all(database, kernel, clock, tmp_path)
    assert purge(database).left == 3
    selection = Selection(destination=QUEUE, event_types=["newsletter"])
    preview = await Operator(database.dsn).redelivery.preview("replay", selection)
    assert (preview.total, preview.from_archives) == (2, 2)


@pytest.mark.req("RET-05")
async def test_an_unfinished_replay_by_name_keeps_its_tasks(database, shop, column):
    """Retention deletes the queue's other tasks."""
    (jobs, enqueue), replays = shop, Operator(database.dsn).redelivery
    newsletters, _ = enqueue("newsletter", 1, 2), enqueue("receipt", 1)
    await run_until_idle_async(database, jobs)
    preview = await replays.preview("replay", Selection(destination=QUEUE, event_types=["newsletter"]))
    with patch("seapost.upkeep.redelivery.jobs._batch", side_effect=OSError), pytest.raises(OSError):  # noqa: PT011
        await replays.run(preview, key="k", case="C")
    Clock(database.connect(autocommit=True)).set(preview.as_of + timedelta(seconds=8 * DAY))
    run_pass(database)
    assert column("select event_id from seapost.outbox_events order by 1") == newsletters


def test_a_type_that_selects_nothing_says_what_is_there(database, shop, cli):
    """It still exits with 0, because a script may find the quarantine empty. So does one of several types."""
    jobs, enqueue = shop
    assert "No quarantined delivery was found." in cli("quarantine", "redeliver", "--type=charge", "--dry-run")[2]
    enqueue("charge", 1)
    run_until_idle(database, jobs)
    enqueue("newsletter", 1, 2)
    nothing = "The type news selects nothing here. The"
    unfinished = f"{nothing} unfinished deliveries are newsletter (2), charge (1)."
    for words, note in {
        "delivery list": unfinished,
        "delivery list --groups": unfinished,
        f"destination retire {QUEUE} --case=C --yes": unfinished,
        f"destination retire {QUEUE} --type=newsletter --dry-run": unfinished,
        "quarantine redeliver --case=C --yes": f"{nothing} quarantined deliveries are charge (1).",
        f"destination replay {QUEUE} --dry-run": f"{unfinished} The routes have seapost.tasks.default@1.",
    }.items():
        code, _, notes = cli(*words.split(), "--type=news")
        assert (code, notes.splitlines()[0]) == (0, note), words
    assert cli("delivery", "list", "--type=charge")[2] == ""
    assert "nothing with the other filters" in cli("delivery", "list", "--type=charge", "--search=77")[2]


@pytest.mark.usefixtures("shop")
@pytest.mark.parametrize(
    "words",
    [
        "delivery list --destination",
        "quarantine list --destination",
        "quarantine redeliver --dry-run --destination",
        "status --destination",
        "destination retry-now",
        "delivery show 01a2e18c-9dbf-75b9-a00c-acff323797ad",
    ],
)
def test_the_name_of_a_queue_suggests_its_destination(cli, words):
    """Another unknown name suggests nothing."""
    assert "; did you mean queue-default?" in cli(*words.split(), "default")[2]
    notes = cli(*words.split(), "other")[2]
    assert ("destination other" in notes, "did you mean" in notes) == (True, False)


def test_arguments_are_shown_and_searched_on_request(shop, cli, monkeypatch):
    """Masked. The pages of a search miss nothing."""
    monkeypatch.setattr(search, "PAGE_SIZE", 3)
    first, _, second, third = shop[1]("sendMail", 42, 420, 42, 42, password="hunter2")
    assert "user_id" not in cli("delivery", "list")[1] + cli("delivery", "list", "--json")[1]
    assert 'sendmail(user_id=420, password="***")' in cli("delivery", "list", "--arguments")[1]
    assert "sendmail" not in cli("delivery", "list", "--search=hunter2")[1]
    assert cli("delivery", "list", "--search=hunter2")[2] == "No delivery matches the search.\n"
    found, more = [], []
    for _ in range(3):
        page = json.loads(cli("delivery", "list", "--search=mail user_id=42", "--limit=1", "--json", *more)[1])
        found, more = found + page["deliveries"], ["--cursor", page["next"]]
    assert ([one["eventId"] for one in found], page["next"]) == ([str(first), str(second), str(third)], None)
    assert "user_id=42" in found[0]["arguments"]
    assert cli("delivery", "list", "--search=42", "--groups")[0] == 2


def test_a_preview_names_its_tasks_and_a_retirement_ends_with_its_outcome(database, shop, cli):
    """A few of the IDs in doubt are printed, once."""
    jobs, enqueue = shop
    mails, _ = enqueue("sendMail", *range(5)), enqueue("charge", 1, 2)
    run_until_idle(database, jobs)
    enqueue("newsletter", 1)
    assert "Tasks: charge (2), sendmail (5)." in cli("quarantine", "redeliver", "--dry-run")[1]
    retire = "destination", "retire", QUEUE, "--case=C", "--yes"
    assert cli(*retire, "--type=sendmial")[1].splitlines()[-1] == "Nothing was retired."
    code, text, notes = cli(*retire, "--type=sendmail")
    assert (code, text.splitlines()[-1]) == (8, "5 deliveries retired.")
    assert ("Tasks: sendmail (5)." in notes, "and 2 more; --json lists 5" in text) == (True, True)
    assert sum((text + notes).count(str(one)) for one in mails) == 3


def test_the_two_ways_to_retry_point_to_each_other(database, shop, cli):
    """And the form in which the quarantine lists a delivery is explained."""
    [failed] = shop[1]("charge", 1)
    run_until_idle(database, shop[0])
    [waiting] = shop[1]("charge", 2)
    pointer = f"quarantine redeliver --case REASON --destination {QUEUE} --event {failed}"
    assert pointer in cli("destination", "retry-now", QUEUE, "--event", failed)[1]
    redeliver = "quarantine", "redeliver", "--dry-run", "--event"
    assert f"retry-now DESTINATION --event {waiting}" in cli(*redeliver, waiting)[1]
    assert "retry-now" not in cli(*redeliver, failed)[1]
    code, _, notes = cli(*redeliver, f"{failed}/{QUEUE}")
    assert (code, "pass only the ID" in notes) == (2, True)


SECRET = "confirm_token API_KEY apiKey stripe_api_key X-Api-Key accessToken token2 token_hash device_tokens privateKey"
PLAIN = "mytoken tokenizer token_id token_count sort_key author"


@pytest.mark.parametrize(
    ("name", "value", "is_masked"),
    [
        *((name, "7317", True) for name in SECRET.split()),
        *((name, "7317", False) for name in PLAIN.split()),
        ("input_tokens", 7317, False),
        ("token", 7317, True),
    ],
)
def test_one_rule_masks_lists_and_payloads(monkeypatch, name, value, is_masked):
    """By keyword, by position and at any depth, unless masking is turned off."""
    monkeypatch.setattr("seapost.runtime.jobs.masking.PARAMETERS", {lambda _: [name]})
    payload = {"task": "shop:send", "args": [value], "kwargs": {name: value, "more": [{name: value}]}}
    envelope = json.dumps({"eventType": "django.tasks.default@1", "payload": payload}).encode()
    for names, count in (("token",), 0 if is_masked else 3), ((), 3):
        assert job_in("django.tasks.default@1", envelope, names).arguments.count("7317") == count
        assert json.dumps(shown_payload(envelope, names)).count("7317") == count


def test_a_search_counts_the_tasks_that_it_cannot_read(database, cli):
    """Outside its project, the positional arguments of Django's task cannot be masked."""
    application = seapost.Application("site")
    application.route(queue_event("default"), "tasks-default")
    database.route(application)
    with database.connect() as connection:
        seapost.append(connection, job_of("default", "shop.tasks:send", ["ada"], {}))
    assert "could not be searched: 1." in cli("delivery", "list", "--search=ada")[2]


@pytest.mark.parametrize("is_stored", [True, False])
def test_only_an_attempt_without_a_traceback_advises_the_setting(database, shop, cli, monkeypatch, is_stored):
    """In `delivery show` and in `status`."""
    monkeypatch.setattr("seapost.inbox.failures.shows_details", lambda: is_stored)
    [event_id] = shop[1]("charge", 1)
    run_until_idle(database, shop[0])
    with patch("seapost.runtime.operator.diagnosis._dispatchers", return_value=None):  # as if its worker still ran
        texts = cli("delivery", "show", event_id, QUEUE)[1], cli("status")[1]
    assert [("ValueError" in one, "log.error_details" in one) for one in texts] == [(True, not is_stored)] * 2


def test_delivery_show_explains_an_attempt_without_an_outcome(database, shop, cli):
    """The column `attempt` counts the job's own attempts."""
    _, event_id = shop[1]("charge", 1, 2)
    Kernel(database.connect(autocommit=True)).claim(QUEUE)
    headings, row, _, note = cli("delivery", "show", event_id, QUEUE)[1].splitlines()[-4:]
    assert (headings.split()[:2], row.split()[0], "none yet" in row) == (["attempt", "started"], "1", True)
    assert "still running, or its worker has died" in note


async def test_status_names_a_task_that_the_worker_lacks(database, shop):
    """But not its arguments."""
    shop[1]("charge", 1, password="hunter2")

    async def is_named():
        found = (await Operator(database.dsn).status()).diagnoses[QUEUE]
        assert "hunter2" not in repr(found)
        return found.message.startswith("A worker does not have the task charge,")

    older = seapost.Queue()
    older.task(name="receipt")(lambda: None)
    async with Worker(older, dsn=database.dsn):
        await eventually_async(is_named)


def test_a_warning_names_the_queue():
    """Its tasks share one function of Seapost's, whose name would mean nothing."""
    _, inbox = parts_of(seapost.Queue("reports"))
    [handler] = inbox.handlers.values()
    logging.configure("info", stream := io.StringIO())
    try:
        FunctionQueue(inbox.name, handler, handler.effect, print)._warn(LogEvent.LOOP_STARVED, "advice")
        assert json.loads(eventually(stream.getvalue))["function"] == "the tasks of queue-reports"
    finally:
        logging.configure()
