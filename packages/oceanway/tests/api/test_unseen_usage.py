"""Calls that expire without usage cause a line in `status`."""

import json

import pytest
from psycopg.errors import QueryCanceled

from oceanway.cli.commands import status
from oceanway.client import UsageRecord
from oceanway.installation.settings import Settings
from oceanway.upkeep.store import expired_last_day

USAGE = {"input_tokens": 1000, "output_tokens": 200, "total_tokens": 1200}


@pytest.mark.scenario
def test_status_counts_the_last_days_expired_calls(api, client, oceanway, monkeypatch):
    """Not those with usage, billed since, or older. The exit code stays 0."""
    dsns = {name.value: one.dsn for name, one in api.pipeline.databases.items()}
    monkeypatch.setattr(status, "load_settings", lambda _: Settings.model_validate({"databases": dsns}))
    monkeypatch.setattr(Settings, "process_dsn", lambda _self, process: dsns[process.database])
    assert "expired" not in oceanway("status")[1]
    for name in ("call", "whole", "reported", "billed", "old"):
        client.admit("acme", "mini", reserve="0.1", run_id=name, own_run=name == "whole")
    client.report("reported", USAGE)
    api.sql("update api.call set expires_at = now() where outcome is null")
    api.sql("update api.run set expires_at = now(), forward_at = now() where outcome is null")
    api.settle()
    client.record([UsageRecord(id="billed", account="acme", price_book="mini", usage=USAGE)], bill_expired=True)
    api.sql("update api.call set closed_at = now() - interval '25 hours' where call_id like %s", "%|old")
    code, text, _ = oceanway("status")
    assert (code, "expired without usage in the last day: 2;" in text) == (0, True)
    assert json.loads(oceanway("status", "--json")[1])["expiredLastDayCount"] == 2


def test_a_count_that_times_out_does_not_fail_status():
    """It reads a week of calls."""

    class Slow:
        def execute(self, _query):
            raise QueryCanceled

    assert expired_last_day(Slow()) is None
