"""Runs of one key through the SQL functions."""

from dataclasses import replace
from datetime import timedelta

import pytest

from tests.kit import builders
from tests.kit.builders import BILLING
from tests.kit.clock import Clock
from tests.kit.kernel import refused
from tests.kit.ordering import blocked, name_of, revisions, set_ordered, take
from tests.kit.tenants import limit

pytestmark = pytest.mark.req("KEY-08")

HOUR = timedelta(hours=1)
CLAIM = """select * from seapost.delivery_claim_v5(
    %s, %s::int, 'test', '30 s', p_run_max => %s::int, p_bytes_max => %s::bigint, p_suspects => %s)"""


@pytest.fixture
def ordered(lean_kernel):
    """A kernel whose usual destination is ordered."""
    set_ordered(lean_kernel)
    return lean_kernel


def runs(kernel, expected, *, run_max=100, size=100, bytes_max=None, suspects=False):
    """Claim runs, which must be exactly `expected`, such as `"a1 a2 b1"`. Each key's order is that of the claim."""
    rows = kernel.rows(CLAIM, BILLING, size, run_max, bytes_max, suspects)
    claims = [replace(kernel.claim_of(BILLING, row), run=row[13]) for row in rows]
    assert [claim.run is None for claim in claims] == sorted((claim.run is None for claim in claims), reverse=True)
    claims.sort(key=lambda claim: name_of(claim)[0])
    assert [name_of(claim) for claim in claims] == expected.split()
    heads = {}
    for claim in claims:
        assert (claim.run or claim.fence.event_id) == heads.setdefault(name_of(claim)[0], claim.fence.event_id)
    return claims


def skip(kernel, *claims):
    """Release claims as a dispatcher does after an earlier failure."""
    kernel.retry(*claims, code="deferred", reference="earlier_event", counted=False)


def test_a_run_holds_its_key_until_its_last_lease_ends(kernel):
    """Keys share the claim equally, and revisions decide the order."""
    set_ordered(kernel)
    kernel.append(*revisions("a4 a2 a10 a1 a3 b1 b2 b3 b4"))
    a1, a2, a3, *b = runs(kernel, "a1 a2 a3 b1 b2 b3", size=7)
    assert a1.company == 6
    kernel.acknowledge(a1, a2, *b)
    runs(kernel, "b4")
    kernel.acknowledge(a3)
    runs(kernel, "a4", run_max=1)
    assert kernel.defects() == []
    with refused("SP013", "p_run_max"):
        runs(kernel, "", run_max=0)


def test_released_followers_are_untried_and_a_failed_head_goes_alone(ordered):
    """They show neither as blocked keys nor as the destination's failure."""
    ordered.append(*revisions("a1 a2 a3 a4"))
    a1, a2, *rest = runs(ordered, "a1 a2 a3 a4")
    ordered.acknowledge(a1)
    skip(ordered, *rest)
    runs(ordered, "")
    ordered.retry(a2)
    (again,) = runs(ordered, "a2")
    assert again.attempt_number == 2
    ordered.acknowledge(again)
    assert blocked(ordered) == ordered.rows("select * from seapost.destination_failure_v1(%s)", BILLING) == []
    assert [(claim.attempt_number, claim.failure_count) for claim in runs(ordered, "a3 a4")] == [(1, 0), (1, 0)]
    assert blocked(ordered) == ordered.defects() == []


def test_a_quarantined_follower_blocks_the_rest(ordered):
    """Also if the dispatcher dies before it has released them."""
    clock = Clock(ordered.connection)
    ordered.append(*revisions("a1 a2 a3"))
    a1, a2, _ = runs(ordered, "a1 a2 a3")
    ordered.acknowledge(a1)
    ordered.quarantine(a2)
    clock.advance(60)
    assert ordered.recover() == {BILLING: 1}
    assert runs(ordered, "") == runs(ordered, "", suspects=True)
    assert blocked(ordered) == [("order/a", 2, "quarantined", "schema_invalid", 1)]


def test_an_expired_run_returns_one_event_at_a_time(ordered):
    """Even to a dispatcher that knows no runs, and even if recovery takes several transactions."""
    clock = Clock(ordered.connection)
    ordered.append(*revisions("a3 a2 a1 a4"))
    runs(ordered, "a1 a2 a3", run_max=3)
    clock.advance(60)
    for _ in range(3):
        assert take(ordered, "") == take(ordered, "", suspects=True)
        assert ordered.recover(limit=1) == {BILLING: 1}
    for name in ("a1", "a2", "a3"):
        take(ordered, "")
        ordered.acknowledge(*take(ordered, name, suspects=True))
    take(ordered, "a4")


def test_a_run_ends_before_an_event_that_must_wait(database, ordered, sessions):
    """One that is delayed, backing off, or being cancelled. Nothing behind it is taken."""
    ordered.append(*revisions("b2"))
    ordered.retry(*take(ordered, "b2"), delay=HOUR)
    ordered.append(*revisions("a1 a2 a4 b1 b3 c1 c3"), cancelled := revisions("c2")[0])
    ordered.run("select seapost.outbox_append_v2(%s, array[now() + interval '1 hour'])", revisions("a3"))
    (other,) = sessions(database, 1)
    other.execute(
        "select from seapost.delivery_ready where event_id = %s for update", [builders.event_id_of(cancelled)]
    )
    runs(ordered, "a1 a2 b1 c1")


def test_the_byte_limit_cuts_a_run_at_its_end(ordered):
    """What it cuts off does not hold the key."""
    ordered.append(*(envelopes := revisions("a1 a2 a3 a4")))
    ordered.acknowledge(*runs(ordered, "a1 a2", bytes_max=len(envelopes[0]) * 5 // 2))
    runs(ordered, "a3 a4")


def test_a_limit_per_tenant_allows_no_runs(ordered):
    """Followers would use up the tenant's slots while they wait."""
    limit(ordered, 5)
    ordered.append(*revisions("a1 a2"))
    runs(ordered, "a1")
