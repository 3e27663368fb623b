"""A schedule's runs stay apart while its database is upgraded under the last release's worker."""

import pytest

from tests.compat.installation import empty
from tests.compat.rolling.deployments import Release
from tests.kit.eventually import eventually
from tests.kit.fleet import PRELUDE
from tests.kit.tree import ROOT

TASKS = """
jobs = seapost.Queue()

@jobs.task
def bill():
    note("start")
    wait("upgraded")
    time.sleep(0.1)
    note("end")

jobs.periodic("bill", "0 0 1 1 *", bill.event())
"""
MISS = "update seapost.schedule set next_at = next_at - interval '3 years' returning 1"
BLOCKED = "select count(*) from seapost.delivery_ready where blocked"


@pytest.mark.scenario
@pytest.mark.req("PER-01", "TSK-28")
def test_a_running_and_two_waiting_runs_live_through_the_migration(last_release):
    """`doctor` only warns of the table that `--post` drops."""
    with empty() as site:
        old, new, notes = Release(site, last_release), Release(site, ROOT), site.folder / "notes"
        site.env["SEAPOST_DATABASE_DSN"] = site.dsn()
        (site.folder / "app.py").write_text(PRELUDE + TASKS)
        old.run("seapost migrate --app app:jobs")
        site.rows("postgres", MISS)
        with old.running("seapost dispatch --app app:jobs"):
            eventually(lambda: notes.exists() and site.rows("postgres", BLOCKED) == [(2,)], deadline_seconds=60)
            new.run("seapost migrate --app app:jobs")
            assert "table schedule_turn is obsolete" in new.run("seapost doctor").stdout
            eventually(lambda: site.rows("postgres", BLOCKED) == [(2,)], deadline_seconds=60)
            (site.folder / "upgraded").touch()
            eventually(lambda: site.deliveries("postgres") == {"acknowledged": 3}, deadline_seconds=60)
        assert notes.read_text().split() == ["start", "end"] * 3
        new.run("seapost migrate --post --app app:jobs")
        assert "obsolete" not in new.run("seapost doctor").stdout
