"""A release's Django project runs unchanged: the backend's path, its `OPTIONS`, and its stored tasks and results."""

import sys
from importlib.util import find_spec
from pathlib import Path

import pytest

from tests.compat import since
from tests.compat.installation import restored, unchanged
from tests.kit.commands import Running
from tests.kit.eventually import eventually

pytestmark = pytest.mark.skipif(
    not (find_spec("django.tasks") or find_spec("django_tasks")), reason="needs Django's tasks"
)
QUARANTINED = "select attempt_count from seapost.outbox_deliveries where status = 'quarantined'"


def _worker(site):
    return Running("-m", "django", "seapost_worker", folder=site.folder, env=site.env, program=Path(sys.executable))


@pytest.mark.slow
@pytest.mark.parametrize("release", since("0.6.0"))
def test_stored_tasks_run_under_the_released_options(release):
    """Arguments are exact, the schedule ticks, and the atomic queue rolls a failure back on both attempts."""
    with restored("tasks", release) as site:
        site.env["DJANGO_SETTINGS_MODULE"] = "settings"
        with unchanged(site, ["postgres"], ("seapost.outbox_events", "seapost.outbox_deliveries")):
            site.run("python -m django migrate")
            site.run("seapost migrate --post")

        with _worker(site):
            finished = {"acknowledged": 3, "quarantined": 1, "pending": 1}
            eventually(lambda: site.deliveries("postgres") == finished, what="the tasks", deadline_seconds=60)

        notes = sorted(text for (text,) in site.rows("postgres", "select text from notes"))
        assert notes == ["'atomic'", "'tick'", "{'z': 1.0, 'a': [9223372036854775808, 'Zoë']}"]
        assert site.rows("postgres", QUARANTINED) == [(2,)]


def _results(site, script="read.py"):
    """What the script says of each stored task, by its name in the bundle."""
    ids = site.client["ids"]
    return dict(zip(ids, site.run(f"python {script} {' '.join(ids.values())}").document, strict=True))


@pytest.mark.slow
@pytest.mark.parametrize("release", since("0.7.0"))
def test_stored_results_read_as_they_did_and_unfinished_tasks_get_theirs(release):
    """Values, reasons for missing values, errors and times are the same after the migration, and after more work."""
    with restored("results", release) as site:
        site.env["DJANGO_SETTINGS_MODULE"] = "settings"
        with unchanged(site, ["postgres"], ("seapost.outbox_deliveries", "seapost.task_result")):
            site.run("python -m django migrate")
            site.run("python -m django seapost migrate --post")
        released = site.client["results"]
        assert {one["status"] for one in released.values()} == {"READY", "RUNNING", "SUCCESSFUL", "FAILED"}
        assert _results(site) == released

        with _worker(site):
            finished = {"acknowledged": 9, "quarantined": 2}
            eventually(lambda: site.deliveries("postgres") == finished, what="the tasks", deadline_seconds=60)

        changed = {
            name: (one["status"], one["value"], one["attempts"], [path for path, _ in one["errors"]])
            for name, one in _results(site).items()
            if one != released[name]
        }
        assert changed == {
            "retrying": ("SUCCESSFUL", "2", 2, ["builtins.LookupError"]),
            "running": ("SUCCESSFUL", "'resumed'", 2, ["builtins.Exception"]),
            "waiting": ("SUCCESSFUL", "'later'", 1, []),
        }


@pytest.mark.slow
@pytest.mark.skipif(not find_spec("django.tasks"), reason="the backport's tasks cannot be pickled")
@pytest.mark.parametrize("release", since("0.8.0"))
def test_pickled_results_load(release):
    """A cache outlasts an upgrade, and its pickles name the classes of a result and of a missing value."""
    with restored("pickles", release) as site:
        site.env["DJANGO_SETTINGS_MODULE"] = "settings"
        site.run("python -m django migrate")
        site.run("python -m django seapost migrate --post")
        assert _results(site, "load.py") == site.client["results"]
