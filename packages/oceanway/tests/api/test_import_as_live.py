"""The same usage costs the same, whether it is metered live, recorded or imported."""

import csv
import io
import json
from hashlib import sha256
from types import SimpleNamespace

import pytest
from pydantic import ValidationError

from oceanway.cli.main import run
from oceanway.client import InvalidRequest, UsageRecord

TIME = "2026-01-16T14:30:00+00:00"
PLAIN = {"input_tokens": 1, "output_tokens": 10, "web_search_requests": 1000, "output_audio_tokens": 30}
PRICES = PLAIN | {
    f"{unit}__{tier}": PLAIN[unit] * factor
    for tier, factor in (("fast", 6), ("eu", 2), ("us", 3), ("priority", 4))
    for unit in ("input_tokens", "output_tokens")
}
COUNTS = {"input_tokens": 100, "output_tokens": 10}
SEARCHES = [{"type": "web_search_call", "id": name, "status": "completed"} for name in "ab"]
RESPONSE = {"object": "response", "status": "completed", "output": [], "usage": COUNTS | {"total_tokens": 110}}
GROUNDED = [{"finishReason": "STOP", "groundingMetadata": {"webSearchQueries": ["a", "b"]}}]
GEMINI = {"candidates": GROUNDED, "usageMetadata": {"promptTokenCount": 100, "candidatesTokenCount": 10}}
DONE = [{"type": "response.output_item.done", "item": one} for one in SEARCHES]

# Each with its cost under rules 2 and 3. None is a refusal.
RESPONSES = [
    (RESPONSE, 200, 200),
    (RESPONSE | {"output": SEARCHES}, 200, 2200),
    (RESPONSE | {"output": [{"type": "file_search_call"}]}, 200, None),
    (RESPONSE | {"tool_usage": {"web_search": {"num_requests": 2}}}, 2200, 2200),
    (RESPONSE | {"data_residency": "eu"}, 400, 400),
    (RESPONSE | {"data_residency": "jp"}, 200, None),
    (RESPONSE | {"speed": "fast"}, 1200, 1200),
    (RESPONSE | {"speed": "fast", "usage": COUNTS | {"speed": "standard"}}, 200, 200),
    (RESPONSE | {"service_tier": "priority"}, 800, 800),
    (RESPONSE | {"metadata": {"service_tier": "priority"}}, 800, 800),
    (RESPONSE | {"status": "in_progress"}, None, None),
    ({"usage": COUNTS, "response": {"output": SEARCHES}}, 200, 2200),
    ({"type": "message", "content": [], "stop_reason": None, "usage": COUNTS}, None, None),
    (GEMINI, 200, 2200),
    (GEMINI | {"candidates": [{"content": {}}]}, None, None),
]
STREAMS = [
    ([*DONE, *DONE, {"type": "response.completed", "response": RESPONSE}], 200, 2200),
    ([*DONE, {"type": "response.completed", "response": RESPONSE | {"output": SEARCHES[:1]}}], 200, 2200),
    ([*DONE, {"type": "response.completed", "response": RESPONSE | {"output": SEARCHES}}], 200, 2200),
    (DONE, None, None),
]
COLUMNS = [
    ({"speed": "fast"}, 1200, 1200),
    ({"speed": "standard", "inference_geo": "global"}, 200, 200),
    ({"inference_geo": "us"}, 600, 600),
    ({"data_residency": "eu"}, 400, 400),
    ({"data_residency": "global"}, 200, 200),
    ({"traffic_type": "ON_DEMAND_PRIORITY"}, 800, 800),
    ({"server_tool_use": {"web_search_requests": 2}}, 2200, 2200),
    ({"output_tokens_details": {"audio_tokens": 5}}, 300, 300),
    ({"completion_tokens_details": {"audio_tokens": 5}}, 300, 300),
    ({"total_tokens": 110}, 200, 200),
    ({"total_tokens": 500}, None, None),
    ({"total_tokens": 130, "output_tokens_details": {"reasoning_tokens": 20}}, 400, 400),
]

