"""The searches in LangChain's messages are billed if they have a price, and only once."""

import json
from decimal import Decimal
from uuid import uuid4

import pytest

from oceanway.client import InvalidRequest, UsageRecord
from tests.providers import answers

pytestmark = pytest.mark.req("REF-64")

TOKENS = {"input_tokens": 2, "output_tokens": 10}
PRICES = TOKENS | {"web_search_requests": 10_000}
USAGE = {"input_tokens": 1000, "output_tokens": 200, "total_tokens": 1200}
SEARCHES = [answers.SEARCH | {"id": name} for name in "ab"]
MESSAGE = {"type": "ai", "content": SEARCHES, "usage_metadata": USAGE}
CACHED = MESSAGE | {"usage_metadata": USAGE | {"total_cost": 0}}
SEPARATE = {"web_search_requests": 2}
PLAIN, OWN, WHOLE = Decimal("0.004"), Decimal("0.02"), Decimal("0.024")
RULES = pytest.mark.parametrize("rules", [None, 3])


def bill(client, usage, book="large"):
    """What a call with this report costs."""
    with client.meter("acme", book, reserve="0.1") as call:
        return call.report(usage).total


def record(client, *usages):
    """What each record of one request costs, or None if it is rejected."""
    records = [UsageRecord(id=str(uuid4()), account="acme", price_book="large", usage=one) for one in usages]
    return [None if one.problem else one.amount for one in client.record(records)]


@RULES
def test_each_providers_searches_are_billed_once(client, rules):
    """Also from chunks that repeat them, and beside a count that the usage has."""
    client.publish_prices("large", PRICES, per=10**6, rules=rules)
    anthropic = MESSAGE | {"content": [{"type": "server_tool_use", "name": "web_search"}] * 2}
    chunk = {"type": "AIMessageChunk", "content": SEARCHES}
    messages = [
        MESSAGE,
        MESSAGE | {"content": "a", "response_metadata": {"grounding_metadata": {"web_search_queries": ["a", "b"]}}},
        anthropic,
        anthropic | {"response_metadata": {"usage": answers.MESSAGE["usage"]}},
        MESSAGE | {"usage_metadata": USAGE | SEPARATE},
        [chunk, MESSAGE | chunk | {"chunk_position": "last"}],
    ]
    assert [bill(client, one) for one in messages] + record(client, MESSAGE) == [WHOLE] * 7
    with pytest.raises(InvalidRequest, match="billed it from LangChain's messages"):
        bill(client, SEPARATE)
    assert record(client, SEPARATE) == [None]


@pytest.mark.parametrize(
    ("prices", "rules", "right"),
    [(TOKENS, 3, PLAIN), (PRICES, 2, PLAIN), (TOKENS | {"web_search_prompts": 10_000}, 3, Decimal("0.014"))],
)
def test_the_version_decides_what_searches_cost(client, prices, rules, right):
    """Nothing without a price or under older rules."""
    client.publish_prices("large", prices, per=10**6, rules=rules)
    assert bill(client, MESSAGE) == right


@RULES
def test_an_accounts_separate_reports_win(api, client, rules):
    """Those of the same request, and those from before the guard. A log of the call still agrees with its bill."""
    client.publish_prices("large", PRICES, per=10**6, rules=rules)
    assert record(client, MESSAGE, SEPARATE) == [PLAIN, OWN]
    api.sql("delete from api.unit_source")
    with client.meter("acme", "large", reserve="0.1") as call:
        assert call.report(MESSAGE).total == PLAIN
    assert (client.correct(call.id, MESSAGE).total, bill(client, SEPARATE)) == (PLAIN, OWN)
    assert (
        client.record([UsageRecord(id=call.id, account="acme", price_book="large", usage=MESSAGE)])[0].metered
        == "billed"
    )


@pytest.mark.parametrize(("message", "cost"), [(MESSAGE, WHOLE), (CACHED, 0)])
def test_a_log_that_was_imported_without_notes_keeps_its_bills(client, oceanway, tmp_path, monkeypatch, message, cost):
    """Its rows have no IDs, so they are known by their counts. A new row has its searches, or is free if cached."""
    client.publish_prices("large", PRICES, per=10**6, rules=3)
    rows = [json.dumps({"time": f"2025-01-0{day}T09:30:01Z", "response": message}) + "\n" for day in (1, 2)]
    log = tmp_path / "log.jsonl"
    command = "import", str(log), "--account=acme", "--price-book=large", "--column=usage=response"
    log.write_text(rows[0])
    with monkeypatch.context() as earlier:
        earlier.setattr("oceanway.usage.providers.notes.collect", lambda *_: {})
        assert oceanway(*command)[0] == 0
    log.write_text("".join(rows))
    assert (oceanway(*command)[0], client.account("acme").charged) == (0, PLAIN + cost)


@pytest.mark.parametrize("rules", [1, 2, 3])
def test_an_answer_from_langchains_cache_is_free(client, rules):
    """Live and in a record."""
    client.publish_prices("large", PRICES, per=10**6, rules=rules)
    assert (bill(client, CACHED), record(client, CACHED), client.account("acme").charged) == (0, [0], 0)


def test_a_codex_log_is_billed_as_its_live_calls_are(client, oceanway, tmp_path):
    """Whether the event is the row or one of its columns."""
    client.publish_prices("large", TOKENS | {"cached_input_tokens": 1}, per=10**6, rules=3)
    event = {
        "type": "turn.completed",
        "usage": {"input_tokens": 1000, "cached_input_tokens": 800, "output_tokens": 200},
    }
    log, right = tmp_path / "log.jsonl", Decimal("0.0032")
    for number, (row, options) in enumerate([(event, []), ({"event": event}, ["--column=usage=event"])], start=1):
        log.write_text(json.dumps(row | {"id": str(number), "time": f"2025-0{number}-01T09:30:01Z"}))
        found = oceanway("import", str(log), "--account=acme", "--price-book=large", "--allow-similar", *options)
        assert (found[0], client.account("acme").charged) == (0, number * right), found
    assert bill(client, event) == right
