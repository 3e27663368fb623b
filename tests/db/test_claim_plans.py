"""After ANALYZE, a claim or a sweep reads as much behind 20,000 deliveries as behind 2,000, however they are laid out.

A gauge that counts the backlog may read it, but no more for each delivery as it grows.
"""

from datetime import timedelta
from itertools import product

import pytest
from psycopg import sql

from benchmarks import fill
from seapost.database.installer import GuardLevel
from tests.kit import builders
from tests.kit.builders import BILLING
from tests.kit.kernel import Kernel
from tests.kit.planners import pages_of
from tests.kit.tenants import fair

pytestmark = pytest.mark.req("CLM-01", "CLM-02")

FEW, MANY = 2_000, 20_000
OTHERS = ("mail", "search", "partners")
SHARDS = 256
IN_TURN = "(array['billing', 'mail'])[n % 2 + 1]"
LAYOUTS = {
    "one destination": ("'billing'", "0"),
    "interleaved": (IN_TURN, "0"),
    "beside shards": ("(array['billing', 'mail', 'search', 'partners'])[n % 4 + 1]", "(n % 4 / 3) * (n / 4 % 256)"),
    "sharded": (IN_TURN, "(1 - n % 2) * (n / 2 % 4)"),
    "priorities": (
        "(array['billing', 'mail'])[n % 2 + 1]",
        "n % 3 / 2 * seapost.delivery_lane_of(n / 6 % 2 + 1)",
    ),
}
"""The destination and the lane of the nth delivery."""
SPREAD = """
with taken as (delete from seapost.delivery_ready returning *)
insert into seapost.delivery_ready (event_id, available_at, created_at, member_id, attempt_count, failure_count,
    lost_count, event_digest, destination, lane)
select event_id, available_at, created_at, member_id, 0, 0, {lost}, event_digest, {destination}, {lane}
from (select *, row_number() over (order by created_at)::int as n from taken) as t order by n"""
CLAIM = "seapost.delivery_claim_v5('billing', 16, 'test', '1 minute'{})"
BOUNDED = {
    "claim": CLAIM.format(""),
    "claim of suspects": CLAIM.format(", p_suspects => true"),
    "claim with a quota": CLAIM.format(", p_others => 4, p_bytes_max => 100000"),
    "poll": "seapost.dispatcher_due_v1(array['billing', 'mail'])",
    "lanes": "seapost.delivery_lanes('billing', false, 1)",
    "retirement": "seapost.delivery_retire_v2('billing', '2 days', null, null)",
    "backpressure": "seapost.destination_backlog('billing', 100)",
    "running": "seapost.destination_running_v3('billing')",
    "held": "seapost.destination_held('billing')",
    "failure": "seapost.destination_failure_v1('billing')",
    "endpoints": "seapost.destination_endpoints_v1('billing')",
}
CAPPED = {
    "recovery": "seapost.delivery_recover_v2(100, '0', '{}')",
    "probe": CLAIM.format(", p_unfailed => true"),
    "lost": "seapost.destination_lost_v1('billing')",
}
"""These read up to 500 rows of each lane, and up to 1,000 suspects. The smaller backlog has fewer."""
COUNTING = {
    "status": "seapost.destination_status",
    "waiting since": "seapost.destination_waiting_since_v1('billing')",
}


def measure(server, layout, lost, count):
    """The pages of each call, in a new database."""
    database = server.create(GuardLevel.LEAN)
    kernel = Kernel(database.connect(autocommit=True))
    kernel.route("1", {builders.PLACED: (BILLING,), builders.SHIPPED: OTHERS})
    fair(kernel, SHARDS if layout == "beside shards" else 1, destination="partners")
    fair(kernel, 4 if layout == "sharded" else 1)
    fill.waiting(kernel.connection, BILLING, count, envelope_bytes=60)
    destination, lane = map(sql.SQL, LAYOUTS[layout])
    kernel.run(sql.SQL(SPREAD).format(destination=destination, lane=lane, lost=lost))
    assert kernel.claim(limit=16, lease=timedelta(seconds=0.1), suspects=bool(lost))
    kernel.run("select pg_sleep(0.1)")  # until these leases have expired
    kernel.run("vacuum full seapost.delivery_ready")  # the same size and order in every run
    kernel.run("analyze")
    found = {}
    for name, call in (BOUNDED | CAPPED | COUNTING).items():
        for _ in range(2):  # the first call also reads the catalog
            with kernel.connection.transaction(force_rollback=True):
                found[name], _ = pages_of(kernel, lambda one, call=call: one.rows(f"select * from {call}"))  # noqa: S608
    server.drop(database)
    return found


@pytest.mark.parametrize(
    ("layout", "lost"),
    [
        pytest.param(*one, marks=pytest.mark.slow if one == ("interleaved", 0) else pytest.mark.scenario)
        for one in product(LAYOUTS, [0, 1])
    ],
)
def test_the_backlog_does_not_change_what_a_call_reads(database_server, layout, lost):
    """Deliveries that were lost once are suspects. Deeper indexes cost a little more."""
    few, many = (measure(database_server, layout, lost, count) for count in (FEW, MANY))
    factors = dict.fromkeys(BOUNDED, 1.5) | dict.fromkeys(CAPPED, 3) | dict.fromkeys(COUNTING, 1.5 * MANY / FEW)
    assert {name: (few[name], many[name]) for name in few if many[name] > factors[name] * few[name] + 10} == {}
