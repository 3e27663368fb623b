"""The spare connection of `delay` ends by itself, and holds up no caller for ever."""

import pytest

from tests.django_tasks.test_celery_callers import HEAD
from tests.django_tasks.test_celery_relay import APP, SETTINGS, TASKS
from tests.django_tasks.test_celery_table import SOCKETS
from tests.django_tasks.test_task_logs import MIGRATE

pytestmark = pytest.mark.req("DJG-03")

START = """
import threading
from django.core.signals import request_finished, request_started
from django.db.backends.signals import connection_created
from seapost.django._celery import spare
from tests.kit.eventually import eventually
from tests.kit.proxy import Proxy, Way

connection.close()
proxy = Proxy.before_database(os.environ["DJANGO_SHOP_DSN"]).__enter__()
connection.settings_dict.update(HOST="127.0.0.1", PORT=proxy.port, OPTIONS={"sslmode": "disable"})

def call(_=None):
    note.delay("ran")

async def in_loop():
    call()

def left():
    return sockets(), [one.name for one in threading.enumerate() if one.name.startswith("seapost")]
"""
ENDS = """
for lone in (call, lambda: asyncio.run(in_loop())):
    lone()
    assert left() == (0, [])
    time.sleep(spare.IDLE_SECONDS + 0.1)

spare.IDLE_SECONDS = 600
before = proxy.connections
request(), asyncio.run(view()), asyncio.run(view())
assert (proxy.connections - before, left()) == (2, (1, ["seapost-spare"]))
spare.IDLE_SECONDS = 0.1
call()
eventually(lambda: left() == (0, []))
assert stored() == 12
"""
KEPT = """
spare.IDLE_SECONDS, spare.ANSWER_SECONDS = 600, 0.5
call(), call()
proxy.hold(Way.DOWN)  # the server commits, and its answer is lost
proxy.forget()
with ThreadPoolExecutor(6) as threads:
    [*threads.map(call, range(6))]
assert (stored(), sockets()) == (8, 1)
"""
NEW = """
def silence(**_):
    if silent:
        silent.pop()
        proxy.hold()
        proxy.forget()
connection_created.connect(silence)
spare.IDLE_SECONDS, spare.ANSWER_SECONDS = 0, 0.25
silent = [1, 2]
asyncio.run(in_loop())
assert (silent, stored()) == ([], 1)
silent = [1, 2]
with ThreadPoolExecutor(6) as threads:
    [*threads.map(call, range(6))]
assert (silent, stored()) == ([], 7)
"""
LOCKED = """
spare.ANSWER_SECONDS, seen = 0.5, set()
def one_has_ended():
    seen.update(waiting := set(outside.execute("select pid " + APPENDED + " and wait_event_type = 'Lock'")))
    return seen - waiting
with ThreadPoolExecutor(1) as thread, psycopg.connect(os.environ["DJANGO_SHOP_DSN"]) as migration:
    migration.execute("lock seapost.outbox_events")
    result = thread.submit(call)
    eventually(one_has_ended)
    assert not result.done()
result.result()
eventually(lambda: not appenders())  # the session that was cut has run its statement too
assert stored() == 1
"""
UNREACHABLE = """
spare.CONNECT_SECONDS = 2
proxy.hold()
with ThreadPoolExecutor(12) as threads:
    calls = [threads.submit(call) for _ in range(12)]
assert {type(one.exception()).__name__ for one in calls} == {"OperationalError"}
assert proxy.connections < 12
proxy.release()
call()
assert stored() == 1
"""
FORK = """
def session():
    return connection.cursor().execute("select pg_backend_pid()").fetchone()
request_started.send(None)
call()
assert connection.connection is not None
parent = session()
if (child := os.fork()) == 0:
    try:
        call()
        record("child", (connection.connection is None, session() == parent))
        connection.close()
    finally:
        os._exit(0)
os.waitpid(child, 0)
assert (open("child").read(), session(), stored()) == ("(True, False)\\n", parent, 2)
request_finished.send(None)
connection.close()
call()
assert connection.connection is None
"""
CASES = [
    pytest.param(ENDS, id="a lone call leaves nothing, and a burst ends", marks=pytest.mark.slow),
    pytest.param(NEW, id="a new connection is silent", marks=pytest.mark.slow),
    pytest.param(KEPT, id="a kept connection loses an answer", marks=pytest.mark.scenario),
    pytest.param(LOCKED, id="a lock is awaited without piling up sessions", marks=pytest.mark.scenario),
    pytest.param(UNREACHABLE, id="waiting callers share a timeout", marks=pytest.mark.scenario),
    pytest.param(FORK, id="a view's child has its own session", marks=pytest.mark.scenario),
]


@pytest.mark.scenario(cases=1)
@pytest.mark.parametrize("case", CASES)
def test_the_spare_connection(site, case):
    """Each call that returns has stored one task."""
    script = MIGRATE + HEAD + SOCKETS + START + case + "print('passed')"
    site.write(SETTINGS + "CELERY_BROKER_URL = 'memory://'\n", __init__=APP, tasks=TASKS, script=script)
    assert "passed" in site.manage("shell", "-c", "import jobs.script")
