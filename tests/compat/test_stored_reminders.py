"""Today's code continues a release's schedules, named events and tenant limits, whatever today's date."""

from datetime import UTC, datetime

import psycopg
import pytest

import seapost
from tests.compat import since
from tests.compat.installation import restored, unchanged
from tests.compat.reminders import worker
from tests.kit.eventually import eventually_async

TABLES = ("schedule", "named_event", "cancellation", "destination_setting", "delivery_attempt_finish")
FACTS = ("seapost.outbox_events", "seapost.outbox_deliveries", *(f"seapost.{name}" for name in TABLES))
DROPPED = ["tick_members"]
"""It only listed the routes that had scheduled runs, which their limit keys now tell."""
REASONS = "select error_message from seapost.delivery_attempt_finish where error_message is not null"


@pytest.mark.slow
@pytest.mark.parametrize("release", since("0.4.0"))
async def test_missed_ticks_and_waiting_events_come_once_and_cancelled_ones_never(release):
    """Names keep their meaning, the tenant at its limit goes on, and the reason of a rejection is still there."""
    now = datetime.now(UTC)
    months = [f"{year}-{month:02}" for year in range(2025, now.year + 1) for month in range(1, 13)]
    expected = [one for one in months if "2025-02" < one <= f"{now:%Y-%m}"]
    expected += ["at-limit", "leased", "replacement", "sent"]

    def sent():
        return sorted(text for (text,) in site.rows("outbox", "select text from sent"))

    with restored("reminders", release) as site:
        with unchanged(site, ["outbox"], FACTS, dropped=DROPPED):
            site.run("seapost migrate --post")
            site.run("seapost migrate --post --consumer")
        with psycopg.connect(site.dsn("outbox")) as connection:
            answers = [seapost.cancel(connection, name=name) for name in ("waiting", "cancelled", "sent")]
        assert answers == ["cancelled", "already_cancelled", "too_late"]

        async with worker(site):
            await eventually_async(lambda: len(sent()) >= len(expected), what="the reminders", deadline_seconds=60)

        assert sent() == expected
        assert site.rows("outbox", REASONS) == [("Zoë has no mailbox",)]
        assert site.rows("outbox", "select * from seapost.audit_places") == []
