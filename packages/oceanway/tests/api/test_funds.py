"""What pays for a call, and what a correction changes before the ledger has it."""

from datetime import UTC, datetime, timedelta
from importlib.resources import files
from itertools import product

import pytest

from oceanway.api import accounts
from oceanway.api.store import call
from oceanway.client import Conflict, InsufficientFunds, UsageRecord
from oceanway.contracts.errors import Stale
from oceanway.installation.layout import Database
from oceanway.pipeline.billing.late_commands.collector import DebtCollector
from oceanway.pipeline.billing.late_commands.command import LateCommand, apply_late_command
from oceanway.pipeline.operations import commands_late
from oceanway.runtime.composition import steps_of
from packages.oceanway.tests.api.test_corrections import bill, cases_ever, rows, seen, settle
from packages.oceanway.tests.kit.billing_settlement_commands import grant_key

pytestmark = pytest.mark.req("REF-59", "REF-61")


@pytest.fixture(autouse=True)
def _proved(api, client):
    client.publish_prices("units", {"a": 1, "b": 1})
    yield
    proof = api.prove()
    assert (proof.wrong_accounts, proof.wrong_windows, proof.wrong_calls) == (0, 0, 0)
    assert rows(api, "select * from billing.audit_balance") == []


def use(client, account, name, amount, **options):
    """Bill past usage."""
    record = UsageRecord(id=name, account=account, price_book="units", usage={"a": amount})
    assert client.record([record], **options)[0].status == "accepted"


def funds(client, name):
    """Credit and refundable cash."""
    account = client.account(name)
    return account.credit, account.refundable


def command(api, tenant, case, action):
    """An operator's approved command."""
    key = grant_key()
    with api.pipeline.connect(Database.CORE) as core:
        commands_late.request_command(core, case.id, action=action, actor="ana")
        commands_late.approve(core, case.id, approver="ben")
        granted = commands_late.mint_grant(core, case.id, key=key, bound_workload=tenant)
    with api.pipeline.connect(Database.BILLING) as books:
        apply_late_command(books, LateCommand(granted.command, granted.token), caller=tenant, keys=[key.public_key()])


def test_a_decrease_returns_what_paid_for_the_call_last(client):
    """Cash stays cash although credit was spent in between, and credit stays credit."""
    for own_run in (False, True):
        name = f"own-{own_run}"
        bill(client, name, {"a": 50}, funds=100, own_run=own_run)
        client.grant_credit(name, 20, reference=f"gift-{name}")
        use(client, name, f"later-{name}", 15, own_run=own_run)
        found = []
        for amount in (60, 53, 0):
            client.correct(name, {"a": amount})
            found.append(funds(client, name))
        assert found == [(0, 45), (2, 50), (5, 100)]
        client.void(name, f"gift-{name}")
        client.correct(f"later-{name}", {"a": 5})
        assert (funds(client, name), client.statement(name).expired_credit) == ((0, 100), 15)


def test_credit_that_paid_an_overdraft_comes_back(api, client, tenant):
    """It does not turn into cash. Debt that is waived has taken none."""
    bill(client, "over", {"a": 14}, is_record=False)
    bill(client, "debt", {"a": 10})
    client.correct("debt", {"a": 20})
    for name in ("over", "debt"):
        client.grant_credit(name, 6, reference=f"gift-{name}")
    assert (funds(client, "over"), funds(client, "debt")) == ((2, 0), (6, 0))
    client.correct("over", {"a": 7})
    settle(api)
    command(api, tenant, client.cases()[0], "waive")
    assert (funds(client, "over"), funds(client, "debt")) == ((6, 3), (6, 0))


@pytest.mark.scenario
def test_credit_pays_for_debt_before_cash(api, client):
    """Cash would cover all but 1. The credit is granted or returned, before or after the ledger has the debt."""
    names = {f"{own}-{back}-{posted}": (own, back) for posted, own, back in product((True, False), repeat=3)}
    for name, (own_run, _) in names.items():
        bill(client, name, {"a": 10}, funds=110, own_run=own_run)
    api.settle()
    for name, (_, is_returned) in names.items():
        if name == "True-True-False":  # the first whose debt the ledger does not get
            settle(api)
        if is_returned:
            client.grant_credit(name, 200, reference=f"gift-{name}")
            use(client, name, f"other-{name}", 200)
        client.correct(name, {"a": 111})
    for name, (_, is_returned) in names.items():
        assert client.account(name).debt == 101
        if is_returned:
            client.correct(f"other-{name}", {"a": 0})
        else:
            client.grant_credit(name, 200, reference=f"gift-{name}")
    assert {client.account(name).balance for name in names} == {199}
    settle(api)
    assert {(*funds(client, name), client.account(name).debt) for name in names} == {(99, 100, 0)}


