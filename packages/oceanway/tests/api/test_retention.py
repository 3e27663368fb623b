"""After a purge, the API answers as before and bills nothing twice."""

from decimal import Decimal

import pytest

from oceanway.client import Conflict, UsageRecord
from oceanway.installation.layout import Database
from packages.oceanway.tests.kit.retention import simulated

USAGE = {"input_tokens": 1000, "output_tokens": 100}


@pytest.mark.scenario
def test_statements_and_idempotency_survive_a_purge(api, client, tmp_path):
    """A run with an unforwarded correction is kept, and so are a window's runs while its calls can be corrected."""
    record = UsageRecord(id="record", account="acme", price_book="mini", usage=USAGE)
    names = ["corrected", "late", "record"]
    with simulated(api.pipeline, tmp_path) as site:
        client.record([record], own_run=True)
        for name in names[:2]:
            client.close_run(client.admit("acme", "mini", reserve="0.01", run_id=name, own_run=True).id, USAGE)
        client.close_run(client.admit("acme", "mini", reserve="0.01", run_id="call", own_run=True).id, USAGE)
        api.settle()
        client.correct("call", {"input_tokens": 4000})  # a unit falls, so it joins a window and keeps its run
        client.correct("corrected", USAGE | {"input_tokens": 1600})
        api.settle()
        site.advance(100)
        site.maintain()
        client.correct("late", USAGE | {"input_tokens": 2600})
        before = client.statement("acme"), client.account("acme"), [client.run(name) for name in names]
        site.purge()
        assert {key.rpartition("|")[2] for key in site.purged()} == {"corrected", "record"}
        assert (client.statement("acme"), client.account("acme"), [client.run(name) for name in names]) == before

        assert [one.status for one in client.record([record], own_run=True)] == ["duplicate"]
        assert client.admit("acme", "mini", reserve="0.01", run_id="corrected", own_run=True).state == "settled"
        assert client.close_run("corrected", USAGE).total == Decimal("0.0003")
        assert client.correct("corrected", USAGE | {"input_tokens": 1600}).state == "settled"
        for usage in ({"input_tokens": 1}, {"output_tokens": 999}):
            with pytest.raises(Conflict, match="older than the retention period"):
                client.correct("corrected", usage)
        api.settle()
        statement = client.statement("acme")
        api.sql("update api.spending_window set posted_at = posted_at - interval '1000 days'")
        site.purge()
        assert {key.rpartition("|")[2].partition("/")[0] for key in site.purged()} == {*names, "call", "window"} - {
            "late"
        }
        assert client.statement("acme") == statement
        assert api.prove().is_complete
        assert client.account("acme").charged == sum(map(Decimal, ("0.0003", "0.00045", "0.00021", "0.0006")))
        assert site.admin[Database.BILLING].execute("select * from billing.audit_balance").fetchall() == []
