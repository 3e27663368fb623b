"""A claim reads as much behind 20,000 due rows as behind 2,000, whatever the statistics say."""

import pytest

from oceanway.installation.schemas import api_tree
from packages.oceanway.tests.kit.database import Database, new_database
from seapost.database import migrate
from tests.kit.kernel import Kernel
from tests.kit.planners import pages_of

FEW, MANY = 2_000, 20_000
PAST = "now() - interval '2 days' + n * interval '1 second'"
POST = "api.post_claim_v1(16, '1 minute', '1 minute')"
WINDOW = {"run_id": "n", "account": "n"}
FENCE = {"active_work_ref": "n", "available_at": PAST}
RESERVATION = {"billing_reservation_id": "n", "run_id": "n"}
LANE = dict.fromkeys(["execution_attempt_id", "gateway_deployment_id", "source_evidence_dimension_key"], "n")
CLAIMS = {
    "forward": (
        "api.forward_claim_v2(16, '1 minute')",
        {
            "api.run": {"run_id": "n", "forward_at": PAST, "expires_at": "'infinity'"},
            "billing.reservation": RESERVATION,
        },
    ),
    "due windows": (POST, {"api.spending_window": WINDOW | {"state": "'closed'", "due_at": PAST}}),
    "old windows": (POST, {"api.spending_window": WINDOW | {"opened_at": PAST, "due_at": "'infinity'"}}),
    "calls": (POST, {"api.call": {"call_id": "n", "run_due_at": PAST}}),
    "requests": (
        "api.request_purge_v1(16)",
        {"api.request": {"tenant": "n % 2", "idempotency_key": "n", "created_at": PAST}},
    ),
    "finalization": (
        "billing.finalization_work_claim_v1('test', 16, '1 minute')",
        {
            "billing.finalization_fence": FENCE
            | RESERVATION
            | {"billing_finalization_fence_id": "n", "state": "'pending'"}
        },
    ),
    "catch-up": (
        "billing.catch_up_claim_v1('test', 16, '1 minute')",
        {"billing.catch_up_fence": FENCE | {"settlement_dimension_id": "n"}},
    ),
    "metering": (
        "metering.work_claim_v1('provider_cost', 'test', 16, '1 minute')",
        {
            "metering.lane": FENCE
            | LANE
            | {"lane_kind": "(array['provider_cost', 'other'])[n % 2 + 1]", "attempt_number": "0"}
        },
    ),
}
"""Each call, and by table the value of each column that it needs in the nth row."""
RELAXATIONS = """
select format('alter table %%s drop constraint %%I', conrelid::regclass, conname)
from pg_constraint where conrelid = %(table)s::regclass and contype = 'c'
union all
select format('alter table %%s alter %%I drop not null', attrelid::regclass, attname)
from pg_attribute where attrelid = %(table)s::regclass and attnum > 0 and attnotnull and not atthasdef
  and attidentity = '' and attname <> all (%(columns)s)"""


def measure(database, claim, analyzed):
    """The pages of a claim behind each backlog. The rows have only the columns that a claim reads."""
    call, tables = CLAIMS[claim]
    kernel, found = Kernel(database.connect(autocommit=True)), []
    kernel.run("set session_replication_role = replica")
    for table, columns in tables.items():
        for (change,) in kernel.connection.execute(RELAXATIONS, {"table": table, "columns": [*columns]}).fetchall():
            kernel.run(change)
    for first, last in ((1, 20), (21, FEW), (FEW + 1, MANY)):
        for table, columns in tables.items():
            rows = f"select {', '.join(columns.values())} from generate_series({first}, {last}) as n"  # noqa: S608
            kernel.run(f"insert into {table} ({', '.join(columns)}) {rows}")
        if analyzed == "full" or first == 1:
            kernel.run("analyze")
        pages = []
        for _ in range(8):  # the sixth call may get a generic plan, which the session then keeps
            with kernel.connection.transaction(force_rollback=True):
                pages.append(pages_of(kernel, lambda one: one.rows(f"select * from {call}"))[0])  # noqa: S608
        found.append(max(pages[2], pages[-1]))
    return found[1:]


@pytest.mark.scenario(cases=1)
@pytest.mark.parametrize("analyzed", ["full", "idle"])
@pytest.mark.parametrize("claim", CLAIMS)
def test_the_backlog_does_not_change_what_a_claim_reads(database_server, claim, analyzed):
    """The statistics are current, or from before the backlog."""
    database = new_database(database_server, Database.METERING if claim == "metering" else Database.BILLING)
    if claim != "metering":
        migrate(database.dsn, tree=api_tree())
    few, many = measure(database, claim, analyzed)
    database_server.drop(database)
    assert 16 < many <= 1.3 * few