def test_credit_is_not_spent_on_debt_that_is_not_charged(api, client):
    """As in release 0.3.0, it stays in the account, and all of it can expire."""
    bill(client, "debt", {"a": 10})
    client.correct("debt", {"a": 20})
    settle(api)
    client.grant_credit("debt", 6, reference="gift")
    assert funds(client, "debt") == (6, 0)
    client.void("debt", "gift")
    assert (client.account("debt").balance, client.statement("debt").expired_credit) == (-10, 6)


def test_an_uncovered_increase_before_the_finalization_is_debt_and_no_overdraft(api, client):
    """So later credit pays for all of it. The ledger may finalize a report that has fallen and risen since."""
    bill(client, "raised", {"a": 10}, funds=110, own_run=True)
    bill(client, "again", {"a": 110}, funds=110, own_run=True)
    api.forwarder.step(1000)
    client.correct("again", {"a": 10})
    names = ["raised", "again"]
    for name in names:
        client.correct(name, {"a": 111})
    assert seen(api, client, names) == {(-1, 100, 101)}
    for name in names:
        client.grant_credit(name, 200, reference=f"gift-{name}")
    settle(api)
    assert {(*funds(client, name), client.bill(name, wait_seconds=0).total) for name in names} == {(99, 100, 111)}


def end_credit(api, client, name, how):
    """End the credit that has its account's name."""
    if how == "void":
        client.void(name, name)
    else:
        api.sql("update api.credit set ends_at = now() where split_part(credit_ref, '|', 2) = %s", name)
    if how == "swept":
        sweep(api)


def sweep(api):
    """How many accounts the expiry worker visits."""
    with api.pools[Database.BILLING].connection() as billing:
        return call(billing, "credit_expire_v1", 100, False)[0]["value"]  # noqa: FBT003


@pytest.mark.parametrize("how", ["void", "swept", "unswept"])
def test_ended_credit_is_held_for_the_calls_that_reserved_it(api, client, how):
    """A top-up does not release it, and later calls do not take it."""
    for own_run, reserve in product((False, True), (8, 10)):
        name = f"held-{how}-{own_run}-{reserve}"
        client.create_account(name)
        client.grant_credit(name, 10, reference=name)
        client.admit(name, "units", reserve=reserve, run_id=name, own_run=own_run)
        end_credit(api, client, name, how)
        client.top_up(name, 100, reference=f"pay-{name}")
        use(client, name, f"past-{name}", 1, own_run=own_run)
        client.close_run(client.admit(name, "units", reserve=5, own_run=own_run).id, {"a": 2})
        assert (sweep(api), funds(client, name)) == (0, (reserve, 97))
        client.close_run(name, {"a": 8})
        assert (funds(client, name), client.statement(name).expired_credit) == ((0, 97), 2)


@pytest.mark.scenario(cases=1)
@pytest.mark.parametrize("how", ["void", "swept", "unswept"])
def test_ended_credit_covers_nothing_new(api, client, how):
    """It was never reserved, or a call has released it by costing less or by failing."""
    for own_run, outcome in product((False, True), ("none", "succeeded", "failed")):
        name = f"gone-{how}-{own_run}-{outcome}"
        client.create_account(name)
        client.grant_credit(name, 10, reference=name)
        if outcome != "none":
            client.admit(name, "units", reserve=10, run_id=name, own_run=own_run)
        end_credit(api, client, name, how)
        if outcome != "none":
            client.close_run(name, {"a": 1}, outcome=outcome)
        if outcome == "failed":
            settle(api)
        for is_whole in (False, True):
            with pytest.raises(InsufficientFunds):
                client.admit(name, "units", reserve=1, own_run=is_whole)
            record = UsageRecord(id=f"new-{name}", account=name, price_book="units", usage={"a": 1})
            assert client.record([record], own_run=is_whole)[0].problem.status == 402
        sweep(api)
        assert client.account(name).balance == 0


