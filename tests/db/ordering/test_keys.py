"""Per-key ordering through the SQL functions, one session at a time."""

from datetime import timedelta

import pytest

from tests.kit.clock import Clock
from tests.kit.ordering import blocked, revisions, set_ordered, take

HOUR = timedelta(hours=1)


@pytest.mark.req("KEY-01")
def test_each_key_is_delivered_in_revision_order(kernel):
    """Neither append order, missing revisions nor tenant shards matter."""
    set_ordered(kernel)
    kernel.append(*revisions("a10 b1 a2"))
    kernel.append(*revisions("b2"))
    kernel.run("select seapost.destination_set_fair_lanes_v1('billing', 4, 'ada')")
    kernel.append(*revisions("a1"))
    for expected in ("a1 b1", "a2 b2", "a10"):
        claims = take(kernel, expected)
        take(kernel, "")
        kernel.acknowledge(*claims)
    take(kernel, "")
    assert kernel.count("ordering_head") == kernel.count("ordering_signal") == 0


@pytest.mark.req("KEY-02")
def test_a_failing_key_blocks_only_itself(lean_kernel):
    """Retry, quarantine and lease expiry keep the key, and a stale acknowledgement does not free it."""
    kernel, clock = lean_kernel, Clock(lean_kernel.connection)
    set_ordered(kernel)
    kernel.append(*revisions("a1 a2 b1 b2 c1 c2 d1 d2"))
    a, b, c, d = take(kernel, "a1 b1 c1 d1")
    assert blocked(kernel) == []
    kernel.retry(a, delay=HOUR)
    kernel.quarantine(b)
    kernel.acknowledge(d)
    clock.advance(60)
    kernel.recover()
    assert kernel.acknowledge(c)
    kernel.append(*revisions("b3"))
    take(kernel, "d2")
    assert blocked(kernel) == [
        ("order/a", 1, "retrying", "timeout", 1),
        ("order/b", 1, "quarantined", "schema_invalid", 2),
        ("order/c", 1, "retrying", "lease_expired", 1),
    ]
    status = kernel.row("select pending, due, blocked from seapost.destination_status where ordered")
    assert status == (6, 1, 4)
    clock.advance(3600)
    kernel.acknowledge(*take(kernel, "a1"), *take(kernel, "c1", suspects=True))
    take(kernel, "a2 c2")


@pytest.mark.req("KEY-04")
def test_a_head_yields_to_a_late_lower_revision(lean_kernel):
    """Otherwise a consumer that insists on the lower revision would block its key for ever."""
    kernel = lean_kernel
    set_ordered(kernel)
    kernel.append(*revisions("a2 b2"))
    waiting, running = take(kernel, "a2 b2")
    kernel.retry(waiting, code="revision_gap")
    kernel.append(*revisions("a1 b1"))
    first = take(kernel, "a1")
    kernel.retry(running, code="revision_gap")
    kernel.acknowledge(*first, *take(kernel, "b1"))
    take(kernel, "a2 b2")


@pytest.mark.req("KEY-05")
def test_ordering_is_switched_on_a_backlog(lean_kernel):
    """All running calls of a key finish before its backlog starts, and switching off frees the rest."""
    kernel = lean_kernel
    kernel.append(*revisions("a1 a2"))
    first, second = take(kernel, "a1 a2")
    kernel.append(*revisions("a4 a3 b2 b1"))
    assert [set_ordered(kernel), set_ordered(kernel)] == [True, False]
    kernel.acknowledge(second)
    take(kernel, "b1")
    kernel.acknowledge(first)
    take(kernel, "a3")
    set_ordered(kernel, on=False)
    take(kernel, "a4 b2")
    audit = kernel.rows("select subject_ref from seapost.audit_record where actor = 'ada' order by audit_id")
    assert audit == [("billing=true",), ("billing=false",)]


@pytest.mark.req("KEY-06")
def test_an_acknowledgement_wakes_the_revision_that_waited_for_it(lean_kernel):
    """Without ordering too. Other keys and other failures keep their backoff."""
    kernel = lean_kernel
    kernel.append(*revisions("a1 a2 a3 a4 b2"))
    a1, a2, a3, a4, b2 = take(kernel, "a1 a2 a3 a4 b2")
    kernel.retry(a2, a3, b2, code="revision_gap", delay=HOUR)
    kernel.retry(a4, delay=HOUR)
    kernel.acknowledge(a1)
    kernel.acknowledge(*take(kernel, "a2"))
    kernel.acknowledge(*take(kernel, "a3"))
    take(kernel, "")


@pytest.mark.req("KEY-01")
def test_a_long_blocked_queue_is_not_read(lean_kernel):
    """With plans cached on empty tables, a claim and its acknowledgement read a few index entries out of 1,000."""
    kernel = lean_kernel
    set_ordered(kernel)
    kernel.append(*revisions("a1 b1"))
    a, b = take(kernel, "a1 b1")
    kernel.quarantine(a)
    kernel.acknowledge(b)
    queue = revisions(" ".join(f"{key}{number}" for key in "ab" for number in range(2, 502)))
    kernel.run("select seapost.outbox_append_prepared_v1(%s)", queue)
    read = (
        "select sum(pg_stat_get_xact_tuples_returned(oid)) from pg_class where relname ~ '^(delivery_ready|ordering_)'"
    )
    with kernel.connection.transaction():
        before = kernel.value(read)
        kernel.acknowledge(*take(kernel, "b2"))
        assert 0 < kernel.value(read) - before < 100
