"""Today's worker runs the tasks that a release's `Queue` has stored."""

import pytest

from tests.compat import since
from tests.compat.installation import restored, unchanged
from tests.kit.eventually import eventually


@pytest.mark.slow
@pytest.mark.parametrize("release", since("0.12.0"))
def test_stored_tasks_keep_their_arguments_and_priorities(release):
    """The schedule ticks, a deferred task waits, and an atomic task's failure is rolled back."""
    with restored("queue", release) as site:
        with unchanged(site, ["postgres"], ("seapost.outbox_events", "seapost.outbox_deliveries")):
            site.run("seapost migrate --post --app jobs:queue")
        with site.start("dispatch --app jobs:queue"):
            finished = {"acknowledged": 7, "quarantined": 1, "pending": 1}
            eventually(lambda: site.deliveries("postgres") == finished, what="the tasks", deadline_seconds=60)

        assert site.rows("postgres", "select text from bookings") == [("atomic",)]
        notes = [text for (text,) in site.rows("postgres", "select text from notes order by id")]
        notes.remove("tick")
        bill = "{'total': Decimal('1.50')} 2025-01-02T00:00:00+00:00 {'z': 1.0, 'a': [9223372036854775808, 'Zoë']}"
        assert notes == ["priority 100", bill, "priority 0", "priority -1", "priority -100"]
