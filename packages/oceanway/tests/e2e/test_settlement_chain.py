"""The settlement chain is proved by each of its two owners, from its own database alone."""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any, LiteralString

import pytest
from psycopg import Connection

from oceanway.cli.exit_codes import ExitCode
from oceanway.cli.main import run
from oceanway.contracts.release import PROJECTION
from oceanway.installation.layout import Database
from oceanway.installation.schemas import api_tree
from oceanway.pipeline.billing import store_chain as billing_chain
from oceanway.pipeline.billing.store_chain import BillingChain
from oceanway.pipeline.metering import store_chain as metering_chain
from oceanway.pipeline.metering.store_chain import MeteringChain
from oceanway.pipeline.operations.projector import new_projection
from packages.oceanway.tests.kit.lives import Attempt, Life
from packages.oceanway.tests.kit.pipeline import Pipeline
from seapost.database.installer import migrate
from seapost.projections.completeness import Proof, prove
from seapost.testing.databases import DatabaseServer

AUDITOR = "oceanway_test_auditor"
OPEN = set(BillingChain._fields) - {"receipts", "watermarks", "caught_up"}


@pytest.fixture
def pipeline(database_server: DatabaseServer) -> Iterator[Pipeline]:
    """Five databases for one test."""
    opened = Pipeline.open(database_server)
    yield opened
    opened.close()


@pytest.fixture
def settled(pipeline: Pipeline) -> tuple[Life, Attempt]:
    """Give one run, settled to its end."""
    return settle(pipeline)


@pytest.fixture(scope="module")
def whole(database_server: DatabaseServer) -> Iterator[Pipeline]:
    """Give five databases with one settled run, for the tests that take back what they damage."""
    opened = Pipeline.open(database_server)
    settle(opened)
    yield opened
    opened.close()


def settle(pipeline: Pipeline) -> tuple[Life, Attempt]:
    """Take one run to its end."""
    life = Life(pipeline).admit()
    attempt = life.attempt()
    life.finish(attempt)
    life.usage(attempt, "120")
    life.cost(attempt, "0.31")
    life.close()
    pipeline.settle()
    return life, attempt


def metering(pipeline: Pipeline) -> MeteringChain:
    """Metering's proof, as its auditor."""
    with pipeline.connect(Database.METERING) as connection:
        return metering_chain.settlement_chain(as_auditor(connection))


def billing(pipeline: Pipeline) -> BillingChain:
    """Billing's proof, as its auditor."""
    with pipeline.connect(Database.BILLING) as connection:
        return billing_chain.settlement_chain(as_auditor(connection))


def operations(pipeline: Pipeline) -> Proof:
    """The completeness proof of the operations projection."""
    with pipeline.connect(Database.CORE) as connection:
        return prove(connection, new_projection(PROJECTION[1]))


def as_auditor(connection: Connection[Any]) -> Connection[Any]:
    """Take on exactly the roles of the auditor's process."""
    connection.execute(
        f"do $$ begin create role {AUDITOR} nologin;"
        " exception when duplicate_object or unique_violation then null; end $$"
    )
    connection.execute(f"grant oceanway_auditor, seapost_auditor to {AUDITOR}")
    connection.execute(f"set local role {AUDITOR}")
    return connection


def change(connection: Connection[Any], statement: LiteralString) -> None:
    """Damage an owner's state where no guard of its own would notice."""
    connection.execute("set local session_replication_role = replica")
    assert connection.execute(statement).rowcount == 1


@pytest.mark.scenario
@pytest.mark.req("ORD-07", "ORD-08")
def test_each_owner_proves_its_half_of_the_way(pipeline: Pipeline, settled: tuple[Life, Attempt]) -> None:
    """Published, not told, told, held back, evaluated: at each step exactly one of the two halves is open."""
    life, attempt = settled
    assert (metering(pipeline), metering(pipeline).is_complete) == (MeteringChain(1, 1, 0, 0, 0, 0, 1), True)
    assert (billing(pipeline), billing(pipeline).is_complete) == (BillingChain(1, 1, 0, 0, 0, 0, 1, 0, 0), True)

    life.usage(attempt, "150")
    while not metering(pipeline).pending:  # up to the event that billing has to hear of
        assert pipeline.deliver() + pipeline.work("metering")
    assert not metering(pipeline).is_complete
    assert billing(pipeline).is_complete  # what it was told is evaluated; of more it does not speak

    pipeline.deliver()
    assert metering(pipeline).is_complete
    told = billing(pipeline)
    assert (told.receipts, told.watermarks, told.pending_verification, told.unfinished_works) == (2, 1, 1, 1)
    assert not told.is_complete

    pipeline.settle()
    assert metering(pipeline).is_complete
    assert billing(pipeline).is_complete


