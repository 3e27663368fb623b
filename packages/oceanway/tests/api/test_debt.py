"""A correction decides a call's debt exactly and once. After that, only a late command changes it."""

from decimal import Decimal
from itertools import product

import pytest

from packages.oceanway.tests.api.test_corrections import PRICES, bill, rows, seen, settle, standing
from packages.oceanway.tests.api.test_funds import command

pytestmark = pytest.mark.req("REF-59", "REF-50")


@pytest.fixture(autouse=True)
def _uncollected(api, client):
    client.publish_prices("units", PRICES)
    api.pipeline.start_works(collect_debt=False)
    yield
    api.pipeline.start_works()
    assert api.prove().is_complete, api.prove()
    assert rows(api, "select * from billing.audit_balance") == []


def billed(api, client, usage, funds, kinds=("",)):
    """Names of accounts with one call each: in a window and as a whole run, which the ledger has."""
    names = {f"{kind}-{own_run}": own_run for kind, own_run in product(kinds, (False, True))}
    for name, own_run in names.items():
        bill(client, f"n{name}", usage, funds=funds, is_record=False, own_run=own_run)
    api.settle()
    return [f"n{name}" for name in names]


@pytest.mark.scenario
def test_funds_that_arrive_before_the_ledger_has_the_debt_do_not_pay_it(api, client):
    """Nor do funds that cover only one of two units."""
    names = billed(api, client, {"a": 1, "b": 1}, 12, ("topped", "part"))
    for name in names:
        client.correct(name, {"a": 9, "b": 9})
    for name in names[:2]:
        client.top_up(name, 20, reference=f"more-{name}")
    assert seen(api, client, names) == {(14, 30, 16), (-6, 10, 16)}
    assert [case.amount for case in client.cases()] == [8] * 8


@pytest.mark.scenario
def test_a_paid_increase_stays_paid_when_debt_follows_at_once(api, client, tenant):
    """The ledger has neither when the second is accepted."""
    names = billed(api, client, {"a": 10}, 13)
    for name, quantity in product(names, (13, 18)):
        client.correct(name, {"a": quantity})
    assert seen(api, client, names) == {(-5, 0, 5)}
    assert rows(api, "select from billing.advance where starts_with(billing_account_id, %s)", f"ow.api/{tenant}|") == []
    assert [case.amount for case in client.cases()] == [5, 5]


@pytest.mark.scenario
def test_a_correction_pays_what_its_call_owes_if_the_balance_covers_it(api, client):
    """The unit with the debt falls, rises or stays, while another one falls or rises."""
    usages = [{"a": 5, "b": 7}, {"a": 5, "b": 12}, {"a": 4, "b": 10}, {"a": 6, "b": 10}]
    names = billed(api, client, {"a": 5, "b": 5}, 10, range(4))
    for name in names:
        client.correct(name, {"a": 5, "b": 10})
    settle(api)
    for place, name in enumerate(names):
        usage = usages[place // 2]
        client.top_up(name, sum(usage.values()) - 9, reference=f"more-{name}")
        client.correct(name, usage)
    assert seen(api, client, names) == {(1, 1, 0)}
    assert client.cases() == []


@pytest.mark.scenario
def test_debt_is_exact_although_the_price_does_not_divide_the_payment(api, client):
    """10 were paid, and now buy a third of 10 at a price of 3. A top-up or a later correction settles the other 2."""
    names = billed(api, client, {"a": 10}, 10, ("paid", "corrected"))
    for name in names:
        client.correct(name, {"c": 4})
    assert seen(api, client, names) == {(-2, 0, 2)}
    assert [case.amount for case in client.cases()] == [2] * 4
    for name in names:
        client.top_up(name, 2, reference=f"more-{name}")
    for name in names[2:]:
        client.correct(name, {"c": 4, "free": 1})
    assert seen(api, client, names[2:]) == {(0, 0, 0)}
    api.pipeline.start_works()
    settle(api)
    assert [standing(client, name) for name in names[:2]] == [(12, {"c": 4}, 0, 0)] * 2
    assert client.cases() == []


@pytest.mark.slow
def test_a_waiver_returns_the_remainder_that_its_case_includes(api, client, tenant):
    """The ledger's case is for a quantity, so it cannot leave out the billionth that was paid."""
    bill(client, "w", {"a": 10})
    client.correct("w", {"c": 4})
    settle(api)
    command(api, tenant, client.cases()[0], "waive")
    assert standing(client, "w") == (Decimal("9.999999999"), {"c": 4}, Decimal("1e-9"), 0)
