"""The manual's separate workers, as printed, get SIGTERM during a job."""

import re
import signal

import pytest

from tests.e2e.test_framework_guides import Project
from tests.kit.documents import ROOT

DEPLOY = ROOT / "docs/tasks/deploying.md"
SHOP = """
import multiprocessing, os, time
from concurrent.futures import ProcessPoolExecutor
import seapost

jobs = seapost.Queue()

def work():
    with ProcessPoolExecutor(1, mp_context=multiprocessing.get_context("spawn")) as pool:
        print(pool.submit(str, "working").result())
    while not os.path.exists("finish"):
        time.sleep(0.01)
    print("finished")

task = jobs.task(work)
"""
PLACE = """
import os, seapost, seapost.runtime, shop
seapost.runtime.migrate(os.environ["DATABASE_URL"], applications=[shop.jobs])
with seapost.runtime.connect() as connection:
    shop.task.enqueue(connection)
"""
WATCHED = """
from sqlalchemy import event
event.listen(engine, "connect", lambda *_: print("opened"))
event.listen(engine, "engine_disposed", lambda *_: print("closed"))
"""


@pytest.fixture
def project(tmp_path, database):
    """Give a project with a waiting job, which starts a child process, and waits for the file `finish`."""
    found = Project("", tmp_path, {"DATABASE_URL": database.url()})
    found.add({"shop.py": SHOP, "app/__init__.py": ""})
    found.add({"app/jobs.py": "from shop import *"})
    found.python("-c", PLACE)
    return found


def stopped(project, database, *, finishes):
    """What the worker printed, and the status of the job's delivery."""
    with project.start("-m", "app.worker") as worker:
        worker.printed(lambda line: "working" in line)
        worker.signal(signal.SIGTERM)
        worker.logged("inbox.still_running")
        if finishes:
            (project.folder / "finish").touch()
        done = worker.finish()
    assert done.code == 0, done.stderr
    [(status,)] = database.connect().execute("select status from seapost.outbox_deliveries")
    return done.stdout.split(), status


@pytest.mark.scenario
@pytest.mark.parametrize(
    ("row", "expected"), [(0, (["working"], "pending")), (1, (["working", "finished"], "acknowledged"))]
)
def test_the_deployment_page_hands_a_job_over_or_finishes_it(project, database, row, expected):
    """With each `drain_seconds` of its table."""
    project.page = DEPLOY.read_text(encoding="utf-8")
    name, value = re.findall(r"`(\w+_DRAIN_SECONDS)=(\d+)`", project.page)[row]
    project.env[name] = value
    project.add(project.blocks())
    assert stopped(project, database, finishes=bool(row)) == expected


@pytest.mark.scenario
def test_the_worker_with_an_initializer_runs_its_job_in_a_child(project, database):
    """The child imports the worker's module, and starts no second worker."""
    project.page = (ROOT / "docs/tasks/timeouts.md").read_text(encoding="utf-8")
    (project.folder / "shop.py").write_text(SHOP.replace("jobs.task(work)", "jobs.task(process=True)(work)"))
    project.add(project.blocks("with an initializer"))
    assert stopped(project, database, finishes=True) == (["working", "finished"], "acknowledged")


@pytest.mark.scenario
def test_the_fastapi_worker_shuts_down_after_its_job(project, database):
    """Its start-up code runs first, and not again in the job's child."""
    for page in ("start/fastapi.md", "reference/runtime.md"):
        project.page += (ROOT / "docs" / page).read_text(encoding="utf-8")
    project.add(
        project.blocks("with start-up and shutdown code") | {"app/db.py": project.blocks()["app/db.py"] + WATCHED}
    )
    expected = ["opened", "working", "finished", "closed"], "acknowledged"
    assert stopped(project, database, finishes=True) == expected
