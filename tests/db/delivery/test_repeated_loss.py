"""A job that kills its worker backs off, is named, and uses up no attempts of its neighbours (F20)."""

from datetime import timedelta

import pytest
from psycopg.types.json import Jsonb

from tests.kit.builders import BILLING, PLACED, SEARCH, SHIPPED
from tests.kit.commands import seapost

pytestmark = pytest.mark.req("F20", "CLM-07")
SECOND = timedelta(seconds=1)
RELEASE = """select seapost.delivery_retry_v3(%s, array[%s], array[%s::bigint], array[%s], '{0}', '{worker_stopped}',
    '{null}', '{f}', '{f}', null, null, '{none}')"""


def recover(kernel, clock, backoff=None):
    """The events that were lost again, a second later."""
    clock.advance(1)
    rows = kernel.rows(
        "select unnest(lost_again) from seapost.delivery_recover_v2(1000, '0', %s)", Jsonb(backoff or {})
    )
    return {event_id for (event_id,) in rows}


@pytest.mark.parametrize(
    ("backoff", "longest"), [({}, (0, 120, 240)), ({BILLING: {"base": 10, "max": 25}}, (0, 20, 25))]
)
def test_from_the_second_loss_deliveries_are_spread_widely(kernel, clock, backoff, longest):
    """The first takeover has no delay."""
    ids = set(kernel.append_new(PLACED, 100))
    for seconds in longest:
        assert len(kernel.claim(limit=10_000, lease=SECOND, suspects=seconds > 0)) == 100
        assert recover(kernel, clock, backoff) == (ids if seconds else set())
        due = kernel.row("select min(available_at), max(available_at) from seapost.outbox_deliveries")
        first, last = ((at - clock.now).total_seconds() for at in due)
        assert 0 <= first <= 0.2 * seconds <= 0.8 * seconds <= last <= seconds
        clock.advance(seconds)


@pytest.mark.parametrize(("neighbours_worker", "failures"), [("one", (*[0] * 9, 1, 2)), ("another", (1, 2, 3))])
def test_jobs_that_die_together_count_no_failure_before_the_tenth_loss(kernel, clock, neighbours_worker, failures):
    """Each was claimed alone, and their leases expire at different times."""
    kernel.append_new(SHIPPED)
    for lost, expected in enumerate(failures):
        kernel.claim(BILLING, owner=f"one-{lost}", lease=SECOND, suspects=lost > 0)
        kernel.claim(SEARCH, owner=f"{neighbours_worker}-{lost}", lease=2 * SECOND, suspects=lost > 0)
        recover(kernel, clock)
        recover(kernel, clock)
        assert kernel.rows("select failure_count from seapost.outbox_deliveries") == [(expected,)] * 2
        clock.advance(300)


@pytest.mark.parametrize("last_to_expire", ["killer", "neighbour"])
def test_only_the_job_that_was_lost_most_often_counts_a_failure(kernel, clock, last_to_expire):
    """The neighbour misses only the first death. Both are claimed alone, and their leases expire at different times."""
    [killer], failures = kernel.append_new(), []
    for death in range(6):
        leases = {"killer": SECOND, "neighbour": SECOND, last_to_expire: 2 * SECOND}
        [claim] = kernel.claim(BILLING, limit=1, owner=f"w{death}", lease=leases["killer"], suspects=death > 0)
        assert claim.fence.event_id == killer
        if death == 1:
            kernel.route("2", {PLACED: [SEARCH]})
            kernel.append_new()
        kernel.claim(SEARCH, owner=f"w{death}", lease=leases["neighbour"], suspects=death > 1)
        recover(kernel, clock)
        recover(kernel, clock)
        failures.append(dict(kernel.rows("select destination, failure_count from seapost.outbox_deliveries")))
        clock.advance(300)
    assert [one[BILLING] for one in failures] == [1, 1, 2, 3, 4, 5]
    assert failures[-1][SEARCH] == 0


@pytest.mark.scenario
def test_status_names_the_event_while_it_waits_and_while_it_runs(kernel, clock, each_guard_database, tmp_path):
    """One loss is an ordinary crash."""
    [event_id] = kernel.append_new()

    def is_named():
        kernel.rows("select seapost.dispatcher_report_v1(%s, 'w', 'h', 1, 4, 'running', 0, 0, '{}', null)", BILLING)
        found = seapost("status", "--json", "--dsn", each_guard_database.dsn, folder=tmp_path).stdout
        assert BILLING in found
        return f"times in a row during {PLACED} {event_id}" in found

    for is_again in (False, True):
        kernel.claim(lease=SECOND, suspects=is_again)
        recover(kernel, clock)
        assert is_named() == is_again
    clock.advance(120)
    [claim] = kernel.claim(suspects=True)
    clock.advance(10)
    assert is_named()
    kernel.rows(RELEASE, BILLING, event_id, claim.fence.attempt_id, claim.fence.token)  # a deployment releases it
    assert is_named()
    [claim] = kernel.claim(suspects=True)
    kernel.acknowledge(claim)
    assert not is_named()