@pytest.mark.scenario
def test_an_increase_is_paid_or_owed_at_once(api, client):
    """No refund or admission can take the money while the ledger catches up, and the month closes with one cost."""
    names = {f"{own_run}-{amount}": (own_run, amount) for own_run, amount in product((False, True), (60, 130))}
    for name, (own_run, _) in names.items():
        client.create_account(name)
        client.top_up(name, 100, reference=name)
        record = UsageRecord(
            id=name, account=name, price_book="units", usage={"a": 10}, occurred_at="2025-01-05T00:00Z"
        )
        client.record([record], own_run=own_run)
    api.settle()
    for name, (_, amount) in names.items():
        assert client.correct(name, {"a": amount}).total == amount
        with pytest.raises(InsufficientFunds):
            client.refund(name, 41, reference="farewell")
        with pytest.raises(InsufficientFunds):
            client.admit(name, "units", reserve=41)
    client.close_period("2025-01")
    assert [client.statement(name, period="2025-01").billed for name in names] == [60, 130] * 2
    assert seen(api, client, names) == {(40, 40, 0), (-30, 90, 120)}
    assert [client.statement(name, period="2025-02").adjustments for name in names] == [[]] * 4


@pytest.mark.scenario
@pytest.mark.req("REF-50")
def test_cancelled_debt_never_reaches_the_ledger_or_is_charged(api, client, tenant):
    """One increase is on its way when it is taken back. The other has a case, which a top-up would cover."""
    for name in ("late", "open"):
        bill(client, name, {"a": 10}, own_run=True)
    api.settle()
    client.correct("open", {"a": 14})
    api.settle()
    [case] = client.cases()
    client.correct("late", {"a": 14})
    api.forwarder.step(1000)
    for name in ("late", "open"):
        client.correct(name, {"a": 10})
        client.top_up(name, 5, reference=f"more-{name}")
    with pytest.raises(Stale, match="yet to reach the ledger"):
        command(api, tenant, case, "charge")
    api.pipeline.settle()
    assert seen(api, client, ["late", "open"]) == {(5, 5, 0)}
    charges = "select amount from billing.ledger_entry where kind = 'settle' and starts_with(billing_account_id, %s)"
    assert (rows(api, charges, f"ow.api/{tenant}|"), cases_ever(api, tenant)) == ([(10,), (10,)], 1)
    assert {client.run(name).state for name in ("late", "open")} == {"settled"}


def test_the_policy_decides_whether_debt_is_collected(api):
    """The catch-up worker runs without the collector."""
    for collect_debt in (True, False):
        steps = steps_of("catch-up", api.pools[Database.BILLING], None, lease=timedelta(1), collect_debt=collect_debt)
        assert [isinstance(step.__self__, DebtCollector) for _, step in steps] == [False, True][: 1 + collect_debt]


def test_an_undo_reports_what_it_returned(api, client, tenant):
    """The call was corrected after its import."""
    client.top_up("acme", 60, reference="more")
    begun = client.begin_import("file", digest="file")
    use(client, "acme", "row", 50, import_id=begun.id)
    client.correct("row", {"a": 5})
    assert client.undo_import(begun.id).amounts == {"USD": 50}
    with api.pools[Database.BILLING].connection() as billing:
        assert call(billing, "import_list_v2", tenant, begun.id, 0, 1)[0]["returned"] == {"USD": "5"}


@pytest.mark.scenario
def test_an_undo_does_not_report_cancelled_debt_as_returned(api, client):
    """In a window and as a whole run, before and after the ledger has the debt."""
    client.top_up("acme", 30, reference="more")
    for own_run, is_posted in product((False, True), repeat=2):
        name = f"{own_run}-{is_posted}"
        begun = client.begin_import(name, digest=name)
        use(client, "acme", name, 26, import_id=begun.id, own_run=own_run)
        api.settle()
        client.correct(name, {"a": 5013})
        if is_posted:
            settle(api)
        undone = client.undo_import(begun.id, wait_seconds=0)
        assert (undone.returned, client.account("acme").balance) == ({"USD": 26}, 31)


