"""Over a year of metered calls under a retention policy, only what belongs to a window's period remains."""

from collections import Counter
from datetime import UTC, datetime, timedelta
from decimal import Decimal

import pytest

from oceanway.client import UsageRecord
from oceanway.installation.layout import Database
from packages.oceanway.tests.kit.retention import KEEP_DAYS, growth_of, simulated

USAGE = {"input_tokens": 1000}
QUARTER = 90
SAME_TIME = """-- Totals are by day, and near the end of a month by quarter hour, so the clock could add a row.
update api.call as c set occurred_at = (select min(occurred_at) from api.call where window_id = c.window_id)"""
OLDER = """
update api.spending_window set posted_at = posted_at - %(age)s, opened_at = opened_at - %(age)s;
update api.record set occurred_at = occurred_at - %(age)s;
update api.record_horizon set occurred_at = occurred_at - %(age)s"""


@pytest.mark.scenario
@pytest.mark.timeout(400)
@pytest.mark.req("REF-59")
def test_growth_does_not_depend_on_the_number_of_calls(api, client, tmp_path):
    """The second quarter has ten times the calls of the third, and leaves the same rows behind."""
    calls, history = [4, 40, 4, 4], []
    with simulated(api.pipeline, tmp_path) as site:
        policy = site.settings.retention.model_copy(update={"id_days": 2 * KEEP_DAYS})
        site.settings = site.settings.model_copy(update={"retention": policy})
        undated = UsageRecord(id="undated", account="acme", price_book="mini", usage=USAGE)
        dated = undated.model_copy(update={"id": "dated", "occurred_at": datetime.now(UTC) - timedelta(days=61)})
        client.record([undated, dated])
        for quarter, count in enumerate(calls):
            for number in range(count):
                client.close_run(client.admit("acme", "mini", reserve="0.01", run_id=f"{quarter}-{number}").id, USAGE)
            api.sql(SAME_TIME)
            api.settle()
            site.advance(QUARTER)
            for statement in OLDER.split(";"):
                site.admin[Database.BILLING].execute(statement, {"age": timedelta(days=QUARTER)})
            site.maintain()
            site.purge(50)
            site.purge(50)  # IDs are deleted once the horizon is committed
            history.append(Counter({key: len(rows) for key, rows in site.rows("seapost", "operations", "api").items()}))

    def kept(rows):
        return {key: count for key, count in rows.items() if growth_of(*key) != "logs"}

    assert kept(history[1] - history[0]) == kept(history[2] - history[1])
    assert {key for key in history[3] - history[2] if growth_of(*key) == "flat"} == set()
    assert [(rows["billing", "api.call"], rows["billing", "api.record"]) for rows in history] == [(0, 1)] * 4
    assert client.statement("acme").total == client.account("acme").charged == Decimal("0.00015") * (sum(calls) + 2)
    repeated, expired = client.record([undated, dated])
    assert (repeated.status, expired.status, "expired" in expired.problem.detail) == ("duplicate", "rejected", True)
    assert api.prove().is_complete