@pytest.mark.slow
@pytest.mark.req("ORD-07")
def test_operations_is_complete_without_the_chain_and_does_not_speak_of_it(
    pipeline: Pipeline, settled: tuple[Life, Attempt]
) -> None:
    """Its proof is over what operations was sent; an input that billing has not heard of changes nothing in it."""
    life, attempt = settled
    before = operations(pipeline)
    assert before.is_complete
    life.usage(attempt, "150")
    while not metering(pipeline).pending:
        assert pipeline.deliver() + pipeline.work("metering")
    after = operations(pipeline)
    assert after.is_complete
    assert after.document["sources"] == before.document["sources"]
    with pipeline.connect(Database.CORE) as connection:
        query = (
            "select distinct event_type from seapost.source_events where event_type ~ '^(metering|gateway|execution)'"
        )
        assert connection.execute(query).fetchall() == []


@pytest.mark.req("ORD-08")
def test_an_input_that_billing_refuses_for_good_stays_open_in_metering(whole: Pipeline) -> None:
    """A quarantined delivery is no longer on its way, and no proof calls it arrived."""
    with whole.connect(Database.METERING) as connection, connection.transaction(force_rollback=True):
        change(
            connection,
            "with gone as (delete from seapost.delivery_acknowledgement"
            " where destination = 'billing_settlement_catch_up' returning event_id, destination)"
            " insert into seapost.delivery_quarantine (event_id, destination, reason, error_ref, event_digest,"
            " attempt_id, quarantined_at)"
            " select g.event_id, g.destination, 'schema_invalid', 'test', e.digest, s.attempt_id, now()"
            " from gone as g join seapost.event as e using (event_id)"
            " join seapost.delivery_attempt_start as s on s.event_id = g.event_id and s.destination = g.destination",
        )
        found = metering_chain.settlement_chain(as_auditor(connection))
    assert (found.quarantined, found.acknowledged, found.is_complete) == (1, 0, False)


@pytest.mark.req("ORD-08")
@pytest.mark.parametrize(
    ("damage", "seen"),
    [
        (
            "delete from seapost.inbox_receipt where consumer = 'billing_settlement_catch_up_consumer'",
            {"without_receipt"},
        ),
        (
            "update billing.settlement_inbox set settlement_input_snapshot_ref = 'another'",
            {"behind", "without_receipt"},
        ),
        ('update billing.dimension_state set last_evaluated = \'{"state": "none"}\'', {"behind"}),
        ("delete from billing.catch_up_work_finish", {"unfinished_works"}),
        ("delete from billing.catch_up_fence", {"awaiting_finalization"}),
    ],
    ids=["receipt", "watermark", "evaluation", "work", "fence"],
)
def test_a_missing_link_of_billing_is_found(whole: Pipeline, damage: LiteralString, seen: set[str]) -> None:
    """A receipt, a watermark, an evaluation, a Finish or a fence that is lost or wrong leaves the chain incomplete."""
    with whole.connect(Database.BILLING) as connection, connection.transaction(force_rollback=True):
        change(connection, damage)
        found = billing_chain.settlement_chain(as_auditor(connection))
    assert {name for name in OPEN if getattr(found, name)} == seen
    assert not found.is_complete


@pytest.mark.scenario
@pytest.mark.req("ORD-08")
def test_the_command_says_how_each_owner_stands(
    pipeline: Pipeline, settled: tuple[Life, Attempt], tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """Complete: exit code 0. With one half open: a failed check, and the document says which."""
    _ = settled
    migrate(pipeline.databases[Database.BILLING].dsn, tree=api_tree())
    config = tmp_path / "oceanway.toml"
    lines = [f'{one.value} = "{database.dsn}"' for one, database in pipeline.databases.items()]
    config.write_text("[databases]\n" + "\n".join(lines) + "\n[trust]\nown_logins = false\n")

    assert run(["prove", "--config", str(config), "--json"]) == ExitCode.DONE
    document = json.loads(capsys.readouterr().out)
    assert (document["metering"]["complete"], document["billing"]["complete"]) == (True, True)

    with pipeline.connect(Database.BILLING) as connection:
        change(connection, "delete from billing.catch_up_work_finish")
    assert run(["prove", "--config", str(config)]) == ExitCode.CHECK_FAILED
    assert "unfinished works" in capsys.readouterr().out
