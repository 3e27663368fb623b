"""Today's worker runs the tasks that a release stored in its encodings for large arguments and other scripts."""

import json
import sys
from pathlib import Path

import pytest

from tests.compat import since
from tests.compat.installation import restored
from tests.kit.commands import Running
from tests.kit.eventually import eventually

pytest.importorskip("celery")
pytest.importorskip("django_celery_results")
pytest.importorskip("django_tasks")
pytestmark = pytest.mark.req("DJG-01", "DJG-03")


@pytest.mark.scenario
@pytest.mark.parametrize("release", since("0.10.0"))
def test_the_tasks_get_their_arguments_and_keep_their_names(release):
    """A compressed message of Celery's, arguments that are packed as one value, and a name in Punycode."""
    with restored("encodings", release) as site:
        site.env["DJANGO_SETTINGS_MODULE"] = "settings"
        site.run("python -m django migrate")
        site.run("python -m django seapost migrate --post")
        assert "発送" in site.run("python -m django seapost delivery list").stdout
        with Running("-m", "django", "seapost_worker", folder=site.folder, env=site.env, program=Path(sys.executable)):
            eventually(lambda: site.deliveries("postgres") == {"acknowledged": 3}, deadline_seconds=60)

        [(counted,)] = site.rows("postgres", "select result from django_celery_results_taskresult")
        assert json.loads(counted) == dict.fromkeys("Zoë", 500_000)
        returned = site.rows("postgres", "select value::text from seapost.task_result")
        assert {json.loads(one) for (one,) in returned} == {50_000.0, "東京"}
