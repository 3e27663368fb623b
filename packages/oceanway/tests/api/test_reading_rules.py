"""A price book version reads usage objects by the rules that it was published with."""

import json
from decimal import Decimal

import pytest

from oceanway.cli.main import run
from oceanway.client import Conflict, InvalidRequest, UsageRecord

PRICES = {"input_tokens": "0.001", "web_search_requests": "0.01"}
SEARCH = {"input_tokens": 10, "server_tool_use": {"web_search_requests": 5}}
SEARCHES = "web_search_requests"
TOKENS, BOTH = Decimal("0.01"), Decimal("0.06")

pytestmark = pytest.mark.req("REF-64")


def billed(client, name, usage, book):
    """What a record, a call and a whole run cost."""
    [record] = client.record([UsageRecord(id=name, account="acme", price_book=book, usage=usage)])
    calls = [client.admit("acme", book, reserve="0.1", own_run=own).id for own in (False, True)]
    totals = [client.close_run(one, usage).usage for one in calls]
    prices = client.price_book(book).prices
    return {record.amount, *(sum(prices[unit] * count for unit, count in one.items()) for one in totals)}


def test_rules_1_read_only_the_top_level_until_the_seller_moves(client):
    """Nested counts and the tier are left to the seller's own units and price books. Open runs keep their rules."""
    client.publish_prices("old", PRICES, rules=1)
    assert billed(client, "a", SEARCH | {"service_tier": "batch"}, "old") == {TOKENS}
    early = client.admit("acme", "old", reserve="0.1").id
    with pytest.raises(InvalidRequest, match="rules=3"):
        client.report(early, {"promptTokenCount": 10})
    client.publish_prices("old", PRICES, version="2", rules=2)
    assert billed(client, "b", SEARCH, "old") == {BOTH}
    assert client.close_run(early, SEARCH).total == TOKENS
    [again] = client.record([UsageRecord(id="a", account="acme", price_book="old", usage=SEARCH)])
    assert (again.status, again.amount) == ("duplicate", TOKENS)


def test_a_program_that_names_no_rules_keeps_those_that_it_has(client):
    """For new versions and new books, until it uses tiers."""
    assert client.price_book("mini").rules == 3
    client.publish_prices("old", {"a": 1}, rules=1)
    published = [
        client.publish_prices("old", {"a": 1}),
        client.publish_prices("old", PRICES, version="2"),
        client.publish_prices("new", PRICES),
        client.publish_prices("mini", PRICES, version="2"),
        client.publish_prices("new", PRICES | {"input_tokens__batch": 0}, version="2"),
        client.publish_prices("old", PRICES, version="3", rules=3),
        client.publish_prices("newest", PRICES),
    ]
    assert [book.rules for book in published] == [1, 1, 1, 3, 2, 3, 2]
    with pytest.raises(Conflict, match="rules"):
        client.publish_prices("old", PRICES, version="2", rules=2)
    with pytest.raises(InvalidRequest, match="rules: must be at least 2"):
        client.publish_prices("tiered", PRICES | {"input_tokens__batch": 0}, rules=1)


def test_a_new_book_does_not_inherit_rules_that_miss_a_unit_priced_for_the_first_time(client, caplog):
    """It is then guarded as on a new installation. Where a program may report the unit, the rules stay."""
    client.publish_prices("old", {"input_tokens": 1}, rules=1)
    assert client.publish_prices("own", {"input_tokens": 1, "seats": 1}).rules == 1
    for _ in range(2):
        book = client.publish_prices("new", PRICES)
        assert (book.rules, book.is_rules_assumed) == (3, True)
    assert client.publish_prices("audio", {"input_tokens": 1, "input_audio_tokens": 2}).rules == 3
    assert billed(client, "a", SEARCH, "new") == {BOTH}
    assert outcomes(client, "new", own={SEARCHES: 5})[0].startswith("usage.web_search_requests: may be billed twice")
    assert client.publish_prices("named", {"file_search_requests": 1}, rules=1).rules == 1
    assert "reading rules" not in caplog.text
    for name, version in (("old", "2"), ("next", "1")):
        assert client.publish_prices(name, PRICES, version=version).rules == 1
        assert f"{name} has reading rules 1, which can miss web_search_requests" in caplog.text
        assert outcomes(client, name, call=SEARCH) + outcomes(client, name, own={SEARCHES: 5}) == [
            TOKENS,
            BOTH - TOKENS,
        ]


