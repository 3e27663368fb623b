"""`delay` needs no more connections than a query. The oracle is the same site with an ORM insert in its place.

A visit stores something, and then reads a table. One visitor comes at a time. The columns are:

- peak: the process's connections at the end of a visit
- sessions: those opened during four visits
- left: those that stay open afterwards
- restart: failed visits after the server has ended every session
- hang: of a visit and a page without queries, those that get no answer after a silent failover

Only a row that needs the spare connection may exceed the oracle: by one connection, and one session for each visit.

A crowd of overlapping visitors makes no query, so its oracle is Celery on its own broker, which needs no connection.
"""

import signal
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from itertools import product
from pathlib import Path

import httpx
import pytest

from tests.django_tasks.test_celery_brokers import broker, celerys, rabbit
from tests.django_tasks.test_celery_callers import MODES
from tests.django_tasks.test_celery_relay import APP, SETTINGS, TASKS
from tests.django_tasks.test_task_logs import lines
from tests.kit.backends import backends
from tests.kit.commands import Running
from tests.kit.eventually import eventually
from tests.kit.proxy import Proxy
from tests.kit.serving import free_port
from tests.kit.tree import ROOT

__all__ = ["broker", "rabbit"]
pytestmark = pytest.mark.req("DJG-03")

SOCKETS = """
import _socket, contextlib
from django.db import connection

def sockets():
    found = 0
    for descriptor in map(int, os.listdir("/dev/fd")):
        with contextlib.suppress(OSError):
            one = _socket.socket(fileno=descriptor)
            try:
                found += one.getpeername() == ("127.0.0.1", int(connection.settings_dict["PORT"]))
            finally:
                one.detach()
    return found
"""
WORK = """
import uuid
from examples.django_shop.models import Customer

IS_ORACLE = "Relay" not in str(app.amqp_cls)

def store():
    Customer.objects.create(email=uuid.uuid4()) if IS_ORACLE else record("sent", note.delay("ran").id)

@shared_task
def job(is_atomic):
    with transaction.atomic() if is_atomic else contextlib.nullcontext():
        store(), store()
        record("counts", sockets())
"""
WEB = """
import asyncio, gc, threading, time, django
gc.disable()  # under ASGI, it would close the persistent connections of past requests at any time
django.setup()
from asgiref.sync import sync_to_async
from django.core import asgi, signals, wsgi
from django.http import HttpResponse
from django.urls import path
from jobs.tasks import *

both_threads = threading.Barrier(2)

def view(request, page):
    if page == "pair":
        both_threads.wait()
    if page != "count":
        store()
        Customer.objects.exists()
    return HttpResponse(str(sockets()))

async def async_view(request, page):
    if page != "count":
        await sync_to_async(store)() if IS_ORACLE else store()
        await Customer.objects.aexists()
    return HttpResponse(str(sockets()))

def crowd(request):
    record("arrived", note.delay("ran").id)
    while not os.path.exists("released"):
        time.sleep(0.1)
    return HttpResponse("0")

async def async_crowd(request):
    record("arrived", (await sync_to_async(note.delay)("ran")).id)
    while not os.path.exists("released"):
        await asyncio.sleep(0.1)
    return HttpResponse("0")

def script(environ, start_response):  # Django sees no request
    try:
        answer = view(None, environ["PATH_INFO"][1:])
    except django.db.Error:
        connection.close()
        answer = HttpResponse(status=500)
    start_response(f"{answer.status_code} -", [])
    record("finished")
    return [answer.content]

def after_delay():
    (note.delay if IS_ORACLE else lambda _: store())("ran")
    return application

is_async = os.environ.get("CALLER") == "async"
urlpatterns = [path("crowd", async_crowd if is_async else crowd), path("<page>", async_view if is_async else view)]
application, asynchronous = wsgi.get_wsgi_application(), asgi.get_asgi_application()
signals.request_finished.connect(lambda **_: record("finished"), weak=False)
"""
GUNICORN = "gunicorn --no-control-socket --timeout 0 --graceful-timeout 1 -b 127.0.0.1:{}"
UVICORN = "uvicorn --lifespan off --no-access-log --port {} jobs.web:asynchronous"
CALLERS = {
    "sync": f"{GUNICORN} jobs.web",
    "threads": f"{GUNICORN} --threads 2 jobs.web",
    "gevent": f"{GUNICORN} -k gevent jobs.web",
    "asgi": UVICORN,
    "async": UVICORN,
    "script": f"{GUNICORN} jobs.web:script",
    "gevent-script": f"{GUNICORN} -k gevent jobs.web:script",
    "start-up": f"{GUNICORN} --preload jobs.web:after_delay()",
}
LIFETIMES = {"age-0": (0, None), "age-600": (600, None), "pool": (0, {"min_size": 2})}
IN_GATE = {("threads", "age-0"), ("async", "age-0")}
PLAIN = MODES["transport"][0]
VISITS = 4
CROWD = 20
OURS = "application_name = %s"


