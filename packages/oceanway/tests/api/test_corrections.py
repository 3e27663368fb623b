"""Corrections judged on the whole call, and debt that a top-up pays."""

import random
import secrets
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal
from functools import partial
from itertools import product

import pytest

from oceanway.client import Conflict, InvalidRequest, UsageRecord
from oceanway.installation.layout import Database
from oceanway.pipeline.billing import store_settlement
from oceanway.pipeline.billing.late_commands.collector import DebtCollector
from oceanway.pipeline.billing.late_commands.command import LateCommand, apply_late_command
from oceanway.pipeline.operations import commands_late
from packages.oceanway.tests.kit.billing_settlement_commands import grant_key
from tests.kit.sessions import wait_until_blocked

pytestmark = pytest.mark.req("REF-59", "REF-50")
PRICES = {"a": 1, "b": 1, "c": 3, "free": 0}


@pytest.fixture(autouse=True)
def _proved(api, client):
    client.publish_prices("units", PRICES)
    yield
    assert api.prove().is_complete, api.prove()
    assert rows(api, "select * from billing.audit_balance") == []


def rows(api, query, *arguments):
    """The result of a query in billing's database."""
    with api.pipeline.connect(Database.BILLING) as connection:
        return connection.execute(query, arguments).fetchall()


def settle(api):
    """Bill everything: a call's own runs get decreases before increases."""
    api.settle()
    api.settle()


def bill(client, name, usage, *, funds=10, is_record=True, own_run=False):
    """Open an account with these funds, and bill it one call of the same name."""
    client.create_account(name)
    client.top_up(name, funds, reference=name)
    if is_record:
        client.record([UsageRecord(id=name, account=name, price_book="units", usage=usage)], own_run=own_run)
    else:
        client.close_run(client.admit(name, "units", reserve=1, run_id=name, own_run=own_run).id, usage)


def standing(client, name):
    """The call's total and quantities once it is settled, and its account's available funds and debt."""
    run, account = client.bill(name, wait_seconds=0), client.account(name)
    assert client.statement(name).total == run.total
    return run.total, {line.unit: line.quantity for line in run.lines}, account.available, account.debt


def seen(api, client, names):
    """Every balance, available amount and debt that these accounts show until everything is billed."""
    found = set()
    for step in [lambda: None, *[partial(api.forwarder.step, 1000), api.pipeline.settle] * 4]:
        step()
        found |= {(one.balance, one.available, one.debt) for one in map(client.account, names)}
        assert (api.prove().wrong_accounts, rows(api, "select * from billing.audit_balance")) == (0, [])
    return found


def cases_ever(api, tenant):
    """How many cases the tenant has had."""
    query = """select count(*) from billing.transition join billing.dimension_state using (settlement_dimension_id)
    where kind = 'request_open' and starts_with(billing_reservation_id, %s)"""
    return rows(api, query, f"ow.api/{tenant}|")[0][0]


@pytest.mark.scenario
def test_a_cheaper_correction_opens_no_case_on_an_empty_account(api, client, tenant):
    """Records and admitted calls, with and without a whole run, before and after posting; then every unit changes."""
    names = []
    for is_posted in (True, False):
        for is_record, own_run in product((True, False), repeat=2):
            names.append(f"{is_posted}-{is_record}-{own_run}")
            bill(client, names[-1], {"b": 10}, is_record=is_record, own_run=own_run)
        if is_posted:
            api.settle()
    states = [client.correct(name, {"a": 5, "b": 2, "free": 4}).state for name in names]
    assert states == ["pending", "settled"] * 4
    assert seen(api, client, names) == {(3, 3, 0)}
    assert [standing(client, name) for name in names] == [(7, {"a": 5, "b": 2, "free": 4}, 3, 0)] * 8
    for name in names:
        client.correct(name, {"c": 3})
        client.correct(name, {"a": 9})
    settle(api)
    assert [standing(client, name) for name in names] == [(9, {"a": 9}, 1, 0)] * 8
    assert (cases_ever(api, tenant), client.statement(names[0]).runs) == (0, 1)
    assert client.report(names[0], {"b": 10}).total == 9
    with pytest.raises(InvalidRequest, match=r"usage\.other: has no price"):
        client.correct(names[0], {"other": 1})


