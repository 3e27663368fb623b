"""Delayed delivery, pause and retry now."""

from datetime import timedelta

import pytest

from tests.kit.clock import Clock
from tests.kit.kernel import refused
from tests.kit.ordering import blocked, revisions, set_ordered, take

HOUR = timedelta(hours=1)
STATUS = (
    "select pending, due, scheduled, oldest_created_at from seapost.destination_status where destination = 'billing'"
)


def _delay(kernel, names, until):
    envelopes = revisions(names)
    kernel.run("select seapost.outbox_append_v2(%s, %s)", envelopes, [until] * len(envelopes))


@pytest.mark.req("DLY-01")
def test_a_delayed_delivery_is_no_backlog_until_its_time(kernel, clock):
    """It passes backpressure and has no age; once due it counts, even while no dispatcher runs."""
    due = clock.now + HOUR
    kernel.run("select seapost.backpressure_set_v1('billing', 2, 'refuse', 0, 'ada')")
    _delay(kernel, "a1 b1 c1", due)
    assert kernel.row(STATUS) == (0, 0, 3, None)
    _delay(kernel, "d1", clock.now - HOUR)
    clock.advance(3599)
    take(kernel, "d1")
    clock.advance(2)
    assert kernel.row(STATUS) == (3, 3, 0, due)
    with refused("SP024"):
        kernel.append_new(count=2)
    kernel.retry(*take(kernel, "a1 b1 c1", low=clock.now))
    assert kernel.row(STATUS) == (3, 3, 0, due)
    assert kernel.count("delivery join seapost.event using (event_id, created_at)") == 4  # as proofs require
    with refused("SP013", "not_before", "10 years"):
        _delay(kernel, "e1", due.replace(year=9999))


@pytest.mark.req("DLY-01", "KEY-02")
def test_a_delay_keeps_the_order_of_its_key(lean_kernel):
    """Later revisions wait for a delayed one, and a delayed one waits for earlier ones."""
    kernel, clock = lean_kernel, Clock(lean_kernel.connection)
    set_ordered(kernel)
    _delay(kernel, "a1 b2 c1", clock.now + HOUR)
    kernel.append(*revisions("a2 b1"))
    running = take(kernel, "b1")
    assert blocked(kernel) == [("order/a", 1, "scheduled", None, 1)]
    clock.advance(3600)
    kernel.acknowledge(*take(kernel, "a1 c1"), *running)
    take(kernel, "a2 b2")


@pytest.mark.req("DST-02")
def test_retry_now_ends_only_backoff(lean_kernel):
    """For one event or all; delays, order and failure counts stay."""
    kernel, clock = lean_kernel, Clock(lean_kernel.connection)
    set_ordered(kernel)
    kernel.append(*revisions("a1 a2 b1"))
    _delay(kernel, "c1", clock.now + HOUR)
    a, b = take(kernel, "a1 b1")
    kernel.retry(a, b, delay=HOUR)
    retry = "select seapost.destination_retry_now_v2('billing', %s::uuid[], 10, 'ada')"
    assert kernel.value(retry, [b.fence.event_id]) == 1
    take(kernel, "b1")
    assert kernel.value(retry, None) == 1
    assert take(kernel, "a1")[0].failure_count == 1
    assert kernel.count("audit_record where action = 'destination.retry_now'") == 2


@pytest.mark.req("DST-01")
def test_a_pause_stops_only_claims(lean_kernel):
    """Appends and settles continue, and only real changes are audited."""
    kernel, pause = lean_kernel, "select seapost.destination_set_paused_v1(%s, %s, 'ada')"
    kernel.append(*revisions("a1 b1"))
    a, b = take(kernel, "a1 b1")
    assert [kernel.value(pause, "billing", "true") for _ in range(2)] == [True, False]
    kernel.append(*revisions("c1"))
    assert kernel.acknowledge(a) == kernel.retry(b, lost=True) == []
    take(kernel, "")
    take(kernel, "", suspects=True)
    kernel.run(pause, "billing", "false")
    take(kernel, "c1")
    audit = kernel.rows("select action from seapost.audit_record where actor = 'ada' order by audit_id")
    assert audit == [("destination.pause",), ("destination.resume",)]
    with refused("SP013", "biling"):
        kernel.run(pause, "biling", "true")
