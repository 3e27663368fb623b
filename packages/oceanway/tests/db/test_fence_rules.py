"""The rules of a lane and of both fences: each row that breaks one is refused, whoever writes it.

The whole rows here keep every rule and are refused only afterwards, because what they refer to does not exist.
"""

import json
from typing import Any, Final

import psycopg
import pytest
from psycopg import sql

from tests.kit.database import TestDatabase

LEASED: Final[dict[str, Any]] = {
    "fence_revision": 1,
    "latest_work_generation": 1,
    "available_at": "2026-01-31T00:00:00Z",
    "lease_owner": "worker",
    "fencing_token": 1,
    "lease_expires_at": "2026-01-31T00:01:00Z",
    "attempt_number": 1,
    "retry_count": 0,
}
LANE: Final[dict[str, Any]] = {
    "execution_attempt_id": "attempt",
    "lane_kind": "provider_cost",
    "gateway_deployment_id": "deployment",
    "source_evidence_dimension_key": "spend",
    **LEASED,
    "trigger_algorithm": "jcs-sha256-v1",
    "trigger_digest": "digest",
    "state": "pending",
    "coordination_state": {"state": "pending", "activeWork": {"meteringInputWorkRef": "work"}},
    "active_work_ref": "work",
}
FINALIZATION: Final[dict[str, Any]] = {
    "billing_finalization_fence_id": "fence",
    "billing_reservation_id": "reservation",
    "run_id": "run",
    **LEASED,
    "state": "pending",
    "active_work_ref": "work",
    "closure_watermark": {"state": "none"},
    "resolution_watermark": {"state": "none"},
    "reconciliation_generation": 0,
}
CATCH_UP: Final[dict[str, Any]] = {
    "settlement_dimension_id": "dimension",
    "billing_reservation_id": "reservation",
    **LEASED,
    "state": "pending_verification",
    "active_work_ref": "work",
}
UNLEASED: Final = {"lease_owner": None, "fencing_token": None, "lease_expires_at": None}
APPLIED: Final = {"state": "applied", "coordination_state": {"state": "applied"}, "active_work_ref": None}

BROKEN: Final[list[tuple[str, dict[str, Any]]]] = [
    ("lane", {"lane_kind": "other"}),
    ("lane", {"lane_kind": "eligibility_and_settlement_input"}),
    ("lane", {"gateway_deployment_id": ""}),
    ("lane", {"source_evidence_dimension_key": ""}),
    ("lane", {"state": "other", "coordination_state": {"state": "other"}, "active_work_ref": None, **UNLEASED}),
    ("lane", {**APPLIED, **UNLEASED}),  # a state of the other kind
    ("lane", {"active_work_ref": None, "coordination_state": {"state": "pending"}, **UNLEASED}),
    ("lane", {"coordination_state": {"state": "applied", "activeWork": {"meteringInputWorkRef": "work"}}}),
    ("lane", {"coordination_state": {"state": "pending", "activeWork": {"meteringInputWorkRef": "other"}}}),
    ("lane", {"lease_owner": None}),
    ("lane", {"fencing_token": None}),
    *(("lane", {name: 0}) for name in ("fence_revision", "latest_work_generation")),
    *(("lane", {name: -1}) for name in ("attempt_number", "retry_count")),
    *(("finalization_fence", {name: 0}) for name in ("fence_revision", "latest_work_generation")),
    *(("finalization_fence", {name: -1}) for name in ("attempt_number", "retry_count", "reconciliation_generation")),
    ("finalization_fence", {"state": "other", "active_work_ref": None, **UNLEASED}),
    ("finalization_fence", {"closure_watermark": {"state": "present"}}),
    ("finalization_fence", {"active_work_ref": None}),
    ("finalization_fence", {"finalization_fact_ref": "fact"}),
    ("finalization_fence", {"state": "reconciliation_required", "active_work_ref": None, **UNLEASED}),
    ("finalization_fence", {"lease_owner": None}),
    ("finalization_fence", {"state": "waiting_for_closure", "active_work_ref": None}),
    ("catch_up_fence", {"fence_revision": 0}),
    *(("catch_up_fence", {name: -1}) for name in ("latest_work_generation", "attempt_number", "retry_count")),
    ("catch_up_fence", {"state": "other", "active_work_ref": None, **UNLEASED}),
    ("catch_up_fence", {"active_work_ref": None, **UNLEASED}),
    ("catch_up_fence", {"blocked_ref": "blocked"}),
    ("catch_up_fence", {"validation_receipt_ref": "receipt"}),
    ("catch_up_fence", {"latest_work_generation": 0}),
    ("catch_up_fence", {"lease_expires_at": None}),
    ("catch_up_fence", {"state": "caught_up", "active_work_ref": None, "validation_receipt_ref": "receipt"}),
]

ROWS: Final = {
    "lane": ("metering", LANE),
    "finalization_fence": ("billing", FINALIZATION),
    "catch_up_fence": ("billing", CATCH_UP),
}


def _insert(metering: TestDatabase, billing: TestDatabase, table: str, changes: dict[str, Any]) -> None:
    schema, row = ROWS[table]
    statement = sql.SQL("insert into {0} select * from jsonb_populate_record(null::{0}, %s)")
    with psycopg.connect({"metering": metering, "billing": billing}[schema].dsn) as connection:
        connection.execute(statement.format(sql.Identifier(schema, table)), (json.dumps({**row, **changes}),))


@pytest.mark.req("REF-26", "REF-35", "REF-46", "AMB-45")
@pytest.mark.parametrize(("table", "changes"), BROKEN, ids=lambda one: one if isinstance(one, str) else "-".join(one))
def test_a_row_that_breaks_a_rule_is_refused(
    metering_database: TestDatabase, billing_database: TestDatabase, table: str, changes: dict[str, Any]
) -> None:
    """One change makes a whole row unsound."""
    with pytest.raises(psycopg.errors.CheckViolation, match=f"{table}_is_sound"):
        _insert(metering_database, billing_database, table, changes)


@pytest.mark.parametrize("table", ROWS)
def test_a_whole_row_breaks_none(metering_database: TestDatabase, billing_database: TestDatabase, table: str) -> None:
    """What is refused above is the change, not the row around it."""
    with pytest.raises(psycopg.errors.ForeignKeyViolation):
        _insert(metering_database, billing_database, table, {})
