"""Only an audited purge deletes events, in any partition (STO-02, SEC-05)."""

import psycopg
import pytest
from psycopg import sql

from seapost.upkeep.retention import Retention
from tests.kit import old_events
from tests.kit.clock import Clock
from tests.kit.database import TestDatabase
from tests.kit.kernel import Kernel, refused

FACTS = {
    "event": "envelope",
    "delivery": "destination",
    "delivery_attempt_start": "token",
    "delivery_attempt_finish": "finished_at",
    "delivery_acknowledgement": "receipt_digest",
    "publication": "published_at",
}


@pytest.mark.req("STO-02", "SEC-05", "STO-28")
def test_partitions_that_retention_made_are_guarded_like_the_first(
    each_guard_database: TestDatabase, kernel: Kernel, clock: Clock
) -> None:
    """The rows of a retained event, and of one in a future partition, cannot be updated or deleted directly."""
    old = old_events.delivered(kernel, clock, 2)
    work = Retention(each_guard_database.connect("keeper", autocommit=True), actor="tester")
    work.extend()
    old_events.archive(kernel, old[:1])
    clock.advance(old_events.OLD.total_seconds())
    old_events.delivered(kernel, clock, 1)
    assert work.remove("event") is not None
    for table, column in FACTS.items():
        found = sql.SQL("select distinct tableoid::regclass::text from seapost.{}").format(sql.Identifier(table))
        names = [name.removeprefix("seapost.") for (name,) in kernel.connection.execute(found)]
        assert {name.removeprefix(table)[:6] for name in names} == {"_befor", "_from_"}
        for name in names:
            for text in ("update seapost.{0} set {1} = {1}", "delete from seapost.{0}", "truncate seapost.{0} cascade"):
                statement = sql.SQL(text).format(sql.Identifier(name), sql.Identifier(column))
                with refused("SP020"):
                    kernel.connection.execute(statement)


@pytest.mark.req("SEC-05")
def test_only_the_keeper_lets_anything_leave(lean_kernel: Kernel) -> None:
    """No other runtime role can start, run or finish a purge, or delete a receipt."""
    steps = (
        "select seapost.retention_begin_v1('event', 'x')",
        "select seapost.retention_examine_v1(1, 1)",
        "select seapost.retention_leave_v1(1, 1)",
        "select seapost.retention_drop_v1(1)",
        "select seapost.retention_receipts_v1('view', '1', 1, 'x')",
    )
    for role in ("producer", "dispatcher", "consumer", "operator", "auditor", "verifier"):
        lean_kernel.connection.execute(sql.SQL("set role {}").format(sql.Identifier(f"seapost_{role}")))
        for step in steps:
            with pytest.raises(psycopg.errors.InsufficientPrivilege):
                lean_kernel.run(step)
        lean_kernel.run("reset role")
