"""Each set-up that the manual recommends for a Django site, on real web servers and under concurrent requests."""

import re
import signal
import sys
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from http.client import HTTPConnection
from itertools import product
from pathlib import Path
from threading import Barrier

import kombu
import pytest
from psycopg.conninfo import make_conninfo

from tests.brokers.servers import redis
from tests.django_tasks.conftest import Site
from tests.django_tasks.test_celery_relay import APP, PAGE, SETTINGS
from tests.django_tasks.test_celery_workers import CELERY
from tests.django_tasks.test_task_logs import ENDED, lines
from tests.kit.commands import Running
from tests.kit.eventually import eventually, eventually_row
from tests.kit.serving import free_port
from tests.kit.tree import ROOT

REQUESTS = 40
PATIENCE_SECONDS = 120
SITE_CONNECTIONS, WORKER_CONNECTIONS = 4, 8
"""The manual's plan of 20 connections, for a site and two workers."""

TASKS = """
from celery import group, shared_task
from django.tasks import task
from examples.django_shop.models import Invoice

def bill(name):
    with open("ran", "a") as file:
        file.write(f"{name}\\n")
    Invoice.objects.create(order_id=name, cents=1)
"""
WITH_ENQUEUE = """
bill = task(bill)
start, astart = bill.enqueue, bill.aenqueue

def start_both(*names):
    for name in names:
        start(name)
"""
WITH_DELAY = """
bill = shared_task(bill)
start = bill.delay

async def astart(name):
    bill.delay(name)

def start_both(*names):
    group(bill.s(name) for name in names).delay()
"""
URLS = """
import asyncio, gc, time
from django.db import transaction
from django.http import HttpResponse
from django.urls import path
from examples.django_shop.models import Order
from jobs.tasks import astart, start, start_both

WORK_SECONDS = 0.05  # meanwhile, other requests take the pool's connections or Celery's producers

def in_transaction(request, name):
    with transaction.atomic():
        Order.objects.create(id=name, cents=1)
        start(name + "a")
        start(name + "b")
    return HttpResponse()

def without_query(request, name):
    start(name + "a")
    time.sleep(WORK_SECONDS)
    start(name + "b")
    return HttpResponse()

def in_group(request, name):
    start_both(name + "a", name + "b")
    time.sleep(WORK_SECONDS)
    return HttpResponse()

async def asynchronous(request, name):
    await Order.objects.acreate(id=name, cents=1)
    await asyncio.sleep(WORK_SECONDS)
    await astart(name + "a")
    await astart(name + "b")
    return HttpResponse()

def collect(request, name):
    gc.collect()  # under ASGI, only this closes the connections that CONN_MAX_AGE has kept
    return HttpResponse()

views = in_transaction, without_query, in_group, asynchronous, collect
urlpatterns = [path(f"{view.__name__}/<name>", view) for view in views]
"""
VIEWS = ("in_transaction", "without_query", "in_group", "asynchronous")
BURSTS = (VIEWS[:3], ("without_query",), ("asynchronous",), VIEWS)
"""The views that share each burst of requests."""
WEB = """
ALLOWED_HOSTS, ROOT_URLCONF = ["127.0.0.1"], "jobs.urls"
SEAPOST["MODULES"] = ()  # without the inboxes of the example
LOGGING = {
    "version": 1,
    "disable_existing_loggers": False,
    "handlers": {"all": {"class": "logging.StreamHandler"}},
    "loggers": {"django.request": {"handlers": ["all"]}},
}
"""
MODES = {"enqueue": "", "relay": PAGE["relay_settings"], "transport": PAGE["transport_settings"]}
SERVERS = {
    "gunicorn": "django.core.wsgi:get_wsgi_application() --bind=127.0.0.1:0 --preload --timeout=0 --no-control-socket",
    "uvicorn": "django.core.asgi:get_asgi_application --factory --host=127.0.0.1 --port=0 --no-access-log",
}
WORKER = ("-m", "django", "seapost_worker")
ROOMY = product(SERVERS, ("CONN_MAX_AGE", "pool"), ["roomy"], MODES)
SMALL = [(*one, "small", mode) for one in (("gunicorn", "CONN_MAX_AGE"), ("uvicorn", "pool")) for mode in MODES]


@contextmanager
def login(database, name, limit):
    """The environment of a process whose login may have so many connections."""
    admin, role = database.connect(autocommit=True), f"{name}_{database.name}"
    rights = (
        "seapost_producer, seapost_dispatcher, seapost_consumer, seapost_keeper, pg_read_all_data, pg_write_all_data"
    )
    admin.execute(f"create role {role} login password 'x' connection limit {limit} in role {rights}")
    try:
        yield {"DJANGO_SHOP_DSN": make_conninfo(database.dsn, user=role, password="x")}
    finally:
        admin.execute(f"drop role {role}")


