"""OceanWay's repeated commands, and the reads that other services act on, wait for the synchronous standby."""

from decimal import Decimal
from types import SimpleNamespace

import pytest
from psycopg.errors import TransactionResolutionUnknown

from oceanway.contracts.reads_operations import RESERVE_FINALIZATION_RECONCILIATION_CASE_IDENTITY
from oceanway.pipeline.billing import admission
from oceanway.pipeline.core.transactions import admit
from oceanway.pipeline.execution import transactions as execution
from oceanway.pipeline.gateway import transactions as gateway
from oceanway.pipeline.metering.conflicts import repair
from oceanway.pipeline.operations import commands, identity
from oceanway.pipeline.reads.call import Caller
from oceanway.runtime.composition import register_reads
from packages.oceanway.tests.db.test_billing_admission import a_run
from packages.oceanway.tests.db.test_late_commands import exposed
from packages.oceanway.tests.kit import billing_finalization, billing_settlement
from packages.oceanway.tests.kit.billing_finalization_commands import chain_for
from packages.oceanway.tests.kit.billing_settlement_commands import carry_out, grant_for, late_command
from packages.oceanway.tests.kit.core import new_admission, new_manifest
from packages.oceanway.tests.kit.execution import end_of
from packages.oceanway.tests.kit.gateway import DEPLOYMENT, bound_attempt, stating, used
from packages.oceanway.tests.kit.operations import Life
from packages.oceanway.tests.kit.operations_cases import REFERENCES, BillingPeer
from packages.oceanway.tests.kit.operations_direct import Direct
from seapost.database.pool import open_sync_pool
from tests.kit.standby import absent_standby


def steps_on(database):
    """Makes steps that each call one function in a transaction of their own."""
    connection = database.connect(autocommit=True)

    def step(function, *arguments, **keywords):
        def run():
            with connection.transaction():
                function(connection, *arguments, **keywords)

        return run

    return step


def test_core_and_operations(core_database, assert_replays_wait):
    """Admissions, case identities and the steps of a decision."""
    session, peer = core_database.connect(autocommit=True), BillingPeer()
    cases = peer.know(Life())
    cases.reserve(session, 2)
    Direct(session, peer, "1").apply(cases.request(1))
    case = cases.fields(1)["reconciliation_case_ref"]
    step = steps_on(core_database)
    assert_replays_wait(
        admit=step(admit, new_admission()),
        reserve=step(identity.reserve, cases.identity(1)),
        request=step(commands.request_resolution, case, actor="alice", references=REFERENCES),
        approve=step(commands.approve, case, approver="bob", seen=commands.preview(session, case).decision),
    )


def test_execution(execution_database, assert_replays_wait):
    """Every step of a run."""
    run = new_manifest()
    _, _, attempt = bound_attempt(run)
    step = steps_on(execution_database)
    assert_replays_wait(
        open=step(execution.open_runs, [run]),
        register=step(execution.register_attempts, [attempt]),
        start=step(execution.start_attempt, attempt.execution_attempt_id),
        finalize=step(execution.finalize_eligibility, [end_of(attempt)]),
        repair_attempt=step(execution.repair_eligibility, attempt.execution_attempt_id),
        repair_run=step(execution.repair_finalization, run.run_id),
    )


def test_gateway_and_metering(gateway_database, metering_database, assert_replays_wait):
    """Route bindings and repairs."""
    route, binding, attempt = bound_attempt()
    step = steps_on(gateway_database)
    assert_replays_wait(
        bind=step(gateway.bind_routes, [(route, binding)]),
        repair_evidence=step(gateway.repair_evidence, stating(attempt, binding, used(binding, "1")).chain),
        repair_binding=step(
            gateway.repair_binding, execution_attempt_id=attempt.execution_attempt_id, gateway_deployment_id=DEPLOYMENT
        ),
        repair_input=steps_on(metering_database)(repair, "dimension"),
    )


def test_billing_accounts(billing_database, assert_replays_wait):
    """Accounts, deposits, prices and reservations."""
    step = steps_on(billing_database)
    assert_replays_wait(
        open=step(admission.open_account, "account-1", "EUR"),
        deposit=step(admission.deposit, "deposit-1", "account-1", Decimal(100)),
        price=step(admission.enter_price, admission.PriceKey("other", "1", "token", "EUR"), Decimal(1)),
        admit=step(admission.admit, a_run("account-1").admission()),
    )


def test_billing_resolution(owner_database, assert_replays_wait):
    """The first result of a resolution is not returned before the standby has it."""
    database = owner_database("billing")
    with billing_finalization.running_billing(database) as billing:
        billing.open_gate()
        command = chain_for(billing.requested(billing.in_case())).command()
        assert_replays_wait(resolve=lambda: billing.resolve(command))


def test_billing_late_command(owner_database):
    """Nor is the first result of a late command."""
    database = owner_database("billing")
    with billing_settlement.running_billing(database) as billing:
        command = late_command(billing, exposed(billing), "charge")
        grant = grant_for(command)
        carry_out(billing, command, grant)
        with absent_standby(database.dsn), pytest.raises(TransactionResolutionUnknown):
            carry_out(billing, command, grant)


@pytest.mark.scenario(cases=2)
@pytest.mark.parametrize("owner", ["execution", "gateway", "metering", "billing", "operations"])
def test_no_owner_read_is_answered_before_the_standby(owner, request):
    """Covers every read that the owner registers; the reservation is a write, tested above."""
    database = request.getfixturevalue("core_database" if owner == "operations" else f"{owner}_database")
    reads = []
    with (
        absent_standby(database.dsn),
        open_sync_pool(database.dsn, part="test", role=f"oceanway_{owner}_reader") as pool,
    ):
        register_reads(SimpleNamespace(owner=owner, register=lambda *read: reads.append(read)), pool)
        assert reads
        for operation, answer in reads:
            if operation is not RESERVE_FINALIZATION_RECONCILIATION_CASE_IDENTITY:
                with pytest.raises(TransactionResolutionUnknown):
                    answer(Caller("test"), [])
