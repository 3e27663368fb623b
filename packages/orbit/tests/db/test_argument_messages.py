"""SQL functions that validate several arguments report which one is invalid."""

import psycopg
import pytest
from psycopg import sql

KEYED = {"idempotency_key": "key", "request_sha256": "a" * 64}
CHANGE = KEYED | {"expected_revision": 1, "reason": "checked"}
VALID = {
    "task_submit_v2": dict(KEYED, queue="orders", input_json="1", effect_policy=None, max_attempts=None, start_at=None),
    "task_resolve_v1": dict(CHANGE, outcome="failed", result_json=None, result_given=False),
    "task_claim_v2": {
        "queue": "orders",
        "worker_id": "w",
        "max": 1,
        "secret_sha256": [bytes(32)],
        "available_from": None,
    },
    "delivery_retry_v1": dict(CHANGE, delivery_id="d", additional_attempts=1),
    "subscription_create_v2": dict(
        KEYED,
        name="s",
        queue="orders",
        types=None,
        from_sequence=None,
        max_pending=None,
        max_attempts=None,
        exist_ok=False,
    ),
}
INVALID = {
    "task_submit_v2": {"queue": None, "effect_policy": "other", "max_attempts": 101},
    "task_resolve_v1": {"expected_revision": None, "outcome": None, "result_given": None, "reason": " "},
    "task_claim_v2": {"worker_id": "", "max": 65, "secret_sha256": None},
    "delivery_retry_v1": {"expected_revision": None, "reason": "", "additional_attempts": 0},
    "subscription_create_v2": {
        "name": "-",
        "queue": None,
        "from_sequence": -1,
        "max_pending": 1001,
        "max_attempts": 101,
    },
}


@pytest.mark.parametrize("function", INVALID)
def test_the_message_names_the_invalid_argument(orbit_scene, function):
    """With one invalid argument, the message starts with that argument and its rule."""
    valid = dict(VALID[function])
    if function == "task_resolve_v1":
        valid["task_id"] = orbit_scene.submit()
    if function == "delivery_retry_v1":
        valid["subscription_id"] = orbit_scene.subscribe()
    for field, value in INVALID[function].items():
        given = valid | {"token_sha256": orbit_scene.owner.sha256, field: value}
        arguments = sql.SQL(", ").join(sql.SQL("{} => %s").format(sql.Identifier(f"p_{name}")) for name in given)
        call = sql.SQL("select * from {}({})").format(sql.Identifier("orbit", function), arguments)
        with pytest.raises(psycopg.Error, match=f"^{field} (must|is required)") as caught:
            orbit_scene.connection.execute(call, list(given.values()))
        assert caught.value.sqlstate == "OB026"
