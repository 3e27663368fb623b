"""Today's worker continues the jobs to which a release has given checkpoints, cancellations and stored options."""

import sys
from importlib.util import find_spec
from pathlib import Path

import pytest

from tests.compat import since
from tests.compat.installation import restored, unchanged
from tests.kit.commands import Running
from tests.kit.eventually import eventually

pytestmark = pytest.mark.parametrize("release", since("0.14.0"))

FACTS = ("seapost.outbox_events", "seapost.outbox_deliveries", "seapost.task_progress")
CURSOR = ["Zoë", 2**63]


def _finish(site):
    eventually(lambda: site.deliveries("postgres").keys().isdisjoint({"pending", "leased"}), deadline_seconds=60)


@pytest.mark.slow
@pytest.mark.req("TSK-10", "TSK-11", "DLV-27")
def test_stored_jobs_go_on_from_their_checkpoints_once_the_database_is_production(release):
    """No step is repeated, a cancelled job commits no further one, and a job with one attempt does not start again."""
    with restored("steps", release, is_paused=True) as site:
        with unchanged(site, ["postgres"], FACTS):
            site.run("seapost migrate --post --app jobs:queue")
        second, third = ({"next": number, "cursor": CURSOR} for number in (2, 3))
        assert site.run("python read.py").document == {
            "killed": ["running", second],
            "retrying": ["waiting", second],
            "paused": ["waiting", third],
            "cancelled-running": ["running", second],
            "cancelled-retrying": ["cancelled", second],
            "once": ["running", None],
        }

        with site.start("dispatch --app jobs:queue") as worker:
            worker.logged("dispatcher.database_held")
            assert len(site.rows("postgres", "select from notes")) == 12
            site.run("seapost restored production")
            _finish(site)

        finished, cancelled = ["killed", "retrying", "paused"], ["cancelled-running", "cancelled-retrying"]
        assert site.run("python read.py").document == {
            **{name: ["succeeded", repr(CURSOR)] for name in finished},
            **{name: ["cancelled", second] for name in cancelled},
            "once": ["failed", None],
        }
        assert dict(site.rows("postgres", "select name, array_agg(number order by number) from notes group by 1")) == {
            **{name: [0, 1, 2, 3, 4] for name in finished},
            **{name: [0, 1] for name in cancelled},
            "once": [0],
        }


@pytest.mark.scenario
@pytest.mark.req("DJG-07")
@pytest.mark.skipif(not (find_spec("django.tasks") or find_spec("django_tasks")), reason="needs Django's tasks")
def test_djangos_stored_jobs_keep_their_options_unique_keys_and_checkpoints(release):
    """The task has lost its `@options`, so the second and last attempt, and the failure task, come from the job."""
    with restored("django_options", release) as site:
        site.env["DJANGO_SETTINGS_MODULE"] = "settings"
        with unchanged(site, ["postgres"], FACTS):
            site.run("python -m django migrate")
            site.run("python -m django seapost migrate --post")
        waiting = {"statuses": ["READY", "READY"], "progress": 2, "holder": site.client["charge"]}
        assert site.run("python read.py").document == waiting

        with Running("-m", "django", "seapost_worker", folder=site.folder, env=site.env, program=Path(sys.executable)):
            _finish(site)

        ended = site.run("python read.py").document
        assert (ended["statuses"], ended["holder"]) == (["FAILED", "SUCCESSFUL"], None)
        texts = ["charge 7", "charge 7", "row 0", "row 1", "row 2", "row 3", "sorry 7"]
        assert site.rows("postgres", "select * from notes order by 1") == [(text, "request-1") for text in texts]