@contextmanager
def process(site, *arguments, env=None):
    """A Python program of the project. SIGTERM ends its children too. A failing test shows what it printed."""
    env = site.env | {"PYTHONPATH": str(ROOT)} | (env or {})
    with Running(*arguments, folder=site.folder, env=env, program=Path(sys.executable)) as one:
        try:
            yield one
        except BaseException:
            sys.stderr.write("".join(one.stderr)[-4000:])
            one.signal(signal.SIGTERM)
            raise
        one.signal(signal.SIGTERM)
        one.finish(PATIENCE_SECONDS)


def logged(program, pattern):
    """Wait for a match in its log."""

    def look():
        assert program._process.poll() is None, f"it ended before it logged {pattern}"
        return re.search(pattern, "".join(program.stderr))

    return eventually(look, what=pattern, deadline_seconds=PATIENCE_SECONDS)


def answers(port, paths):
    """Send the requests at once, and count the status codes."""
    together = Barrier(len(paths))

    def get(path):
        with closing(HTTPConnection("127.0.0.1", port, timeout=PATIENCE_SECONDS)) as client:
            together.wait()
            client.request("GET", path)
            return client.getresponse().status

    with ThreadPoolExecutor(len(paths)) as threads:
        return Counter(threads.map(get, paths))


def load(port):
    """Send each burst, and return the names of the tasks that its requests have started."""
    names = []
    for number, views in enumerate(BURSTS):
        requests = {f"{number}.{place}": views[place % len(views)] for place in range(REQUESTS)}
        assert answers(port, ["/collect/all"]) == {200: 1}
        assert answers(port, [f"/{view}/{name}" for name, view in requests.items()]) == {200: REQUESTS}, views
        names += [name + letter for name in requests for letter in "ab"]
    return names


@pytest.mark.scenario(cases=1)
@pytest.mark.slow
@pytest.mark.req("DJG-01", "DJG-03", "DJG-05")
@pytest.mark.timeout(4 * PATIENCE_SECONDS)
@pytest.mark.parametrize(("server", "connections", "plan", "mode"), [*ROOMY, *SMALL])
def test_every_request_is_answered_and_every_task_runs_once(tmp_path, database, server, connections, plan, mode):
    """Each request starts two tasks. On the small plan, the site keeps one connection for `delay` in async code."""
    site, is_small, port = Site(tmp_path, database), plan == "small", free_port()
    broker = f"redis://:hunter2@127.0.0.1:{port}/0" if mode == "relay" else "memory://"
    settings = SETTINGS.replace(PAGE["relay_settings"], MODES[mode]) + WEB
    settings += f"CELERY_BROKER_URL, CELERY_DB_REUSE_MAX = {broker!r}, 1000\n"
    if connections == "pool":
        pool = {"min_size": 1, "max_size": SITE_CONNECTIONS - 1} if is_small else True
        settings += f"DATABASES['default'] |= {{'CONN_MAX_AGE': 0, 'OPTIONS': {{'pool': {pool}}}}}\n"
    app = {"enqueue": "", "relay": APP, "transport": re.sub(r', amqp="[^"]*"', "", APP)}[mode]
    site.write(settings, __init__=app, tasks=TASKS + (WITH_ENQUEUE if mode == "enqueue" else WITH_DELAY), urls=URLS)
    site.manage("migrate")
    command = ["-m", server, *SERVERS[server].split()]
    if server == "gunicorn":  # Celery has ten producers in each process
        command += [f"--threads={SITE_CONNECTIONS - 1}"] if is_small else ["--workers=2", "--threads=12"]

    with ExitStack() as services:
        of_site = of_worker = None
        if is_small:
            of_site = services.enter_context(login(database, "site", SITE_CONNECTIONS))
            of_worker = services.enter_context(login(database, "worker", 2 * WORKER_CONNECTIONS))
            of_worker["SEAPOST_DATABASE_CONNECTIONS_MAX"] = str(WORKER_CONNECTIONS)
        if mode == "relay":
            services.enter_context(redis(tmp_path, port))
        with ExitStack() as running:
            workers = [running.enter_context(process(site, *WORKER, env=of_worker)) for _ in range(1 + is_small)]
            if mode == "relay":
                running.enter_context(process(site, "-c", CELERY, "worker", "--pool=solo", "--without-mingle"))
            web = running.enter_context(process(site, *command, env=of_site))
            for worker in workers:
                logged(worker, "dispatcher.started")
            names = load(int(logged(web, r"http://127\.0\.0\.1:(\d+)")[1]))
            eventually_row(database.connect(autocommit=True), ENDED, deadline_seconds=PATIENCE_SECONDS)
            eventually(lambda: len(lines(site, "ran")) >= len(names), deadline_seconds=PATIENCE_SECONDS)
        if mode == "relay":  # a repeat that Celery's worker has not run is back in its queue
            with kombu.Connection(broker) as connection:
                assert kombu.Queue("celery")(connection.default_channel).get() is None

    assert sorted(lines(site, "ran")) == sorted(names)
    assert database.connect().execute("select count(*) from django_shop_invoice").fetchone() == (len(names),)
