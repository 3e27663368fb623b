"""The manual's task for an agent, with the real pydantic-ai and a real worker, pays once for each round.

OceanWay runs from `.venv`. Each fault in `SHOP` happens once, in the first task.
"""

import os
import subprocess
import sys
from contextlib import ExitStack
from decimal import Decimal
from http.server import ThreadingHTTPServer
from pathlib import Path
from tempfile import TemporaryDirectory
from threading import Thread

import psycopg

from packages.oceanway.tests.kit.recipes import agent_recipe
from tests.providers import answers, frameworks
from tests.providers.sdks import LOST, UPCOMING, Provider
from tests.providers.server import SERVER, running, start, until

WORKER = Path(sys.executable).parent / "seapost"
ROUND = Decimal("0.003")
STATES = {"acknowledged": "succeeded", "quarantined": "failed", "waiting": "waiting"}
SETTINGS = "[destinations.queue-default]\nlease_seconds = 6\nbackoff_max_seconds = 1\n"
SHOP = """
import os
import signal
from pathlib import Path
from threading import Timer

import psycopg
from pydantic_ai.messages import ModelMessagesTypeAdapter
from pydantic_ai.models.openai import OpenAIResponsesModel


def fail_once(name, kill, kind=ConnectionError):
    if not Path(name).exists():
        Path(name).touch()
        if kill:
            os.kill(os.getpid(), 9)
        raise kind(name)


class Model(OpenAIResponsesModel):
    async def request(self, messages, *arguments):
        if len(messages) == 3:
            fail_once("unreachable", kill=False)
        response = await super().request(messages, *arguments)
        if not Path("outage").exists():  # longer than a client retries by default
            Path("outage").touch()
            os.kill(int(os.environ["SERVER_PID"]), signal.SIGSTOP)
            Timer(32, os.kill, (int(os.environ["SERVER_PID"]), signal.SIGCONT)).start()
        if len(messages) == 3:
            fail_once("in the second round", kill=True)
            fail_once("too slow", kill=False, kind=TimeoutError)
        return response


assistant.model = Model(assistant.model.model_name, provider=provider)
assistant.tool_plain(name="clock")(lambda: "noon")


async def load_checkpoint(key):
    return ModelMessagesTypeAdapter.validate_json(Path(key).read_bytes()) if Path(key).exists() else None


async def save_checkpoint(key, messages):
    fail_once("the database is away", kill=False, kind=psycopg.OperationalError)
    if len(messages) == 6:
        fail_once("before the last checkpoint", kill=False)
    Path(key).write_bytes(ModelMessagesTypeAdapter.dump_json(messages))
    if len(messages) == 6:
        fail_once("after the last checkpoint", kill=False)
"""
ENQUEUE = "import shop, seapost.runtime as r\nwith r.connect() as c: shop.ask.enqueue(c, 'acme', 'q')"
DSN = "import pathlib, seapost.database as d\nprint(d.EmbeddedServer(pathlib.Path.cwd() / '.oceanway/postgres').dsn())"


def _run_task(connection, options):
    """Enqueue the task, restart its worker whenever it dies, and return how the task has ended."""
    subprocess.run([sys.executable, "-c", ENQUEUE], check=True, **options)
    query = """select case when status = 'pending' and available_at > now() + interval '50 minutes' then 'waiting'
        else status::text end from seapost.outbox_deliveries order by event_id desc limit 1"""

    def ended():
        return STATES.get(connection.execute(query).fetchone()[0])

    for _ in range(3):
        with running([WORKER, "dispatch", "--app", "shop:jobs"], **options) as worker:
            until(lambda: ended() or worker.poll() is not None)
        if ended():
            break
    return ended()


def _cases(folder, url, stack):
    server, client, options = start(folder, stack)
    client.create_account("acme")
    client.top_up("acme", "0.90", reference="first")  # not enough for two holds
    client.publish_prices("large-model", {"input_tokens": 1, "output_tokens": 10}, per=10**6)
    dsn = subprocess.check_output([SERVER / "python", "-c", DSN], cwd=folder, text=True).strip()
    connection = stack.enter_context(psycopg.connect(dsn, autocommit=True))
    options["env"] = os.environ | {"SEAPOST_DATABASE_DSN": dsn, "SERVER_PID": str(server.pid)}
    options["env"] |= {"OPENAI_BASE_URL": url, "OPENAI_API_KEY": "local"}
    (folder / "seapost.toml").write_text(SETTINGS)
    (folder / "shop.py").write_text(agent_recipe() + SHOP)
    subprocess.run([WORKER, "migrate", "--app", "shop:jobs"], check=True, **options)

    def books(state):
        causes = sorted(one.error.partition(":")[0] for one in client.list_runs(state="expired").runs)
        return state, len(UPCOMING), client.account("acme").charged, client.account("acme").reserved, causes

    listed = ["expired", *["unanswered"] * 3]  # the kill; no connection, a timeout and a lost answer
    UPCOMING.extend([frameworks.CALLS] * 4 + [LOST] + [frameworks.SAYS] * 3)
    yield "failures and a kill", books(_run_task(connection, options)), ("succeeded", 1, 4 * ROUND, 0, listed)
    UPCOMING.clear()
    filtered = {"status": "incomplete", "incomplete_details": {"reason": "content_filter"}, "output": []}
    UPCOMING.extend([frameworks.SAYS | filtered] * 2)
    yield "a content filter", books(_run_task(connection, options)), ("failed", 1, 5 * ROUND, 0, listed)
    UPCOMING.clear()
    UPCOMING.extend([frameworks.response(answers.SEARCH)] * 2)
    right = "failed", 1, 5 * ROUND, Decimal("0.5"), [*listed, "unpriced"]
    yield "an unpriced search", books(_run_task(connection, options)), right
    yield "no funds", books(_run_task(connection, options)), ("waiting", *right[1:])
    UPCOMING.clear()


def check():
    """Yield a description of each wrong result."""
    with ExitStack() as stack:
        folder = Path(stack.enter_context(TemporaryDirectory()))
        server = stack.enter_context(ThreadingHTTPServer(("127.0.0.1", 0), Provider))
        Thread(target=server.serve_forever, daemon=True).start()
        stack.callback(server.shutdown)
        cases = list(_cases(folder, f"http://127.0.0.1:{server.server_port}", stack))
    yield from (
        f"agent in a task, {name}: {found} instead of {right}" for name, found, right in cases if found != right
    )
    sys.stdout.write(f"Agent in a task: {len(cases)} cases\n")