@pytest.mark.scenario
def test_what_a_correction_frees_pays_the_debt_of_its_call_at_once(api, client):
    """12 are paid for one unit and 2 owed for another, which then rises, stays or falls."""
    cases = [({"b": 7}, 7, 0), ({"a": 5, "b": 2}, 7, 0), ({"a": 11, "b": 2}, 12, 1), ({"a": 6, "b": 1}, 7, 0)]
    for is_posted in (False, True):
        names = {f"{is_posted}-{own}-{n}": (own, *case) for own in (False, True) for n, case in enumerate(cases)}
        for name, (own_run, *_) in names.items():
            bill(client, name, {"a": 12}, funds=12, is_record=False, own_run=own_run)
        api.settle()
        for name in names:
            client.correct(name, {"a": 12, "b": 2})
        if is_posted:
            settle(api)
        for name, (_, usage, charged, debt) in names.items():
            client.correct(name, usage)
            statement = client.statement(name)
            assert (statement.charged, statement.debt, client.account(name).debt) == (charged, debt, debt), name
        assert seen(api, client, names) == {(5, 5, 0), (-1, 0, 1)}


def test_what_cannot_be_booked_is_refused_with_its_reason(client, monkeypatch):
    """A refund above all deposits, a voided reference, usage in the future, and a table's constraint."""
    with pytest.raises(InsufficientFunds, match="only 1 USD is refundable"):
        client.refund("acme", 150, reference="typo")
    client.top_up("acme", 9, reference="second")
    client.refund("acme", 5, reference="back")
    with pytest.raises(InsufficientFunds, match="only 5 USD is refundable"):
        client.void("acme", "second")
    for post in (client.top_up, client.grant_credit):
        post("acme", 1, reference=post.__name__)
        client.void("acme", post.__name__)
        with pytest.raises(Conflict, match="reference: was voided"):
            post("acme", 1, reference=post.__name__)
    for own_run in (False, True):
        times = {f"{own_run}{minutes}": datetime.now(UTC) + timedelta(minutes=minutes) for minutes in (1, 10)}
        batch = [
            UsageRecord(id=name, account="acme", price_book="units", usage={"a": 1}, occurred_at=at)
            for name, at in times.items()
        ]
        near, far = client.record(batch, own_run=own_run)
        assert (near.status, far.problem.detail) == ("accepted", "occurred_at: must not be in the future")
    assert (client.set_low_balance("acme", 0).low_balance, client.account("acme").balance) == (0, 3)
    monkeypatch.setattr(accounts, "read_account", lambda session, _: session.call("alert_set_v1", "t", "a", -1))
    with pytest.raises(Conflict, match="balance_alert_threshold_check"):
        client.account("acme")


def test_the_migration_keeps_unspent_credit_and_gives_the_spent_part_to_calls(api, client, tenant):
    """Release 0.3.0 had only ranges of the running total. Here 20 of credit paid from 50 on, and 4 are overdrawn."""
    for name in ("gift", "over"):
        bill(client, name, {"a": 50}, funds=50)
        client.grant_credit(name, 20, reference=f"credit-{name}")
        client.close_run(client.admit(name, "units", reserve=1, run_id=f"{name}-2").id, {"a": 12})
    client.close_run(client.admit("over", "units", reserve=1, run_id="over-3").id, {"a": 12})
    [migration] = [
        one for one in files("oceanway").joinpath("api/sql/migrations").iterdir() if "credit_use" in one.name
    ]
    with api.pipeline.connect(Database.BILLING) as billing, billing.transaction(force_rollback=True):
        billing.execute("""drop table api.credit_use; drop trigger run_recorded on api.run;
            alter table api.credit drop unspent, drop held; alter table api.import drop returned;
            update api.credit set pays = '{[50,70)}'""")
        billing.execute(migration.read_text())
        uses = """select split_part(call_id, '|', 2), credit_ref is not null, low, high from api.credit_use
        where starts_with(account, %s) order by 1, low"""
        assert billing.execute(uses, (f"ow.api/{tenant}|",)).fetchall() == [
            ("gift-2", True, 0, 12),
            ("over-2", True, 0, 12),
            ("over-3", True, 0, 8),
            ("over-3", False, 8, 12),
        ]
        found = call(billing, "account_list_v1", f"ow.api/{tenant}|", "acme", 9)
        assert [(one["balance"], one["credit"]) for one in found] == [(8, 8), (-4, 0)]
