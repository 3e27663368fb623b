"""A release's Django project runs unchanged: the backend's path, its `OPTIONS` and the tasks that it stored."""

import sys
from importlib.util import find_spec
from pathlib import Path

import pytest

from tests.compat import since
from tests.compat.installation import restored, unchanged
from tests.kit.commands import Running
from tests.kit.eventually import eventually

QUARANTINED = "select attempt_count from seapost.outbox_deliveries where status = 'quarantined'"


@pytest.mark.skipif(not (find_spec("django.tasks") or find_spec("django_tasks")), reason="needs Django's tasks")
@pytest.mark.parametrize("release", since("0.6.0"))
def test_stored_tasks_run_under_the_released_options(release):
    """Arguments are exact, the schedule ticks, and the atomic queue rolls a failure back on both attempts."""
    with restored("tasks", release) as site:
        site.env["DJANGO_SETTINGS_MODULE"] = "settings"
        with unchanged(site, ["postgres"], ("seapost.outbox_events", "seapost.outbox_deliveries")):
            site.run("python -m django migrate")
            site.run("seapost migrate --post")

        with Running("-m", "django", "seapost_worker", folder=site.folder, env=site.env, program=Path(sys.executable)):
            finished = {"acknowledged": 3, "quarantined": 1, "pending": 1}
            eventually(lambda: site.deliveries("postgres") == finished, what="the tasks", deadline_seconds=60)

        notes = sorted(text for (text,) in site.rows("postgres", "select text from notes"))
        assert notes == ["'atomic'", "'tick'", "{'z': 1.0, 'a': [9223372036854775808, 'Zoë']}"]
        assert site.rows("postgres", QUARANTINED) == [(2,)]
