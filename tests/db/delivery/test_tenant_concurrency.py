"""`tenant_concurrency`: claims keep each tenant within its limit, and the tenants below it take turns (F23)."""

from datetime import timedelta

import pytest

from tests.kit import builders
from tests.kit.builders import BILLING, SEARCH, SHIPPED
from tests.kit.clock import Clock
from tests.kit.database import TestDatabase
from tests.kit.kernel import Kernel, refused
from tests.kit.planners import remove_dead_rows
from tests.kit.plans import Watched
from tests.kit.sessions import SessionFactory
from tests.kit.tenants import append_of, by_tenant, fair, limit, tenant_in, tenant_of

pytestmark = pytest.mark.req("CLM-01", "F23")


def _is_due(kernel: Kernel) -> bool:
    return bool(kernel.rows("select seapost.dispatcher_due_v1(%s)", [BILLING]))


def test_each_end_of_a_lease_frees_one_slot(kernel: Kernel, clock: Clock) -> None:
    """Acknowledgement, retry, quarantine and recovery each admit the tenant's next oldest; expiry alone does not."""
    limit(kernel, 3)
    events = append_of(kernel, "loud", 20)
    first, second, third = claims = kernel.claim()
    assert [claim.fence.event_id for claim in claims] == events[:3]
    for position, end in enumerate(
        (
            lambda: kernel.acknowledge(first),
            lambda: kernel.retry(second, delay=timedelta(hours=1)),
            lambda: kernel.quarantine(third),
        )
    ):
        assert (_is_due(kernel), kernel.claim()) == (False, [])
        end()
        assert _is_due(kernel)
        assert [claim.fence.event_id for claim in kernel.claim()] == [events[3 + position]]
    clock.advance(60)
    assert kernel.claim() == []
    assert kernel.recover() == {BILLING: 3}
    assert len(kernel.claim() + kernel.claim(suspects=True)) == 3
    assert kernel.defects() == []


def test_the_limit_covers_what_waits_and_runs_when_it_is_set(lean_kernel: Kernel) -> None:
    """Earlier leases count, a lower limit waits for leases to end, and 0 returns the backlog to its shards."""
    kernel = lean_kernel
    append_of(kernel, "loud", 30)
    append_of(kernel, "quiet", 2)
    running = kernel.claim(limit=3)
    assert (limit(kernel, 4), limit(kernel, 4)) == (True, False)
    assert by_tenant(kernel.claim()) == {"loud": 1, "quiet": 2}
    limit(kernel, 2)
    kernel.acknowledge(*running[:2])
    assert kernel.claim() == []
    status = "select pending, tenant_concurrency, tenants_at_limit, starved_since from seapost.destination_status"
    assert kernel.row(status + " where destination = %s", BILLING) == (26, 2, ["organization/loud"], None)
    limit(kernel, 0)
    assert by_tenant(kernel.claim(limit=20)) == {"loud": 20}
    limit(kernel, 23)
    assert by_tenant(kernel.claim()) == {"loud": 1}
    audited = kernel.rows("select from seapost.audit_records where action = 'destination.tenant_concurrency'")
    assert len(audited) == 4


def test_a_tenant_s_own_backlog_is_not_starvation(lean_kernel: Kernel) -> None:
    """Between a settlement and the next claim, only a tenant with a short queue counts as starved."""
    kernel, starved = lean_kernel, "select starved_since from seapost.destination_status where destination = %s"
    limit(kernel, 2)
    append_of(kernel, "loud", 9)
    kernel.acknowledge(*kernel.claim())
    assert kernel.value(starved, BILLING) is None
    append_of(kernel, "a-quiet", 2)
    kernel.claim(limit=1)
    assert kernel.value(starved, BILLING) is not None


def test_tenants_of_one_shard_and_other_destinations_are_independent(lean_kernel: Kernel) -> None:
    """The limit is by tenant, not by hash, and by destination."""
    kernel = lean_kernel
    fair(kernel, 2)
    limit(kernel, 2)
    loud, quiet = (tenant_in(kernel, 1, 2, number=number) for number in range(2))
    append_of(kernel, loud, 50, event_type=SHIPPED)
    append_of(kernel, quiet, event_type=SHIPPED)
    assert by_tenant(kernel.claim()) == {loud: 2, quiet: 1}
    assert by_tenant(kernel.claim(SEARCH)) == {loud: 50, quiet: 1}


def test_small_claims_go_round_the_tenants(lean_kernel: Kernel) -> None:
    """Each claim starts after the last tenant served, also when the byte limit cut that claim short."""
    kernel = lean_kernel
    limit(kernel, 100)
    for name in "abcde":
        append_of(kernel, name, 10)
    assert [sorted(by_tenant(kernel.claim(limit=2))) for _ in range(3)] == [["a", "b"], ["c", "d"], ["a", "e"]]
    one_byte = "select tenant from seapost.delivery_claim_v5(%s, 500, 'test', '1 min', p_bytes_max => 1)"
    assert [kernel.value(one_byte, BILLING)[-1] for _ in range(5)] == list("bcdea")


def test_a_backlog_at_its_limit_is_not_read_again(lean_kernel: Kernel) -> None:
    """A new event of another tenant comes with the first claim. Once the backlog is sorted, claims pass over it."""
    kernel = lean_kernel
    limit(kernel, 2)
    append_of(kernel, tenant_in(kernel, 1, 64), 700)
    append_of(kernel, quiet := tenant_in(kernel, 2, 64))
    assert by_tenant(kernel.claim())[quiet] == 1
    assert kernel.claim() == kernel.claim() == []
    remove_dead_rows(kernel, "delivery_ready")
    watched = Watched(kernel)
    for call in (Kernel.claim, _is_due):
        ran, found = watched.run("delivery_ready", call)
        assert (bool(found), ran.sequential & {"delivery_ready", "delivery_lease"}) == (False, set())
        assert ran.read < 20
    append_of(kernel, quiet)
    ran, claims = watched.run("delivery_ready", Kernel.claim)
    assert by_tenant(claims) == {quiet: 1}
    assert ran.read < 40