def write(site, proxy, app, lifetime, url="memory://"):
    """Returns the name of the site's sessions."""
    (age, pool), name = LIFETIMES[lifetime], f"site{proxy.port}"
    options = {"application_name": name, "sslmode": "disable", "gssencmode": "disable", "pool": pool}
    database = {"HOST": "127.0.0.1", "PORT": proxy.port, "CONN_MAX_AGE": age, "CONN_HEALTH_CHECKS": False}
    own = f"DATABASES['default'] |= {database | {'OPTIONS': options}}\nCELERY_BROKER_URL = {url!r}\n"
    own += "ROOT_URLCONF, ALLOWED_HOSTS = 'jobs.web', ['*']\n"
    site.write(SETTINGS + own, __init__=app, tasks=TASKS + SOCKETS + WORK, web=WEB)
    for one in ("finished", "counts", "arrived", "released"):
        (site.folder / one).unlink(missing_ok=True)
    return name


class Visitor:
    """Requests the pages of one server."""

    def __init__(self, site, client, caller):
        self.site, self.client, self.has_threads = site, client, caller == "threads"

    def get(self, *pages):
        """Each page's count of connections, or None if it failed. It returns when Django has cleaned up."""
        before = len(lines(self.site, "finished"))
        with ThreadPoolExecutor(len(pages)) as threads:
            answers = [*threads.map(self.client.get, pages)]
        eventually(lambda: len(lines(self.site, "finished")) >= before + len(pages))
        return [int(one.text) if one.is_success else None for one in answers]

    def failures(self):
        """Visit each thread three times."""
        return sum(self.get(*["pair"] * 2 if self.has_threads else ["visit"]).count(None) for _ in range(3))

    def hangs(self, page, seconds):
        """Whether the page gets no good answer in time."""
        with suppress(httpx.TransportError):
            return not self.client.get(page, timeout=seconds).is_success
        return True


@contextmanager
def serving(site, proxy, caller):
    """Yields a visitor of the site's one process."""
    port = free_port()
    env = site.env | {"CALLER": caller, "PYTHONPATH": ":".join([str(ROOT), *filter(None, sys.path)])}
    command = CALLERS[caller].format(port).split()
    with (
        Running("-m", *command, folder=site.folder, env=env, program=Path(sys.executable)) as server,
        httpx.Client(
            base_url=f"http://127.0.0.1:{port}", headers={"connection": "close"}, trust_env=False, timeout=60
        ) as client,
    ):
        try:
            visitor = Visitor(site, client, caller)
            eventually(lambda: not visitor.hangs("count", 60), deadline_seconds=60)
            eventually(lambda: lines(site, "finished"))
            yield visitor
        finally:
            proxy.cut()
            server.signal(signal.SIGINT)
            print(server.finish().stderr[-3000:])  # noqa: T201 - shown if the test fails


def measure(site, caller, lifetime, oracle=None):
    """One row: the oracle's, or else Seapost's, which gets a long time to become as good as the oracle's."""
    outside, row = site.database.connect(autocommit=True), {}
    with Proxy.before_database(site.database.dsn) as proxy:
        name = write(site, proxy, APP if oracle else PLAIN, lifetime)
        with serving(site, proxy, caller) as visitor:
            assert visitor.failures() == 0
            if lifetime == "pool":  # it fills in the background
                eventually(lambda: len(backends(outside, OURS, name)) >= 2)
            before = proxy.connections
            row["peak"] = max(visitor.get("visit")[0] for _ in range(VISITS))
            row["sessions"] = proxy.connections - before
            with suppress(AssertionError):
                eventually(lambda: not oracle or visitor.get("count")[0] <= oracle["left"])
            (row["left"],) = visitor.get("count")

            visitor.failures()
            for process in backends(outside, OURS, name):
                outside.execute("select pg_terminate_backend(%s, 20000)", [process])
            row["restart"] = visitor.failures()

            eventually(lambda: visitor.failures() == 0)
            proxy.hold()
            proxy.forget()
            for page in ("visit", "count"):
                row[f"hang of {page}"] = visitor.hangs(page, 60 if oracle and not oracle[f"hang of {page}"] else 3)
            stored = "select from seapost.outbox_deliveries"
            eventually(lambda: outside.execute(stored).rowcount == len(lines(site, "sent")), what="one task a call")
    return row


