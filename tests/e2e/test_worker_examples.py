"""The manual's separate workers, as printed, get SIGTERM during a job."""

import re
import signal

import pytest

from tests.e2e.test_framework_guides import Project
from tests.kit.documents import ROOT, blocks_of

DEPLOY = ROOT / "docs/basics/deploy.md"
SHOP = """
import multiprocessing, os, time
from concurrent.futures import ProcessPoolExecutor
import seapost

class Placed(seapost.Event, type="order.placed@1"): ...

application, billing, mail = seapost.Application("shop"), seapost.Inbox("billing"), seapost.Inbox("mail")
application.route(Placed, billing, mail)
billing.consumer(Placed)(lambda transaction, event: None)

jobs = seapost.Queue()

def work():
    with ProcessPoolExecutor(1, mp_context=multiprocessing.get_context("spawn")) as pool:
        print(pool.submit(str, "working").result())
    while not os.path.exists("finish"):
        time.sleep(0.01)
    print("finished")

mail.effect(Placed)(lambda event: work())
task = jobs.task(work)
"""
PLACE = """
import os, seapost, seapost.runtime, shop
seapost.runtime.migrate(os.environ["DATABASE_URL"], applications=[shop.application, shop.jobs])
with seapost.runtime.connect() as connection:
    seapost.append(connection, shop.Placed())
    shop.task.enqueue(connection)
"""
WATCHED = """
from sqlalchemy import event
event.listen(engine, "connect", lambda *_: print("opened"))
event.listen(engine, "engine_disposed", lambda *_: print("closed"))
"""


@pytest.fixture
def project(tmp_path, database):
    """Give a project with a waiting event and task. Each starts a child process, and waits for the file `finish`."""
    found = Project("", tmp_path, {"DATABASE_URL": database.url()})
    found.add({"shop.py": SHOP, "app/__init__.py": ""})
    found.add(dict.fromkeys(["handlers.py", "app/jobs.py"], "from shop import *"))
    found.python("-c", PLACE)
    return found


def stopped(project, database, *arguments, finishes, destination="mail"):
    """What the worker printed, and the status of the job's delivery."""
    with project.start(*arguments) as worker:
        worker.printed(lambda line: "working" in line)
        worker.signal(signal.SIGTERM)
        worker.logged("inbox.still_running")
        if finishes:
            (project.folder / "finish").touch()
        done = worker.finish()
    assert done.code == 0, done.stderr
    query = "select status from seapost.outbox_deliveries where destination = %s"
    [(status,)] = database.connect().execute(query, [destination])
    return done.stdout.split(), status


@pytest.mark.scenario
@pytest.mark.parametrize(
    ("row", "expected"), [(0, (["working"], "pending")), (1, (["working", "finished"], "acknowledged"))]
)
def test_the_deployment_page_hands_a_job_over_or_finishes_it(project, database, row, expected):
    """With each `drain_seconds` of its table."""
    name, value = re.findall(r"`(\w+_DRAIN_SECONDS)=(\d+)`", DEPLOY.read_text(encoding="utf-8"))[row]
    project.env[name] = value
    project.add({"worker.py": next(one.text for one in blocks_of(DEPLOY) if one.order == "file: worker.py")})
    assert stopped(project, database, "worker.py", finishes=bool(row)) == expected


@pytest.mark.scenario
def test_the_fastapi_worker_shuts_down_after_its_job(project, database):
    """Its start-up code runs first, and not again in the job's child."""
    for page in ("guides/fastapi.md", "reference/runtime.md"):
        project.page += (ROOT / "docs" / page).read_text(encoding="utf-8")
    project.add(
        project.blocks("with start-up and shutdown code") | {"app/db.py": project.blocks()["app/db.py"] + WATCHED}
    )
    expected = ["opened", "working", "finished", "closed"], "acknowledged"
    assert stopped(project, database, "-m", "app.worker", finishes=True, destination="queue-default") == expected
