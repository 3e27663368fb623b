"""The relay on real Redis and RabbitMQ, with Celery's own worker."""

import json
import re
import signal
import sys
from contextlib import contextmanager
from pathlib import Path
from uuid import uuid4

import celery
import django
import kombu
import pytest

from tests.brokers.servers import rabbitmq, rabbitmqctl, redis
from tests.django_tasks.test_celery_relay import APP, PAGE, SETTINGS, TASKS
from tests.django_tasks.test_celery_workers import CELERY, ENQUEUE
from tests.django_tasks.test_task_logs import ENDED, lines
from tests.kit.commands import Running, forked, seapost
from tests.kit.eventually import eventually, eventually_row
from tests.kit.proxy import Proxy
from tests.kit.serving import free_port

pytestmark = pytest.mark.req("DJG-05")

MORE = """
@shared_task(time_limit=1)
def hang():
    time.sleep(600)

@shared_task
def total(numbers):
    return sum(numbers)

@shared_task(bind=True)
def flaky(self):
    if self.request.retries:
        return note.apply_async(["sent", "direct"], shadow="direct").id
    with transaction.atomic():
        note.delay("sent", "committed")
    with transaction.atomic():
        note.delay("sent", "rolled back")
        raise self.retry(countdown=0)
"""
USE = """
import asyncio, json, threading
from jobs.tasks import *
events, ready = [], threading.Event()
receiver = app.events.Receiver(app.connection_for_read(), handlers={"*": lambda one: (events.append(one), ready.set())})
threading.Thread(target=receiver.capture, daemon=True).start()
ready.wait()
with transaction.atomic():
    lost = note.delay("sent", "rolled back")
    transaction.set_rollback(True)
with transaction.atomic():
    kept = note.apply_async(["sent", "kept"], compression="gzip", expires=600)
    (revoked := note.delay("sent", "revoked")).revoke()
    while not any((app.control.inspect().revoked() or {}).values()):
        pass
found = [kept.get(), *(type(one.get(propagate=False)).__name__ for one in (revoked, hang.delay()))]
async def revoke(result):
    result.revoke()
for withdraw in (celery.result.AsyncResult.revoke, lambda result: asyncio.run(revoke(result))):
    withdraw(tomorrow := note.apply_async(["sent", "tomorrow"], countdown=86400))
    while not any((one["type"], one.get("uuid")) == ("task-revoked", tomorrow.id) for one in events):
        time.sleep(0.05)
flaky.delay().get()
if "redis" in app.conf.result_backend:
    assert celery.chord([total.s([one, 1]) for one in range(3)], total.s())().get() == 6
while len(kinds := {one["type"] for one in events if one.get("uuid") == kept.id}) < 4:
    time.sleep(0.05)
print(json.dumps([*found, sorted(kinds), any(one.get("uuid") == lost.id for one in events)]))
"""
ON_SQLITE = """
from django.test import TestCase
from jobs.tasks import *

class Eager(TestCase):
    def test_both_kinds_run(self):
        note.delay("ran", "celery")
        local.enqueue("ran", "django")
"""
IMPATIENT = """
TASKS["default"]["OPTIONS"] = {"MAX_ATTEMPTS": 1}
SEAPOST["SETTINGS"]["destinations"] = {"tasks-celery": {"backoff_max_seconds": 1}}
"""
QUICKLY = "import seapost.django._celery.publish as broker; broker.TIMEOUT_SECONDS = 2\n"


@pytest.fixture(scope="module")
def rabbit(tmp_path_factory):
    """The folder and port of a node."""
    folder = tmp_path_factory.mktemp("rabbit")
    with rabbitmq(folder) as (port, *_):
        yield folder, port


@pytest.fixture(params=["redis", "amqp"])
def broker(request, tmp_path):
    """Its port, and its URL with a place for a port."""
    if request.param == "amqp":
        yield request.getfixturevalue("rabbit")[1], "amqp://ada:hunter2@127.0.0.1:{}//"
    else:
        with redis(tmp_path, port := free_port()):
            yield port, "redis://:hunter2@127.0.0.1:{}/0"


def write(site, url, settings="", app=APP):
    """The page's project. Returns the name of its queue at the broker."""
    queue, backend = f"q{site.database.name}", url if url.startswith("redis") else "rpc://"
    own = f"CELERY_BROKER_URL, CELERY_RESULT_BACKEND, CELERY_TASK_DEFAULT_QUEUE = {url, backend, queue}\n"
    site.write(
        SETTINGS + own + settings, __init__=app, tasks=TASKS + MORE, outbox=QUICKLY if IMPATIENT in settings else ""
    )
    return queue