@pytest.mark.scenario(cases=1)
@pytest.mark.timeout(300)
@pytest.mark.parametrize(
    ("caller", "lifetime"),
    [
        pytest.param(*one, marks=pytest.mark.slow if one in IN_GATE else pytest.mark.scenario)
        for one in product(CALLERS, LIFETIMES)
        if one != ("gevent-script", "pool")  # its greenlets return no connection, so plain Django fails
    ],
)
def test_delay_is_no_worse_than_an_insert(site, caller, lifetime):
    """At start-up, the oracle sends its task with Celery alone, and then the server forks."""
    pytest.importorskip(CALLERS[caller].split()[0])
    if "gevent" in caller:
        pytest.importorskip("gevent")
    site.write(SETTINGS)
    site.manage("migrate", "--run-syncdb")
    oracle = measure(site, caller, lifetime)
    ours = measure(site, caller, lifetime, oracle)
    print(f"{oracle=}\n{ours=}")  # noqa: T201 - the row, for `pytest -rP`
    has_spare = caller in {"async", "script", "gevent-script"} or lifetime == "pool"
    has_spare |= caller in {"asgi", "gevent"} and lifetime == "age-600"
    allowed = {"peak": 1, "sessions": VISITS} if has_spare else {}
    assert [one for one in ours if ours[one] > oracle[one] + allowed.get(one, 0)] == []
    assert len(lines(site, "sent")) > VISITS


def measure_crowd(site, caller, lifetime, app, url):
    """The process's connections while the crowd waits, and once as many visitors have come one after another."""
    with Proxy.before_database(site.database.dsn) as proxy:
        write(site, proxy, app, lifetime, url)
        with serving(site, proxy, caller) as visitor, ThreadPoolExecutor(1) as thread:
            answers = thread.submit(visitor.get, *["crowd"] * CROWD)
            try:
                eventually(lambda: len(lines(site, "arrived")) == CROWD, deadline_seconds=60)
                held = visitor.get("count")
            finally:
                (site.folder / "released").touch()
            assert None not in answers.result() + [visitor.get("crowd")[0] for _ in range(CROWD)]
            return held + visitor.get("count")


@pytest.mark.scenario
@pytest.mark.parametrize("broker", ["redis"], indirect=True)
@pytest.mark.parametrize(
    ("caller", "lifetime"),
    [
        pytest.param(*one, marks=pytest.mark.slow if one == ("async", "age-0") else pytest.mark.scenario)
        for one in product(["asgi", "async", "gevent"], LIFETIMES)
    ],
)
def test_a_crowd_needs_two_connections_more_than_with_celery_alone(site, broker, caller, lifetime):
    """They are the first visitor's and the spare one. These servers give each visitor a thread or greenlet."""
    pytest.importorskip("gevent" if caller == "gevent" else "uvicorn")
    site.write(SETTINGS)
    site.manage("migrate", "--run-syncdb")
    oracle, ours = (measure_crowd(site, caller, lifetime, app, broker[1].format(broker[0])) for app in (PLAIN, APP))
    assert max(ours) <= max(oracle) + 2, f"{oracle=}, {ours=}"
    outside = site.database.connect(autocommit=True)
    assert outside.execute("select from seapost.outbox_deliveries").rowcount == 2 * CROWD


@pytest.mark.scenario
@pytest.mark.parametrize("broker", ["redis"], indirect=True)
@pytest.mark.parametrize("lifetime", ["age-0", "age-600"])
def test_celerys_prefork_workers_have_no_further_connection(site, broker, lifetime):
    """Their tasks publish directly, or inside `atomic` on Django's connection."""
    site.write(SETTINGS)
    site.manage("migrate", "--run-syncdb")
    outside, url, found = site.database.connect(autocommit=True), broker[1].format(broker[0]), []
    enqueue = "from jobs.tasks import *\nfor one in {}: job.apply_async([one], queue='jobs')"
    for app in (PLAIN, APP):
        with Proxy.before_database(site.database.dsn) as proxy:
            write(site, proxy, PLAIN, lifetime, url)
            site.manage("shell", "-c", enqueue.format([False] * 4 + [True] * 4))
            name = write(site, proxy, app, lifetime, url)
            with celerys(site, "worker", "-c2", "-Qjobs", "--without-mingle", "--without-gossip"):
                eventually(lambda: len(lines(site, "counts")) == 8, deadline_seconds=90)
                eventually(lambda name=name: len(backends(outside, OURS, name)) <= 2 * (lifetime == "age-600"))
            found.append(sorted(map(int, lines(site, "counts"))))
    assert found == [[1] * 8, [0] * 4 + [1] * 4]
    assert outside.execute("select from seapost.outbox_deliveries").rowcount == 8