def test_a_price_import_moves_a_book_only_on_request(api, client, tenant, tmp_path, monkeypatch):
    """Its prices need rules 2, which could bill the seller's own units twice."""
    monkeypatch.setenv("OCEANWAY_API_URL", api.url)
    monkeypatch.setenv("OCEANWAY_API_KEY", api.key(tenant))
    client.publish_prices("old", {"input_tokens": 1}, rules=1)
    entry = {"input_cost_per_token": 1, "max_input_tokens": 5000}
    long = entry | {"input_cost_per_token_above_2k_tokens": 2}
    (path := tmp_path / "prices.json").write_text(json.dumps({"old": entry, "new": long}))
    assert run(["prices", "import", str(path)]) == 7
    assert [(book.name, book.rules) for book in client.price_books()] == [("mini", 3), ("old", 1)]
    assert run(["prices", "import", str(path), "--rules=3", "--yes"]) == 0
    assert client.price_book("new").context_tokens == 5000
    assert run(["prices", "import", str(path)]) == 0
    assert [book.rules for book in client.price_books("old")] == [1, 3]


def test_only_rules_3_bill_usage_beside_the_usage_object(client):
    """Programs of release 0.3.0 report Gemini's searches separately."""
    candidate = {"finishReason": "STOP", "groundingMetadata": {"webSearchQueries": list("abcde")}}
    response = {"candidates": [candidate], "usageMetadata": {"promptTokenCount": 10}}
    for rules, total in ((2, TOKENS), (3, BOTH)):
        client.publish_prices("gemini", PRICES, version=str(rules), rules=rules)
        with client.meter("acme", "gemini", reserve="0.1") as call:
            assert call.report(response).total == total


def outcomes(client, book, **usages):
    """The amount or the problem of each record of one request."""
    records = [UsageRecord(id=book + name, account="acme", price_book=book, usage=one) for name, one in usages.items()]
    return [one.problem.detail if one.problem else one.amount for one in client.record(records)]


def test_a_request_that_repeats_its_nested_counts_keeps_its_bill_on_a_new_installation(client):
    """Searches and audio of release 0.2.0, and Gemini's searches of 0.3.0. So does one that has only nested counts."""
    audio = {"prompt_tokens": 10, "prompt_tokens_details": {"audio_tokens": 5}}
    grounded = {"promptTokenCount": 10, "beside_usage": {"web_search_requests": 5}}
    for book, call, unit in (("s", SEARCH, SEARCHES), ("a", audio, "audio_tokens"), ("g", grounded, SEARCHES)):
        client.publish_prices(book, PRICES | {"audio_tokens": "0.01"})
        for _ in range(2):
            assert outcomes(client, book, call=call, own={unit: 5}) == [TOKENS, BOTH - TOKENS]
    assert client.statement("acme").total == 3 * BOTH
    client.publish_prices("nested", PRICES)
    assert billed(client, "n", SEARCH, "nested") == {BOTH}


def test_a_count_from_a_second_source_is_refused_until_the_rules_are_named(client):
    """In either order and on every path. The error for an unpriced count names the old rules too."""
    own, twice = {SEARCHES: 5}, "usage.web_search_requests: may be billed twice"
    for book, first, second in (("a", SEARCH, own), ("b", own, SEARCH)):
        client.publish_prices(book, PRICES)
        client.close_run(client.admit("acme", book, reserve="0.01").id, first)
        client.publish_prices(book, PRICES, version="2")
        assert twice in outcomes(client, book, refused=second)[0]
        for own_run in (False, True):
            with pytest.raises(InvalidRequest, match=twice):
                client.close_run(client.admit("acme", book, reserve="0.01", own_run=own_run).id, second)
    plain = client.close_run(client.admit("acme", "b", reserve="0.01").id, {"input_tokens": 10})
    with pytest.raises(InvalidRequest, match=twice):
        client.correct(plain.id, SEARCH)
    paired = outcomes(client, "a", call=SEARCH, own=own)
    assert (paired[0], twice in paired[1]) == (BOTH, True)
    client.publish_prices("a", PRICES, version="3", rules=3)
    assert outcomes(client, "a", other=SEARCH, apart=own) == [BOTH, BOTH - TOKENS]
    for usage in (SEARCH, {"input_tokens": 1, "service_tier": "batch"}):
        assert "publish a version with rules=1" in outcomes(client, "mini", unpriced=usage)[0]