@contextmanager
def celerys(site, *arguments):
    """One of Celery's own commands. SIGTERM ends its children too."""
    with Running("-c", CELERY, *arguments, folder=site.folder, env=site.env, program=Path(sys.executable)) as one:
        try:
            yield one
        finally:
            one.signal(signal.SIGTERM)
            one.finish()


def drained(url, queue):
    """The messages in the broker, in its order."""
    with kombu.Connection(url) as connection:
        bound = kombu.Queue(queue)(connection.default_channel)
        return list(iter(lambda: bound.get(no_ack=True), None))


def settle(site):
    """Wait until nothing is left to publish."""
    eventually_row(site.database.connect(autocommit=True), ENDED, deadline_seconds=90)


def status_with(site, words):
    """Wait until `status` says so."""
    return eventually(
        lambda: words in (text := site.manage("seapost", "status")) and text, what=words, deadline_seconds=90
    )


@pytest.mark.scenario
def test_everything_but_the_commit_is_celerys(site, broker):
    """Results, `revoke`, `inspect`, time limits, chords, events and beat. A worker stores only inside `atomic`.

    A revoked task is discarded at once, because no worker would remember its ID after a day's countdown.
    """
    tick = {"task": "jobs.tasks.record", "args": ["ticks"], "schedule": 1}
    write(
        site, broker[1].format(broker[0]), f"CELERY_TASK_SEND_SENT_EVENT = True\nCELERY_BEAT_SCHEDULE = dict(t={tick})"
    )
    site.manage("migrate")
    (site.folder / "use.py").write_text(USE)
    with site.worker(), celerys(site, "worker", "-EBc1", "--without-mingle"):
        eventually(lambda: lines(site, "ticks"), what="a tick", deadline_seconds=90)
        found = json.loads(site.manage("shell", "-v0", "-c", "import use").splitlines()[0])
        eventually(lambda: len(lines(site, "sent")) >= 3, what="the worker's own tasks", deadline_seconds=60)
    events = ["task-received", "task-sent", "task-started", "task-succeeded"]
    assert found == ["kept", "TaskRevokedError", "TimeLimitExceeded", events, False]
    assert sorted(lines(site, "sent")) == ["committed", "direct", "kept"]
    rows = site.database.connect().execute("select event_envelope from seapost.outbox_events")
    headers = [json.loads(one)["payload"]["kwargs"]["headers"] for (one,) in rows]
    assert {(one["retries"], one["shadow"]) for one in headers} == {(0, None)}


@pytest.mark.scenario
def test_an_outage_is_named_and_uses_no_attempt(site, broker):
    """The broker is silent, and is also the result backend. Django's own tasks go on."""
    port, url = broker
    with Proxy(("127.0.0.1", port)) as proxy:
        queue = write(site, url.format(proxy.port), IMPATIENT)
        proxy.hold()
        site.manage("shell", "-c", ENQUEUE + "for one in range(20): note.delay('sent', one)\nlocal.enqueue('local')")
        with site.worker() as worker:
            text = status_with(site, f"127.0.0.1:{proxy.port}")
            eventually(lambda: lines(site, "local"))
            assert worker.logged("celery.broker_failed")["level"] == "error"
            proxy.release()
            settle(site)
            assert "hunter2" not in text + "".join(worker.stderr)
    assert {one.payload[0][1] for one in drained(url.format(port), queue)} == {*range(20)}


@pytest.mark.scenario
def test_a_message_is_what_celery_would_have_sent_also_after_going_back(site, broker):
    """Celery without the relay is the oracle. The worker has lost the relay too, and still publishes."""
    url, routed = broker[1].format(broker[0]), uuid4().hex
    settings = f"CELERY_TASK_ROUTES = {{'jobs.*': {{'queue': '{routed}'}}}}\nCELERY_TASK_QUEUE_MAX_PRIORITY = 9"
    call = "note.apply_async(['\\u00e9', 2**70], task_id='1', priority=6, time_limit=2.5, "
    call += "headers={'origin': 'x'}, reply_to='r')"
    for app in (APP, APP.replace('amqp="seapost.django.celery:Relay"', "")):
        write(site, url, settings, app)
        site.manage("shell", "-c", ENQUEUE + call)
    with site.worker():
        settle(site)
    direct, relayed = ((one.body, one.headers, one.properties | {"delivery_tag": 0}) for one in drained(url, routed))
    assert relayed == direct


