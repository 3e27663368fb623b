"""What the ledger gets for a spending window."""

from decimal import Decimal

import pytest

from oceanway.client import UsageRecord
from oceanway.installation.layout import Database


@pytest.mark.scenario
@pytest.mark.req("REF-59")
def test_a_window_is_one_exact_charge_unless_its_digits_do_not_fit(api, client, tenant):
    """The unit stays exact when a correction lowers a quantity to its ninth decimal place."""
    client.publish_prices("media", {"images": "0.5", "seconds": "7e-18"})
    images = {"small": 1, "large": 2}  # 18 and 19 digits of the unit 1e-18
    for account, count in images.items():
        client.create_account(account)
        client.top_up(account, 2, reference=account)
        usage = {"images": count, "seconds": 3}
        client.record([UsageRecord(id=account, account=account, price_book="media", usage=usage)])
    api.settle()
    for account, count in images.items():
        client.correct(account, {"images": count, "seconds": "1e-9"})
    api.settle()
    query = """select split_part(r.billing_account_id, '|', 2), count(*), sum(d.settled_amount)
    from billing.reservation as r join billing.dimension_state as d using (billing_reservation_id)
    where r.run_id like %s group by 1 order by 1"""
    with api.pipeline.connect(Database.BILLING) as connection:
        assert connection.execute(query, [f"ow.api/{tenant}|window/%"]).fetchall() == [
            ("large", 2, Decimal("1.000000000000000000000000007")),
            ("small", 1, Decimal("0.500000000000000000000000007")),
        ]
    assert api.prove().is_complete


@pytest.mark.req("REF-59")
def test_many_models_share_one_window_of_at_most_two_charges(api, client, tenant):
    """The prices have 18 places, so the amount does not fit one charge. A decrease corrects both."""
    client.top_up("acme", 99, reference="more")
    prices = [Decimal("0.333333333333333333") + number for number in range(12)]
    for number, price in enumerate(prices):
        client.publish_prices(f"m{number}", {"images": price})
        client.record([UsageRecord(id=f"c{number}", account="acme", price_book=f"m{number}", usage={"images": 1})])
    query = """select charge_dimension_key, settled_amount from billing.dimension_state
    where billing_reservation_id like %s order by 1"""
    for count in (12, 11):
        api.settle()
        with api.pipeline.connect(Database.BILLING) as connection:
            fraction = count * Decimal("33333e-18")
            assert connection.execute(query, [f"ow.api/{tenant}|window/%"]).fetchall() == [
                ("amount", sum(prices[:count]) - fraction),
                ("fraction", fraction),
            ]
        assert api.prove().is_complete
        client.correct("c11", {"images": 0})
