"""A small day with all of its trouble, through five real databases, to a clean audit."""

from collections.abc import Iterator
from decimal import Decimal
from pathlib import Path

import pytest

from oceanway.demo import waves
from oceanway.demo.audit import audit
from oceanway.demo.plan import plan
from oceanway.demo.staging import account_id
from oceanway.installation.layout import Database
from oceanway.pipeline.billing.admission import deposit
from packages.oceanway.tests.kit.execution_day import PlayedDay
from packages.oceanway.tests.kit.pipeline import Pipeline
from seapost.testing.databases import DatabaseServer

SEED = 41
RUNS = 30


@pytest.fixture(scope="module")
def pipeline(database_server: DatabaseServer) -> Iterator[Pipeline]:
    """Five databases for this module."""
    opened = Pipeline.open(database_server)
    yield opened
    opened.close()


@pytest.mark.scenario
@pytest.mark.req("APP-15", "APP-21", "GEN-04", "GEN-05")
def test_a_day_with_every_trouble_balances_to_the_cent(pipeline: Pipeline, tmp_path: Path) -> None:
    """Contradictions of three owners, late words, an account that cannot pay: nothing is lost, doubled or unbalanced.

    Every wave is played twice, as a driver does that was interrupted.
    """
    day = plan(SEED, RUNS)
    assert {run.trouble for run in day.runs} == {"none", "execution", "usage", "binding", "settlement"}
    assert any(run.is_disputed for run in day.runs)

    played = PlayedDay(pipeline, day, tmp_path)
    found = played.play()

    assert played.busy == [wave is not waves.register for wave in waves.WAVES]  # which tells nobody
    assert found.defects == []
    assert (found.runs, found.quarantined) == (RUNS, 0)
    assert found.acknowledged == found.deliveries >= found.events
    with pipeline.connect(Database.BILLING) as billing:
        reasons = billing.execute(
            "select distinct convert_from(document, 'UTF8')::jsonb #>> '{outcome,reason,kind}' "
            "from billing.finalization_decision where convert_from(document, 'UTF8')::jsonb #>> '{outcome,state}' = "
            "'reconciliation_required' order by 1"
        ).fetchall()
        blocked = billing.execute("select count(*) > 0 from billing.catch_up_work_blocked").fetchone()
    assert blocked == (True,)
    assert reasons == [("execution_conflict",), ("settlement_conflict",)]
    assert found.cases >= found.resolved >= len(reasons)

    # With 28 digits, the auditor would reject the right balance and accept the wrong one.
    dsns = {name.value: one.dsn for name, one in pipeline.databases.items()}
    account = account_id(day.runs[0].account)
    with pipeline.connect(Database.BILLING) as billing:
        deposit(billing, "long", account, Decimal("1000000.000000000000000000000000001"))
    assert audit(dsns, tmp_path / "ledger.jsonl").defects == []
    with pipeline.connect(Database.BILLING) as billing:
        billing.execute(
            "update billing.account set available = available - 1e-27 where billing_account_id = %s", [account]
        )
    assert audit(dsns, tmp_path / "ledger.jsonl").unbalanced == 1