pytestmark = pytest.mark.req("REF-63")


@pytest.fixture
def load(api, client, tenant, tmp_path, monkeypatch, capsys):
    """Give a function that imports a text and returns the result, or the error that stopped it."""
    monkeypatch.setenv("OCEANWAY_API_URL", api.url)
    monkeypatch.setenv("OCEANWAY_API_KEY", api.key(tenant))
    client.top_up("acme", 10**8, reference="more")
    for rules in (2, 3):
        client.publish_prices(f"r{rules}", PRICES, rules=rules)

    def load(text, *options, book="r3"):
        (path := tmp_path / "usage").write_text(text)
        code = run(["import", str(path), "--account", "acme", "--price-book", book, "--json", *options])
        out, error = capsys.readouterr()
        return json.loads(out.splitlines()[-1]) if code in {0, 7} else out + error

    return load


def as_line(row):
    """The row as JSON Lines."""
    return json.dumps({"time": TIME} | row) + "\n"


def as_csv(row):
    """The row as CSV, with objects as JSON."""
    cells = [json.dumps(one) if isinstance(one, dict | list) else one for one in row.values()]
    csv.writer(text := io.StringIO()).writerows([["time", *row], [TIME, *cells]])
    return text.getvalue()


def cost(result):
    """The amount of an import of one row, or None if the row was rejected."""
    return None if result["rejected"] else int(result["amounts"]["USD"])


def live(client, book, usage):
    """What a metered call and a record cost."""
    try:
        with client.meter("acme", book, reserve=1) as call:
            metered = call.report(usage).total
    except InvalidRequest:
        metered = None
    try:
        record = UsageRecord(id="one", account="acme", price_book=book, usage=usage)
    except ValidationError:
        return [metered, None]
    return [metered, client.record([record], dry_run=True)[0].amount]


@pytest.mark.scenario
def test_a_response_costs_the_same_on_every_path(client, load):
    """As a line of its own, or as a member of one, which can also be a stream."""
    for response, *amounts in RESPONSES + STREAMS:
        for book, amount in zip(("r2", "r3"), amounts, strict=True):
            found = live(client, book, response)
            found.append(cost(load(as_line({"body": response}), "--dry-run", "--column=usage=body", book=book)))
            if isinstance(response, dict):
                column = ["--column=usage=usageMetadata"] if "usageMetadata" in response else []
                found.append(cost(load(as_line(response), "--dry-run", *column, book=book)))
            assert set(found) == {amount}, (book, response, found)


@pytest.mark.scenario
def test_columns_cost_what_the_same_usage_object_does(client, load):
    """In both formats."""
    for more, *amounts in COLUMNS:
        for book, amount in zip(("r2", "r3"), amounts, strict=True):
            imported = [cost(load(write(COUNTS | more), "--dry-run", book=book)) for write in (as_csv, as_line)]
            assert [*live(client, book, COUNTS | more), *imported] == [amount] * 4, (book, more)


def test_a_tier_under_another_heading_is_mapped_or_stops_the_import(load):
    """An ignored column is not read, and one that contradicts the usage object is refused."""
    other = as_csv(COUNTS | {"usage.speed": "fast"})
    assert "--column speed='usage.speed'" in load(other, "--dry-run")
    assert cost(load(other, "--dry-run", "--column=speed=usage.speed")) == 1200
    assert "no column 'mode'" in load(other, "--dry-run", "--column=speed=mode")
    assert cost(load(as_csv(COUNTS | {"Data Residency": "EU"}), "--dry-run")) == 400
    assert cost(load(as_csv(COUNTS | {"speed": "fast"}), "--dry-run", "--tag=speed=speed")) == 1200
    assert cost(load(as_csv(COUNTS | {"speed": "fast"}), "--dry-run", "--ignore=speed")) == 200
    assert cost(load(as_csv(COUNTS | {"data_residency": "**eu**"}), "--dry-run")) is None
    assert cost(load(as_csv(COUNTS | {"speed": "41.5"}), "--dry-run")) == 200
    assert cost(load(as_csv(COUNTS | {"output": SEARCHES}), "--dry-run")) == 2200
    for row, reason in (
        (as_csv(COUNTS | {"output": str(SEARCHES)}), "output: seems to hold usage"),
        (as_line({"service_tier": "priority", "usage": COUNTS | {"service_tier": "standard"}}), "contradicts"),
        (as_line(RESPONSE | {"output": [{"type": {}}]}), "wrong type"),
    ):
        assert reason in load(row, "--dry-run")["rejected"][0]["reason"]


