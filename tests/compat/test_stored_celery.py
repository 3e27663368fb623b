"""Today's worker runs the messages that a release's Celery transport stored, under that release's settings."""

import json
import sys
from pathlib import Path

import pytest

from tests.compat import since
from tests.compat.installation import restored, unchanged
from tests.kit.commands import Running
from tests.kit.eventually import eventually

pytest.importorskip("celery")
pytest.importorskip("django_celery_results")
pytestmark = pytest.mark.req("DJG-03")

RETURNED = """select task_id, result from django_celery_results_taskresult
where status = 'SUCCESS' and length(task_id) < 36"""
"""Without the earlier steps of chains, whose IDs are UUIDs."""
ECHO = (
    r"(({'z': 1.0, 'a': [9223372036854775808, 'Zoë\x00']},), "
    "{'price': Decimal('1.10'), 'day': datetime.date(2025, 2, 1)})"
)


def _returned(site, **statuses):
    """Each call's value, once the deliveries have these statuses."""
    eventually(lambda: site.deliveries("postgres") == statuses, what=str(statuses), deadline_seconds=60)
    return {name: json.loads(value) for name, value in site.rows("postgres", RETURNED)}


@pytest.mark.slow
@pytest.mark.parametrize("release", since("0.8.0"))
def test_stored_messages_run_when_due_or_redelivered(release):
    """Arguments are exact, chains and retries go on, a distant countdown waits, and quarantine holds until asked."""
    with restored("celery", release) as site:
        site.env["DJANGO_SETTINGS_MODULE"] = "settings"
        with unchanged(site, ["postgres"], ("seapost.outbox_events", "seapost.outbox_deliveries")):
            site.run("python -m django migrate")
            site.run("python -m django seapost migrate --post")
        assert _returned(site, acknowledged=2, quarantined=1, pending=6) == {}
        assert "LookupError at jobs/tasks.py" in site.run("python -m django seapost delivery list").stdout

        with Running("-m", "django", "seapost_worker", folder=site.folder, env=site.env, program=Path(sys.executable)):
            expected = {"waiting": ECHO, "countdown": 3, "chain": "abcd", "begun-chain": "wxyz", "retrying": 1}
            assert _returned(site, acknowledged=10, quarantined=1, pending=1) == expected
            assert site.deliveries("postgres", "tasks-mail") == {"acknowledged": 2}

            site.run("python -m django seapost quarantine redeliver --destination tasks-default --case fix --yes")
            assert _returned(site, acknowledged=11, pending=1) == expected | {"quarantined": "repaired"}