@pytest.mark.scenario
def test_only_the_net_increase_becomes_debt(api, client):
    """Debt follows the usage to another unit, even to one that a whole record was created without."""
    bill(client, "call", {"a": 10})
    bill(client, "run", {"a": 10}, is_record=False, own_run=True)
    bill(client, "record", {"a": 10}, own_run=True)
    api.settle()
    for name in ("call", "run", "record"):
        client.correct(name, {"a": 2, "b": 12})
    settle(api)
    assert standing(client, "call") == standing(client, "run") == (14, {"a": 2, "b": 12}, 0, 4)
    assert standing(client, "record") == (14, {"a": 2, "b": 12}, 0, 4)
    assert sorted(case.run for case in client.cases()) == ["call", "record", "run"]
    assert (client.statement("record").runs, [one.id for one in client.list_runs("record").runs]) == (1, ["record"])
    client.correct("record", {"a": 2, "b": 8, "c": 1})
    assert {(available, debt) for _, available, debt in seen(api, client, ["record"])} <= {(0, 4), (0, 0), (0, 3)}
    assert standing(client, "record") == (13, {"a": 2, "b": 8, "c": 1}, 0, 3)
    client.correct("call", {"a": 11})
    client.correct("run", {"c": 3})
    settle(api)
    assert (standing(client, "call"), standing(client, "run")) == ((11, {"a": 11}, 0, 1), (9, {"c": 3}, 1, 0))
    client.top_up("call", 3, reference="more")
    api.pipeline.settle()
    assert standing(client, "call") == (11, {"a": 11}, 2, 0)


@pytest.mark.scenario
def test_a_refund_can_be_spent_before_the_ledger_has_it(api, client):
    """The correction is then taken back, which the account no longer covers."""
    for name, own_run in (("call", False), ("run", True)):
        bill(client, name, {"a": 10}, own_run=own_run)
    api.settle()
    for name in ("call", "run"):
        client.correct(name, {"a": 2, "b": 5})
        client.refund(name, 3, reference=f"back-{name}")
        client.correct(name, {"a": 10})
    assert {available for _, available, _ in seen(api, client, ["call", "run"])} == {0}
    assert standing(client, "call") == standing(client, "run") == (10, {"a": 10}, 0, 3)


def test_a_waiver_is_not_lost_to_another_unit(api, client, tenant):
    """The correction is refused and changes nothing."""
    bill(client, "w", {"a": 10})
    client.correct("w", {"a": 20})
    settle(api)
    [case], key = client.cases(), grant_key()
    with api.pipeline.connect(Database.CORE) as core:
        commands_late.request_command(core, case.id, action="waive", actor="ana")
        commands_late.approve(core, case.id, approver="ben")
        granted = commands_late.mint_grant(core, case.id, key=key, bound_workload=tenant)
    with api.pipeline.connect(Database.BILLING) as books:
        apply_late_command(books, LateCommand(granted.command, granted.token), caller=tenant, keys=[key.public_key()])
    with pytest.raises(Conflict, match=r"usage\.a: was waived"):
        client.correct("w", {"b": 19})
    assert standing(client, "w") == (10, {"a": 20}, 0, 0)


@pytest.mark.scenario
def test_a_top_up_pays_whole_cases_oldest_first_and_once(api, client, tenant, monkeypatch):
    """A younger case that fits waits for an older one. Collectors race, and one with an outdated list takes nothing."""
    collect = partial(DebtCollector(api.pools[Database.BILLING]).step, 50)
    client.record([UsageRecord(id=name, account="acme", price_book="units", usage={"free": 1}) for name in "zyx"])
    for name, debt in (("z", 5), ("y", 4), ("x", 2)):
        client.correct(name, {"a": debt})
        api.settle()

    def after(amount):
        client.top_up("acme", amount, reference=secrets.token_hex())
        with ThreadPoolExecutor(3) as threads:
            charged = sum(future.result() for future in [threads.submit(collect) for _ in range(3)])
        return charged > 0, client.account("acme").available, sorted(case.run for case in client.cases())

    assert after(3) == (False, 4, ["x", "y", "z"])
    assert after(4) == (True, 3, ["x", "y"])
    outdated = [(case.id, "acme", 1) for case in client.cases() if case.run == "y"]
    with monkeypatch.context() as patched:
        patched.setattr(store_settlement, "covered_cases", lambda *_: outdated)
        assert (collect(), client.account("acme").debt) == (0, 6)
    cases = [case.id for case in client.cases()]
    assert after(3) == (True, 0, [])
    api.settle()
    assert (client.account("acme").charged, client.statement("acme").debt) == (11, 0)
    audit = "select actor, action from billing.audit_record where subject_ref = any (%s)"
    assert rows(api, audit, cases) == [("oceanway.debt-collector", "settlement.late_charge")] * 2
    with api.pipeline.connect(Database.CORE) as core:
        states = core.execute("select state from operations.late_case where case_ref = any (%s)", (cases,)).fetchall()
    assert (states, cases_ever(api, tenant)) == ([("resolved",)] * 2, 3)