@pytest.mark.scenario
@pytest.mark.parametrize("kind", ["classic", "quorum"])
def test_rabbitmq_must_route_and_confirm(site, rabbit, kind):
    """One task has no binding yet, and the others overflow their queue."""
    url, arguments = f"amqp://ada:hunter2@127.0.0.1:{rabbit[1]}//", {"x-max-length": 1, "x-overflow": "reject-publish"}
    name, arrived = write(site, url, IMPATIENT), set()
    arguments["x-queue-type"] = kind
    queue = f"kombu.Queue({name!r}, kombu.Exchange({name!r}, 'topic'), 'a', queue_arguments={arguments})"
    calls = f"for n, key in enumerate('b' + 'a' * 9): note.apply_async(['sent', n], queue={queue}, routing_key=key)"
    site.manage("shell", "-c", ENQUEUE + calls)

    def has(count):
        arrived.update(one.payload[0][1] for one in drained(url, name))
        return len(arrived) == count

    with site.worker(), kombu.Connection(url) as connection:
        status_with(site, f"refuses a task for the exchange {name!r}")
        eventually(lambda: has(9), deadline_seconds=90)
        connection.default_channel.queue_bind(name, name, "b")
        eventually(lambda: has(10), deadline_seconds=90)
    assert arrived == {*range(10)}


@pytest.mark.scenario
def test_a_task_without_a_binding_stays_stored(site, broker):
    """As after Redis has restarted empty. A broadcast needs no listener."""
    url, name = broker[1].format(broker[0]), uuid4().hex
    write(site, url, IMPATIENT)
    calls = f"note.apply_async(['sent'], exchange={name!r}, routing_key='video')\n"
    calls += f"note.apply_async(['unheard'], queue=kombu.common.Broadcast('all{name}'))"
    site.manage("shell", "-c", ENQUEUE + calls)
    with kombu.Connection(url) as connection:
        exchange = kombu.Exchange(name)(connection.default_channel)
        exchange.declare()
        kombu.Exchange(f"all{name}", "fanout")(connection.default_channel).declare()
        with site.worker() as worker:
            words = f"refuses a task for the exchange {name!r} with the routing key 'video' (no queue takes it)"
            status_with(site, words)
            assert words in worker.logged("celery.broker_failed")["advice"]
            kombu.Queue(name, exchange, "video")(connection.default_channel).declare()
            settle(site)
    assert [one.payload[0] for one in drained(url, name)] == [["sent"]]


@pytest.mark.scenario
def test_a_topic_route_reaches_the_queue_that_its_wildcard_binds(site, broker):
    """Only the settings say that the exchange is a topic exchange, as no task has declared it."""
    url, name = broker[1].format(broker[0]), uuid4().hex
    queue = f"kombu.Queue({name!r}, kombu.Exchange({name!r}, 'topic'), 'mail.#')"
    write(site, url, f"import kombu\nCELERY_TASK_QUEUES = [{queue}]\n{IMPATIENT}")
    site.manage("shell", "-c", f"{ENQUEUE}note.apply_async(['sent'], exchange={name!r}, routing_key='mail.reset')")
    with kombu.Connection(url) as connection:
        kombu.Queue(name, kombu.Exchange(name, "topic"), "mail.#")(connection.default_channel).declare()
    with site.worker():
        settle(site)
    assert [one.payload[0] for one in drained(url, name)] == [["sent"]]


@pytest.mark.scenario
@pytest.mark.parametrize(
    ("options", "cause"),
    [
        ("headers={'user': uuid.UUID(int=2**128 - 1)}", "a header or option cannot be encoded"),
        ("headers={'user': 'f' * 200_000}", "its headers are too large"),
        ("kwargs={'value': 'f' * 200_000}", "PRECONDITION_FAILED - message size"),
    ],
    ids=["uuid", "headers", "body"],
)
def test_a_bad_task_is_no_outage(site, rabbit, options, cause):
    """Release 0.9.0 stored even the first kind. If each held its place, the last task would never start."""
    url = f"amqp://ada:hunter2@127.0.0.1:{rabbit[1]}//"
    queue = write(site, "memory://")  # for which `delay` takes any header
    calls = f"import uuid\nfor _ in range(8): note.apply_async(['odd'], {options})\n"
    site.manage("shell", "-c", ENQUEUE + calls + "note.apply_async(['good'], ignore_result=True)")
    write(site, url)
    (site.folder / "jobs" / "outbox.py").write_text(QUICKLY.replace("= 2", "= 600"))
    with site.worker() as worker:
        text = status_with(site, f"for the queue {queue!r} ({cause}")
        assert [one.payload[0] for one in eventually(lambda: drained(url, queue), deadline_seconds=60)] == [["good"]]
        assert not re.search("unreachable|ffffffff", text + "".join(worker.stderr))


@pytest.mark.scenario
def test_a_task_is_published_after_its_queue_has_changed(site, rabbit):
    """The stored declaration is that of a classic queue."""
    url = f"amqp://ada:hunter2@127.0.0.1:{rabbit[1]}//"
    queue = write(site, url)
    site.manage("shell", "-c", ENQUEUE + "for one in range(40): note.apply_async([one], countdown=1)")
    with kombu.Connection(url) as connection:
        kombu.Queue(queue, queue_arguments={"x-queue-type": "quorum"})(connection.default_channel).declare()
    with site.worker():
        settle(site)
    assert sorted(one.payload[0][0] for one in drained(url, queue)) == [*range(40)]