def test_an_empty_count_of_long_requests_is_zero(client, load):
    """It marks the row as a sum just as 0 does, but is no usage by itself."""
    client.publish_prices("long", {"input_tokens": 1, "input_tokens__above_200k": 2})
    for write, empty in ((as_csv, ""), (as_csv, 0), (as_line, None)):
        row = {"input_tokens": 5_000_000, "input_tokens__above_200k": empty}
        assert cost(load(write(row), "--dry-run", book="long")) == 5_000_000
    assert cost(load(as_csv({"input_tokens": "", "input_tokens__above_200k": ""}), book="long")) is None


@pytest.mark.scenario
def test_rows_whose_other_usage_an_earlier_release_dropped_are_not_billed_again(client, load):
    """With and without IDs. Only a row whose tier has another price is pointed out."""
    client.publish_prices("r1", PLAIN, rules=1)
    rows = [
        as_line(RESPONSE | {"output": SEARCHES}),
        as_csv(COUNTS | {"speed": "fast"}),
        as_csv(COUNTS | {"data_residency": "jp"}),
        as_line(COUNTS | {"server_tool_use": {"web_search_requests": 2}}),
        as_line(COUNTS | {"completion_tokens_details": {"audio_tokens": 2}, "iterations": [{"step": 1}]}),
        as_line({"usage": COUNTS, "tool_usage": {"web_search": {"num_requests": 2}}}),
    ]
    for book, repeats in (("r1", [1, 1, 1, 1, 1, 1]), ("r2", [1, 0, 1, 1, 1, 1])):
        for day, (row, duplicates) in enumerate(zip(rows, repeats, strict=True), start=1):
            time = f"2026-0{book[1]}-0{day}T00:00:00+00:00"
            digest = sha256(json.dumps(["acme", None, time, {k: str(v) for k, v in COUNTS.items()}]).encode())
            former = f"row-{digest.hexdigest()[:32]}-1"
            client.record([UsageRecord(id=former, account="acme", price_book=book, usage=COUNTS, occurred_at=time)])
            text = row.replace(TIME, time)
            named = f'{{"id":"{former}",{text[1:]}' if text[0] == "{" else "id," + text.replace("\n", f"\n{former},", 1)
            for result in (load(text, book=book), load(named, book=book)):
                assert (result["accepted"], result["duplicates"]) == (0, duplicates), (book, row, result)
    assert client.account("acme").charged == 12 * 200


def test_rows_that_differ_only_beside_their_usage_are_other_calls(client, load):
    """Each is billed once, whichever file has it."""
    rows = [as_line(RESPONSE | more) for more in ({}, {"output": SEARCHES}, {"speed": "fast"})]
    assert [cost(load(row, "--allow-similar")) for row in rows] == [200, 2200, 1200]
    assert load("".join(rows))["duplicates"] == 3
    assert client.account("acme").charged == 3600


def test_a_record_takes_an_object_and_older_rules_name_what_they_cannot_read(client):
    """The error is about the tier, not about a number."""
    response = SimpleNamespace(usage=SimpleNamespace(**COUNTS))
    assert UsageRecord(id="a", account="acme", price_book="mini", usage=response).usage == COUNTS
    for rules, more in ((1, {"speed": "fast"}), (2, {"data_residency": "eu"})):
        client.publish_prices(f"old{rules}", PLAIN, rules=rules)
        with pytest.raises(InvalidRequest, match=r"names a tier.*rules=3"):
            client.close_run(client.admit("acme", f"old{rules}", reserve="0.1").id, COUNTS | more)