def test_an_open_claim_holds_only_its_own_tenants(
    database: TestDatabase, lean_kernel: Kernel, sessions: SessionFactory
) -> None:
    """A second dispatcher cannot see uncommitted leases, so it leaves their tenant alone, and does not wait."""
    kernel = lean_kernel
    limit(kernel, 2)
    append_of(kernel, "loud", 10)
    kernel.acknowledge(*kernel.claim())
    (other,) = sessions(database, 1)
    claim = "select from seapost.delivery_claim_v5(%s, 1, 'other', '1 min') where event_id is not null"
    assert len(other.execute(claim, [BILLING])) == 1
    append_of(kernel, "quiet")
    assert by_tenant(kernel.claim()) == {"quiet": 1}
    other.commit()
    assert by_tenant(kernel.claim()) == {"loud": 1}


def test_a_lease_that_is_being_renewed_counts(
    database: TestDatabase, lean_kernel: Kernel, sessions: SessionFactory
) -> None:
    """The first claim under a limit takes nothing until it knows the tenant of every earlier lease."""
    kernel = lean_kernel
    append_of(kernel, "loud", 5)
    kernel.claim(limit=1)
    (other,) = sessions(database, 1)
    other.execute("select from seapost.delivery_lease for update")
    limit(kernel, 2)
    assert kernel.claim() == []
    other.commit()
    assert len(kernel.claim()) == 1


def test_suspects_count_and_are_not_starved(lean_kernel: Kernel) -> None:
    """A suspect waits for its tenant's slot, and then gets it ahead of the backlog."""
    kernel = lean_kernel
    limit(kernel, 1)
    append_of(kernel, "loud", 5)
    (lost,) = kernel.claim()
    kernel.retry(lost, lost=True)
    (running,) = kernel.claim()
    assert kernel.claim(suspects=True) == []
    kernel.acknowledge(running)
    assert kernel.claim() == []
    (again,) = kernel.claim(suspects=True)
    assert (again.fence.event_id, kernel.claim()) == (lost.fence.event_id, [])


def test_keys_stay_in_order(kernel: Kernel) -> None:
    """A lower revision overtakes a head that waits for its tenant's slot."""

    def append(key: str, revision: int) -> None:
        kernel.append(builders.envelope(aggregate={"kind": "order", "id": key, "revision": revision}))

    limit(kernel, 1)
    kernel.run("select seapost.destination_set_ordered_v1(%s, true, 'ann')", BILLING)
    append("a", 1)
    append("b", 2)
    append("b", 3)
    claims, seen = kernel.claim(), []
    append("b", 1)
    assert kernel.claim() == []
    while claims:
        (claim,) = claims
        seen.append(kernel.row("select * from seapost.ordering_key_of(%s)", claim.fence.event_id))
        kernel.acknowledge(claim)
        claims = kernel.claim()
    assert seen == [("order/a", 1), ("order/b", 1), ("order/b", 2), ("order/b", 3)]
    assert kernel.defects() == []


def test_the_tenant_is_its_kind_and_id(lean_kernel: Kernel) -> None:
    """Workspaces share a limit. Neither a payload nor an ID can pose as another tenant."""
    kernel, odd = lean_kernel, 'ü\\,"tenant":{}' + "😀" * 180
    limit(kernel, 1)
    payload = {"a": "x" * 9_000, "tenant": {"tenantKind": "user", "tenantId": "posed"}}
    for kind, name, workspace in (
        ("user", "x", "1"),
        ("user", "x", "2"),
        ("organization", "x", "1"),
        ("user", odd, odd),
    ):
        tenant = {"tenantKind": kind, "tenantId": name, "workspaceId": workspace}
        kernel.append(builders.envelope(tenant=tenant, payload=payload))
    found = kernel.rows("select tenant from seapost.delivery_claim_v5(%s, 9, 'test', '1 min')", BILLING)
    assert sorted(found) == [("organization/x",), ("user/x",), (f"user/{odd}",)]


def test_a_damaged_envelope_stops_no_claim(lean_kernel: Kernel) -> None:
    """It is claimed like any other, so that the dispatcher can quarantine it."""
    kernel = lean_kernel
    (damaged,) = append_of(kernel, "a")
    append_of(kernel, "b")
    limit(kernel, 1)
    kernel.run("set session_replication_role = replica")
    replace = "update seapost.event set envelope = %s where event_id = %s"
    intact = kernel.value("select envelope from seapost.event where event_id = %s", damaged)
    kernel.run(replace, b"\xff{", damaged)
    first, second = kernel.claim()
    assert (first.fence.event_id, tenant_of(second)) == (damaged, "b")
    kernel.run(replace, intact, damaged)


def test_what_is_refused(lean_kernel: Kernel) -> None:
    """A limit out of range, an unknown destination, and a claim whose snapshot could miss leases."""
    kernel = lean_kernel
    for wrong in (-1, 10_001):
        with refused("SP013", "p_tenant_concurrency"):
            limit(kernel, wrong)
    with refused("SP013", "nowhere"):
        limit(kernel, 1, destination="nowhere")
    limit(kernel, 1)
    with refused("SP012", "tenant_concurrency"), kernel.connection.transaction():
        kernel.run("set transaction isolation level repeatable read")
        kernel.claim()