@pytest.mark.scenario
def test_an_alarm_of_rabbitmq_leaves_no_copies(site, rabbit):
    """It would take each unconfirmed attempt once the alarm has ended."""
    url = f"amqp://ada:hunter2@127.0.0.1:{rabbit[1]}//"
    queue = write(site, url, IMPATIENT)
    site.manage("shell", "-c", ENQUEUE + "note.delay('sent')")
    rabbitmqctl(rabbit[0], "set_disk_free_limit", "1000000GB")
    with site.worker():
        try:
            tried = "select 1 from seapost.outbox_deliveries where attempt_count > 3"
            eventually_row(site.database.connect(autocommit=True), tried, deadline_seconds=90)
        finally:
            rabbitmqctl(rabbit[0], "set_disk_free_limit", "1MB")
        settle(site)
    assert len(drained(url, queue)) <= 2  # the alarm can end during an attempt


@pytest.mark.scenario
@pytest.mark.skipif(celery.VERSION < (5, 5), reason="it has no delayed delivery")
def test_a_countdown_waits_once_with_quorum_queues(site, rabbit):
    """Celery would send it through RabbitMQ's delay queues. Here the hour passes in PostgreSQL."""
    settings = "CELERY_TASK_DEFAULT_QUEUE_TYPE, CELERY_TASK_DEFAULT_EXCHANGE_TYPE = 'quorum', 'topic'"
    write(site, f"amqp://ada:hunter2@127.0.0.1:{rabbit[1]}//", settings)
    site.manage("shell", "-c", ENQUEUE + "note.apply_async(['later'], countdown=3600), note.delay('now')")
    with celerys(site, "worker", "-Psolo", "-linfo", "--without-mingle", "--without-gossip") as worker:
        with site.worker():
            eventually(lambda: lines(site, "now"), deadline_seconds=90)
            assert "1 scheduled for later" in site.manage("seapost", "status")
        later = "create or replace function seapost.clock_now() returns timestamptz "
        later += "return clock_timestamp() + interval '1h'"
        site.database.connect(autocommit=True).execute(later)
        with site.worker():
            settle(site)
            eventually(lambda: "".join(worker.stderr).count("] received") >= 2, deadline_seconds=60)


def test_the_recipe_for_tests_on_sqlite(site):
    """The project keeps the relay and Seapost's apps."""
    backend = (
        PAGE["sqlite_settings"] if django.VERSION >= (6,) else PAGE["sqlite_settings"].replace("o.tasks", "o_tasks")
    )
    sqlite = "DATABASES = {'default': {'ENGINE': 'django.db.backends.sqlite3'}}\n"
    sqlite += "INSTALLED_APPS = [one for one in INSTALLED_APPS if not one.startswith('examples.')]\n"
    site.write(SETTINGS + sqlite + backend, __init__=APP, tasks=TASKS, tests=ON_SQLITE)
    assert "Ran 1 test" in site.manage("test", "jobs")
    assert lines(site, "ran") == ["celery", "django"]


@pytest.mark.scenario
def test_the_recipe_for_sqlalchemy(tmp_path, database):
    """The broker, which is also the result backend, is down at the commit."""
    port, env = free_port(), {"SEAPOST_DATABASE_DSN": database.dsn}
    url = f"redis://:hunter2@127.0.0.1:{port}/0"
    (tmp_path / "relay.py").write_text(PAGE["relay"])
    (tmp_path / "tasks.py").write_text(f"import celery\napp = celery.Celery(broker={url!r}, backend={url!r})")
    use = f"""if True:
        import sys; sys.path.insert(0, "")
        import psycopg, sqlalchemy.orm
        from relay import app, send
        engine = sqlalchemy.create_engine("postgresql+psycopg://", creator=lambda: psycopg.connect({database.dsn!r}))
        for end in ("rollback", "commit"):
            with sqlalchemy.orm.Session(engine) as session:
                session.begin()
                print(send(session, app.signature("note", [end])).id)
                getattr(session, end)()"""
    assert seapost("migrate", "--app", "relay:application", folder=tmp_path, env=env).code == 0
    done = forked(["-c", use], folder=tmp_path, env=env)
    assert done.code == 0, done.stderr
    with redis(tmp_path, port), Running("relay.py", folder=tmp_path, env=env, program=Path(sys.executable)):
        eventually_row(database.connect(autocommit=True), ENDED, deadline_seconds=90)
        found = [(one.headers["id"], one.payload[0]) for one in drained(url, "celery")]
    assert found == [(done.stdout.split()[1], ["commit"])]
