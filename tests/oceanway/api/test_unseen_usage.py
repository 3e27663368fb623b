"""Usage that is not billed causes a warning, a refusal or a line in `status`."""

import json
import re
from copy import deepcopy
from dataclasses import asdict, dataclass, field
from decimal import Decimal

import pytest
from psycopg.errors import QueryCanceled

from oceanway.cli.commands import status
from oceanway.client import InvalidRequest, UsageRecord
from oceanway.installation.settings import Settings
from oceanway.upkeep.store import expired_last_day
from oceanway.usage.providers import beside
from tests.providers import answers

PRICES = {"input_tokens": 2, "cached_input_tokens": "0.2", "cache_write_tokens": "2.5", "output_tokens": 10}
USAGE = {"input_tokens": 1000, "output_tokens": 200, "total_tokens": 1200}
MESSAGES = [
    {"content": [answers.SEARCH] * 2},
    {"content": "a", "response_metadata": {"grounding_metadata": {"web_search_queries": ["a", "b"]}}},
    {"content": [{"type": "server_tool_use", "name": "web_search"}] * 2},
]


def bill(client, usage):
    """What a call with this report costs."""
    with client.meter("acme", "large", reserve="0.1") as call:
        return call.report(usage).total


class Message(dict):
    """Has its members as attributes too."""

    __getattr__ = dict.get


def test_langchains_searches_warn_once_with_the_line_that_bills_them(client, caplog, monkeypatch):
    """Once for each provider. A message whose searches are billed causes no warning."""
    monkeypatch.setattr(beside, "_warned", set())
    client.publish_prices("large", PRICES | {"web_search_requests": 10_000}, per=1_000_000)
    original = {"usage": answers.MESSAGE["usage"]}
    whole = MESSAGES[2] | {"type": "ai", "usage_metadata": USAGE, "response_metadata": original}
    assert (bill(client, whole), caplog.messages) == (Decimal("0.024"), [])
    for shape in MESSAGES:
        message = Message(deepcopy(shape | {"type": "ai", "usage_metadata": USAGE}))
        assert bill(client, message | {"usage_metadata": USAGE | {"web_search_requests": 2}}) == Decimal("0.024")
        assert caplog.messages == []
        assert bill(client, message) == bill(client, message) == Decimal("0.004")
        (warning,) = caplog.messages
        exec(warning.rpartition(": ")[2], {"message": message})  # noqa: S102
        assert bill(client, message) == Decimal("0.024")
        caplog.clear()


@dataclass
class RequestUsage:
    """Some fields of pydantic-ai's. The input includes both cache counts."""

    input_tokens: int = 6000
    cache_write_tokens: int = 1000
    cache_read_tokens: int = 0
    output_tokens: int = 200
    cache_audio_read_tokens: int = 0
    details: dict = field(default_factory=dict)


@pytest.mark.parametrize("rules", [1, 2, 3])
def test_pydantic_ais_usage_is_refused_with_a_remedy(client, rules):
    """The remedy bills each token once. Counts that were billed correctly still are."""
    client.publish_prices("large", PRICES, per=1_000_000, rules=rules)
    bare = {name: one for name, one in asdict(RequestUsage()).items() if name != "details"}
    for refused in (RequestUsage(), RequestUsage(cache_write_tokens=0), {"usage": RequestUsage()}, bare):
        with pytest.raises(InvalidRequest, match="pydantic-ai") as error:
            bill(client, refused)
    remedy = eval(re.search(r"\{.*\}", str(error.value))[0], {"usage": RequestUsage(cache_read_tokens=4000)})  # noqa: S307
    assert bill(client, remedy) == Decimal("0.002") + Decimal("0.0008") + Decimal("0.0025") + Decimal("0.002")
    assert bill(client, bare | {"cache_write_tokens": 0}) == Decimal("0.014")
    assert bill(client, {"input_tokens": 6000, "cache_write_tokens": 1000}) == Decimal("0.0145")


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
