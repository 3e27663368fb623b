"""After a rollback, the last release's worker knows no groups, and still runs no follow-up early."""

import pytest

from tests.compat.installation import empty
from tests.compat.rolling.deployments import Release
from tests.kit.eventually import eventually
from tests.kit.fleet import PRELUDE
from tests.kit.tree import ROOT

JOBS = """
jobs = seapost.Queue()

@jobs.task
def part():
    wait("finish")
    note("member")

@jobs.task(priority=5)
def summary():
    note("follow-up")
"""
ENQUEUE = """
from jobs import *
from seapost.runtime import connect

with connect() as connection:
    jobs.enqueue_all(connection, [part.event()] * 2, on_end=summary.event())
"""


@pytest.mark.scenario
@pytest.mark.req("TSK-35")
def test_the_last_release_holds_and_releases_a_follow_up(last_release):
    """Also after its own `migrate`, which a deployment runs."""
    with empty() as site:
        (site.folder / "jobs.py").write_text(PRELUDE + JOBS, encoding="utf-8")
        (site.folder / "enqueue.py").write_text(ENQUEUE, encoding="utf-8")
        site.env |= {"SEAPOST_DATABASE_DSN": site.dsn()}
        old, new = Release(site, last_release), Release(site, ROOT)
        for release in old, new:
            release.run("seapost migrate --app jobs:jobs")
        new.run("enqueue.py")
        old.run("seapost migrate --app jobs:jobs")
        with old.running("seapost dispatch --app jobs:jobs"):
            eventually(lambda: site.rows("postgres", "select 1 from seapost.waiting_follow_ups"), deadline_seconds=60)
            (site.folder / "finish").touch()
            eventually(lambda: site.deliveries("postgres") == {"acknowledged": 3}, deadline_seconds=60)
        assert (site.folder / "notes").read_text().split() == ["member", "member", "follow-up"]
