"""Under `delete_after_days`, waiting reminders hide nothing and raise no alert, and statistics keep no payload."""

from datetime import timedelta

import pytest

from seapost.runtime import Operator
from tests.db.retention.test_deletion import DAY, marked, run_pass
from tests.kit import old_events
from tests.kit.clock import Clock

pytestmark = pytest.mark.req("RET-05")

BEHIND = "select max(behind_seconds) from seapost.retention_status_v1()"


@pytest.mark.scenario
async def test_more_reminders_than_a_purge_can_carry_over(database, lean_kernel):
    """They keep their partition. The alert fires only once the passes stop."""
    kernel, clock = lean_kernel, Clock(lean_kernel.connection)
    kernel.route()
    run_pass(database)
    kernel.connection.execute(
        "create or replace function seapost.retention_stay_max() returns int language sql as 'select 10'"
    )
    reminders, due = old_events.envelopes(clock.now, 5_001), clock.now + timedelta(days=365)
    append = "select seapost.outbox_append_prepared_v4(%s, null, %s, null, null, null, null)"
    kernel.run(append, reminders, [due] * 5_001)
    clock.advance(60)
    kernel.append(marked(clock, "bad"))
    kernel.quarantine(*kernel.claim())
    kernel.append(marked(clock, "late"))
    clock.advance(45 * DAY)
    assert kernel.value(BEHIND) > 3 * DAY
    run_pass(database)
    assert kernel.value(BEHIND) == 0
    overdue = (await Operator(database.dsn).status()).overdue
    assert [line.split(",")[0] for line in overdue] == [
        "1+ overdue events",
        "5000+ waiting events",
        "1+ overdue events",
    ]
    clock.advance(4 * DAY)
    assert kernel.value(BEHIND) == 4 * DAY


def test_analyze_keeps_no_payload(database, lean_kernel):
    """Neither of the partitioned table nor of a partition that maintenance has added."""
    kernel, clock = lean_kernel, Clock(lean_kernel.connection)
    kernel.route()
    run_pass(database)
    clock.advance(45 * DAY)
    kernel.append(*old_events.envelopes(clock.now, 20))
    kernel.connection.execute("analyze seapost.event")
    tables = "select count(*) from pg_stats where schemaname = 'seapost' and attname = %s"
    assert [kernel.value(tables, column) for column in ("aggregate_id", "envelope")] == [2, 0]