@pytest.mark.scenario
def test_random_corrections_keep_totals_and_a_cheaper_one_adds_no_debt(api, client):
    """Some corrections follow each other while the first is in the pipeline. The oracle is quantity times price."""
    seed = secrets.randbits(32)
    print(f"seed {seed}")  # noqa: T201
    rng = random.Random(seed)
    before = dict.fromkeys((f"r{number}" for number in range(6)), (10, 0))
    for number, name in enumerate(before):
        bill(client, name, {"a": 4, "c": 2}, is_record=number % 2, own_run=number % 3 == 0)
    for _ in range(2):
        latest = {}
        for name in [*before, *rng.sample(sorted(before), 2)]:
            usage = {unit: Decimal(rng.randrange(1, 60)) / 10 for unit in rng.sample(sorted(PRICES), rng.randint(1, 3))}
            latest.setdefault(name, []).append(usage)
            client.correct(name, usage)
            if rng.random() < 0.3:
                api.forwarder.step(1000)
        settle(api)
        for name, usages in latest.items():
            cost = sum(quantity * PRICES[unit] for unit, quantity in usages[-1].items())
            total, quantities, available, debt = standing(client, name)
            assert (total, quantities, available - debt) == (cost, usages[-1], 10 - cost), name
            if len(usages) == 1 and cost <= before[name][0]:
                assert debt <= before[name][1], name
            before[name] = cost, debt


@pytest.mark.scenario
def test_money_that_was_advanced_pays_for_no_other_unit(api, client):
    """The ledger still has the first amount, of which 6 are refunded and spent."""
    bill(client, "run", {"a": 10}, own_run=True)
    api.settle()
    client.correct("run", {"a": 4, "free": 1})
    client.refund("run", 6, reference="spent")
    client.correct("run", {"a": 10})
    client.correct("run", {"b": 10})
    assert {available for _, available, _ in seen(api, client, ["run"])} == {0}
    assert standing(client, "run") == (10, {"b": 10}, 0, 6)


@pytest.mark.scenario
def test_a_refund_does_not_pay_the_debt_that_its_correction_cancels(api, client, monkeypatch):
    """The refund comes from the window or from the run with the debt. A collector may have listed the case before."""
    collect, names = partial(DebtCollector(api.pools[Database.BILLING]).step, 50), ["call", "run"]
    for name in names:
        bill(client, name, {"a": 10}, own_run=name == "run")
        client.correct(name, {"a": 14, "free": 1})
    settle(api)
    cases = [case.id for case in client.cases()]
    query = """select exposure_case_ref, exposure_case_ref, state_revision from billing.dimension_state
    where exposure_case_ref = any (%s)"""
    outdated = rows(api, query, cases)
    for name in names:
        client.correct(name, {"a": 5})
    assert (len(outdated), collect()) == (2, 0)
    with api.pipeline.connect(Database.BILLING) as connection:
        assert store_settlement.covered_cases(connection, 50) == []
    with monkeypatch.context() as patched:
        patched.setattr(store_settlement, "covered_cases", lambda *_: outdated)
        assert collect() == 0
    assert {available for _, available, _ in seen(api, client, names)} == {5}
    assert [standing(client, name) for name in names] == [(5, {"a": 5}, 5, 0)] * 2
    assert rows(api, "select action from billing.late_command_result where case_ref = any (%s)", cases) == []


@pytest.mark.scenario
def test_debt_that_a_correction_leaves_is_collected(api, client):
    """It waits only until the ledger has the correction."""
    bill(client, "call", {"a": 10})
    client.correct("call", {"a": 14})
    settle(api)
    client.correct("call", {"a": 12})
    client.top_up("call", 5, reference="more")
    assert {available for _, available, _ in seen(api, client, ["call"])} == {5, 3}
    assert standing(client, "call") == (12, {"a": 12}, 3, 0)


@pytest.mark.scenario
def test_a_window_waits_for_its_run_without_holding_the_account(api, client, tenant):
    """A forwarder that holds the run may be waiting for a correction, which needs the account."""
    bill(client, "call", {"a": 10})
    api.settle()
    client.correct("call", {"a": 5})
    [(run, account)] = rows(api, "select run_id, account from api.spending_window where tenant = %s", tenant)
    connect = partial(api.pipeline.connect, Database.BILLING)
    with connect() as poster, connect() as observer, ThreadPoolExecutor(1) as threads:
        process_id = poster.info.backend_pid
        with connect() as forwarder, forwarder.transaction():
            forwarder.execute("select from api.run where run_id = %s for no key update", (run,))
            posted = threads.submit(poster.execute, "select api.post_begin_v1(%s)", (run,))
            wait_until_blocked(observer, process_id)
            rows(api, "select from billing.account where billing_account_id = %s for no key update nowait", account)
        posted.result()
    api.settle()
    assert standing(client, "call") == (5, {"a": 5}, 5, 0)
