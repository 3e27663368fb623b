"""`delivery_claim_v5` with `p_unfailed`: the probe of an open circuit breaker."""

from datetime import timedelta

import pytest

from tests.kit.builders import BILLING
from tests.kit.clock import Clock
from tests.kit.ordering import revisions
from tests.kit.tenants import append_of, fair, limit

pytestmark = pytest.mark.req("F29")


def probes(kernel):
    """The events that successive probes lease, until one is empty."""
    query = "select event_id from seapost.delivery_claim_v5(%s, 1, 'test', '1 min', p_unfailed => true)"
    return [event_id for [(event_id,)] in iter(lambda: kernel.rows(query, BILLING), [])]


@pytest.mark.parametrize("shards", [1, 16])
def test_a_probe_takes_the_newest_of_the_least_tried(lean_kernel, shards):
    """It takes no delivery that has failed, is a suspect or is not due, even if that became due later."""
    kernel, clock = lean_kernel, Clock(lean_kernel.connection)
    fair(kernel, shards)
    append_of(kernel, "old", 4)
    failed, lost, deferred, later = kernel.claim()
    untried = [append_of(kernel, f"tenant-{number}")[0] for number in range(3) if clock.advance(1)]
    clock.advance(1)
    kernel.retry(failed)
    kernel.retry(lost, lost=True)
    kernel.retry(deferred, counted=False)
    kernel.retry(later, counted=False, delay=timedelta(hours=1))
    assert probes(kernel) == [*reversed(untried), deferred.fence.event_id]
    assert kernel.defects() == []


def test_a_probe_keeps_the_limit_of_each_tenant(lean_kernel):
    """The newest events are those of a tenant that reaches its limit."""
    clock = Clock(lean_kernel.connection)
    limit(lean_kernel, 2)
    quiet = append_of(lean_kernel, "quiet")
    clock.advance(1)
    loud = append_of(lean_kernel, "loud", 30)
    assert probes(lean_kernel) == [*sorted(loud, reverse=True)[:2], *quiet]
    assert lean_kernel.claim() == []


def test_a_probe_keeps_the_order_of_a_key(lean_kernel):
    """Only the first revision can be leased."""
    lean_kernel.run("select seapost.destination_set_ordered_v1(%s, true, 'tester')", BILLING)
    lean_kernel.append(*revisions("a1 a2 a3"))
    [event_id] = probes(lean_kernel)
    assert lean_kernel.value("select aggregate_revision from seapost.outbox_events where event_id = %s", event_id) == 1
