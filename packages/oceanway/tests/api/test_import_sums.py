"""Sums are never billed twice. The rows are made up."""

import json
import os
import random
from collections import Counter
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from functools import partial
from typing import NamedTuple

import pytest
from openpyxl import Workbook

from oceanway.imports import sums
from tests.kit.seeds import varied

ANTHROPIC = "usage_date_utc,model,api_key,usage_input_tokens_no_cache,usage_output_tokens"
OPENAI = "start_time,end_time,num_model_requests,model,api_key_id,input_tokens,output_tokens,input_cached_tokens"
OWN = "date,model,api_key,input_tokens,output_tokens"
JANUARY = datetime(2026, 1, 1, tzinfo=UTC)
HOUR, DAY = timedelta(hours=1), timedelta(days=1)
PRICES = {"large": (2, 10), "small": (1, 3)}
"""Millionths for an input and an output token."""

pytestmark = pytest.mark.req("REF-63")


class Result(NamedTuple):
    """`verdict` is `quiet`, `stopped`, or `partial` if rows were rejected."""

    verdict: str
    message: str
    import_id: str | None


@pytest.fixture
def load(client, oceanway, tmp_path):
    """Give a function that imports lines under a header."""
    client.top_up("acme", 10_000, reference="more")
    for model, (inputs, outputs) in PRICES.items():
        client.publish_prices(model, {"input_tokens": inputs, "output_tokens": outputs}, per=10**6)

    def load(lines, *options, header=ANTHROPIC, saved=None):
        (path := tmp_path / "usage.csv").write_text("\n".join([header, *lines]), encoding="utf-8")
        if saved:
            os.utime(path, (saved.timestamp(),) * 2)
        time = f"--column=time={header.partition(',')[0]}"
        code, out, error = oceanway("import", str(path), "--account=acme", time, *options, "--json")
        assert code in {0, 1, 7}, out + error
        if code == 7:
            return Result("partial", out, json.loads(out)["importId"])
        if code:
            return Result("stopped", out + error, None)
        return Result("quiet", error, json.loads(out)["importId"])

    return load


def days(*pairs, key="a", model="large"):
    """For each day of January, a sum of that many million input tokens, which cost 2 each."""
    return [f"2026-01-{day:02},{model},{key},{count}000000,0" for day, count in pairs]


def hours(*pairs):
    """Likewise for the hours of January 5."""
    return [f"2026-01-05 {hour:02}:00,large,a,{count}000000,0" for hour, count in pairs]


CASES = {
    "hours, then their day": (hours((10, 1), (11, 2)), days((5, 3)), "stopped"),
    "a day, then its hours": (days((5, 3)), hours((10, 1), (11, 2)), "stopped"),
    "days, then one's only hour": (days((5, 3), (6, 1)), hours((10, 3)), "stopped"),
    "a last day that has grown": (days((5, 1), (6, 2)), days((5, 1), (6, 3)), "stopped"),
    "the older download last": (days((5, 1), (6, 3)), days((5, 1), (6, 2)), "stopped"),
    "grouped by key": (days((5, 3), key=""), days((5, 1)) + days((5, 2), key="b"), "stopped"),
    "some hours, then their day": (hours((10, 1)), days((5, 3)), "stopped"),
    "days, then a later hour": (days((5, 3), (6, 1)), hours((10, 2)), "stopped"),
    "a day, then a later hour": (days((5, 3)), hours((10, 2)), "stopped"),
    "a day that has grown": (days((5, 1)), days((5, 2)), "stopped"),
    "a respelled key": (days((5, 1), key="My key"), days((5, 2), key="my\xa0key"), "stopped"),
    "a key, then a placeholder": (days((5, 1)), days((5, 2), key="NaN"), "stopped"),
    "a key, then no key": (days((5, 1)), days((5, 2), key=""), "stopped"),
    "no key, then a key": (days((5, 3), key=""), days((5, 2), key="b"), "stopped"),
    "a key, then it and another": (days((5, 1)), days((5, 2)) + days((5, 3), key="b"), "stopped"),
    "a renamed key, regrouped": (days((5, 3)), days((5, 1), (5, 2), key="b"), "stopped"),
    "another key": (days((5, 1), (6, 2)), days((5, 3), (6, 4), key="b"), "quiet"),
    "one equal day of three": (days((5, 3), (6, 1), (7, 1)), days((5, 1), (5, 2), (6, 5), (7, 6), key="b"), "quiet"),
    "the next hours": (hours((0, 1), (11, 2)), hours((12, 2), (13, 1)), "quiet"),
    "constant hours": (hours((0, 1)), hours((1, 1)), "quiet"),
    "the next day": (days((5, 1)), days((5, 1), (6, 3)), "quiet"),
    "the day before": (days((6, 3)), days((5, 1)), "quiet"),
    "a further key": (days((5, 1)), days((5, 1)) + days((5, 2), key="b"), "quiet"),
    "another model": (days((5, 1)), days((5, 2), model="small"), "quiet"),
}


@pytest.mark.scenario(cases=3)
@pytest.mark.parametrize("case", CASES)
@pytest.mark.parametrize("header", [ANTHROPIC, OWN], ids=["provider", "own"])
def test_an_overlap_stops_and_names_the_earlier_import(client, load, case, header):
    """A dry run says the same. Once a file is billed, it is quiet."""
    load = partial(load, header=header)
    first, second, verdict = CASES[case]
    earlier, charged = load(first), client.account("acme").charged
    tried, result = load(second, "--dry-run"), load(second)
    assert (earlier.verdict, result.verdict, tried.message) == ("quiet", verdict, result.message)
    assert (client.account("acme").charged == charged) == (verdict == "stopped")
    if verdict != "quiet":
        assert f"import {earlier.import_id} (usage.csv) of 2026-01-05 to " in result.message
        assert "\\n" not in result.message
        assert load(second, "--allow-similar").verdict == load(second).verdict == "quiet"


def spans(*sums, key="a"):
    """OpenAI's rows, each with a day of January, a length in days, and millions of input tokens."""
    starts = [(int((JANUARY + (day - 1) * DAY).timestamp()), length, count) for day, length, count in sums]
    return [f"{at},{at + 86400 * length},9,large,{key},{count}000000,0,0" for at, length, count in starts]


@pytest.mark.parametrize("options", [(), ("--own-run", "--wait=0")])
def test_a_sum_covers_its_whole_period(client, load, oceanway, options):
    """Its amount is named once. The next day is free, and so are its days after an undo."""
    week = load(spans((5, 7, 7)), *options, header=OPENAI)
    inside = load(spans((7, 1, 1), (11, 1, 2)), header=OPENAI)
    assert f"cost 6, and 14 is already billed by import {week.import_id}" in inside.message
    assert load(spans((4, 1, 1), (12, 1, 3)), header=OPENAI).verdict == "quiet"
    assert load(spans((7, 1, 5), key="b"), "--dry-run", header=OPENAI).verdict == "quiet"
    assert oceanway("import", "--undo", week.import_id, "--wait=0")[0] == 0
    assert load(spans((7, 1, 1), (11, 1, 2)), header=OPENAI).verdict == "quiet"
    assert len(client.imports()) == 3


def test_other_usage_is_billed_unless_a_sign_shows_the_same(client, load):
    """The option is for exports that name no key, and a regrouped copy still stops."""
    load(days((5, 3), key=""))
    assert "pass --other-usage" in load(days((5, 4), key="")).message
    assert "costs exactly as much" in load(days((5, 1), (5, 2), key=""), "--other-usage").message
    assert (load(days((5, 4), key=""), "--other-usage").verdict, client.account("acme").charged) == ("quiet", 14)


UNNAMED = {
    "days that pandas has trimmed": ("date,model,input_tokens,input_cached_tokens", ["2026-01-05"], (), "stopped"),
    "hours": ("time,model,input_tokens,output_tokens", ["2026-01-05 10:00"], (), "stopped"),
    "days in India": ("date,model,input_tokens,output_tokens", ["2026-01-05"], ("--timezone=Asia/Kolkata",), "stopped"),
    "the next day": ("date,model,input_tokens,output_tokens", ["2026-01-06"], (), "quiet"),
    "calls": ("time,model,input_tokens,output_tokens", ["2026-01-05 10:00", "2026-01-05 10:00:07"], (), "quiet"),
    "rows with IDs": ("date,model,input_tokens,id", ["2026-01-05"], (), "quiet"),
}


@pytest.mark.parametrize("case", UNNAMED)
def test_rows_without_ids_at_full_hours_may_be_sums(client, load, case):
    """The others are billed, although they cost exactly as much as that day's usage."""
    header, times, options, verdict = UNNAMED[case]
    load(hours((10, 1)) + hours((10, 2)))
    assert load([f"{time},large,3000000,0" for time in times], *options, header=header).verdict == verdict
    assert client.account("acme").charged == 6 + 6 * len(times) * (verdict == "quiet")


def test_calls_with_only_a_date_stop_only_on_a_day_that_has_others(client, load):
    """A file that repeats the day's earlier calls needs no option."""
    load = partial(load, header=OWN)
    assert load(days((5, 1), (5, 2))).verdict == load(days((5, 1), (5, 2), (5, 4), (6, 1))).verdict == "quiet"
    assert "pass --other-usage" in load(days((6, 2), (6, 3))).message
    assert (load(days((6, 2), (6, 3)), "--other-usage").verdict, client.account("acme").charged) == ("quiet", 26)


@pytest.mark.scenario(cases=1)
@pytest.mark.parametrize("options", [(), ("--run-per-row",), ("--own-run", "--wait=0")])
def test_the_manuals_steps_replace_a_grown_day(api, client, load, oceanway, options):
    """The earlier file has a day that the new one lacks."""
    earlier = load(days((4, 1), (5, 1), (6, 2)), *options)
    assert "fresh export of all days from 2026-01-04 to 2026-01-07" in load(days((5, 1), (6, 3), (7, 1))).message
    assert oceanway("import", "--undo", earlier.import_id, "--wait=0")[0] == 0
    assert load(days((4, 1), (5, 1), (6, 3), (7, 1))).verdict == "quiet"
    api.settle()
    assert client.account("acme").charged == 12


ADVICE = {
    "grown": (days((5, 1), (6, 2)), days((5, 1), (6, 3)), "cost 6, and 4 is", {"undo", "again"}),
    "grown, without a model": (
        days((5, 1), (6, 2)) + days((5, 1), model="small"),
        days((5, 1), (6, 3)),
        "Sums from 2026-01-06 00:00 to 2026-01-07 00:00 UTC",
        {"undo", "fresh"},
    ),
    "regrouped and grown": (
        days((4, 1), (5, 3), (6, 1)),
        days((5, 1), (5, 2), (6, 2), (7, 1)),
        "Sums from 2026-01-05 00:00 to 2026-01-07 00:00 UTC",
        {"undo", "fresh"},
    ),
    "regrouped, with a new model": (
        days((5, 3)),
        days((5, 1), (5, 2)) + days((5, 1), model="small"),
        "cost 7, and 6 is",
        {"undo", "again"},
    ),
    "older": (days((5, 1), (6, 3), (7, 1)), days((4, 1), (5, 1), (6, 2)), "2026-01-05 to 2026-01-07.", {"leave"}),
    "older or corrected": (days((5, 1), (6, 3)), days((5, 1), (6, 2)), "cost 4, and 6 is", {"leave", "undo", "again"}),
    "a part": (days((4, 1), (5, 1)), days((5, 2)), "Nothing was billed", {"undo", "fresh"}),
}


@pytest.mark.scenario(cases=5)
@pytest.mark.parametrize("case", ADVICE)
def test_the_advice_follows_from_the_amounts_and_the_days(load, case):
    """It also names the option that overrides the stop."""
    first, second, fact, advice = ADVICE[case]
    earlier, result = load(first), load(second)
    phrases = {
        "undo": f"--undo {earlier.import_id}",
        "again": "import this file again",
        "fresh": "one fresh export",
        "leave": "leave that time out",
    }
    assert fact in result.message
    assert {name for name, phrase in phrases.items() if phrase in result.message} == advice
    assert "pass --" in result.message


def test_pandas_totals_are_skipped_and_its_joined_text_is_explained(client, oceanway, tmp_path):
    """As `loc["Total"]`, `pivot_table(margins=True)` and `sum()` write them."""
    client.publish_prices("tiered", {"input_tokens": 2, "input_tokens__batch": 1}, per=10**6, rules=3)
    rows = "0,2026-01-05,tiered,,1", "1,2026-01-06,tiered,standardflex,1", "Total,,,,2", ",All,,,2", ",,All,,2"
    (path := tmp_path / "usage.csv").write_text("\n".join([",date,model,speed,input_tokens", *rows]))
    result = json.loads(oceanway("import", str(path), "--account=acme", "--json")[1])
    assert (result["accepted"], result["skippedRows"]["totals"]) == (1, 3)
    assert ["joined from the cells" in one["reason"] for one in result["rejected"]] == [True]


def test_the_upgrade_notes_find_and_refund_a_doubled_day(api, client, load, oceanway):
    """Its runs cost more than the provider's row, and undoing the hours leaves the day."""
    earlier = load(hours((10, 1), (11, 2)))
    load(days((5, 3), (6, 1)), "--allow-similar")
    out = oceanway("runs", "acme", "--start=2026-01-05", "--end=2026-01-06", "--json")[1]
    assert sorted(run["total"] for run in json.loads(out)["runs"]) == ["2", "4", "6"]
    assert oceanway("import", "--undo", earlier.import_id, "--wait=0")[0] == 0
    api.settle()
    assert load(days((5, 3), (6, 1))).verdict == "quiet"
    assert client.account("acme").charged == 8


def test_a_day_that_was_imported_before_its_end_stops_its_later_sum(api, load):
    """Release 0.13.0 billed such a day. Otherwise the seller can say that it is of another key."""
    earlier = load(days((5, 1)))
    assert load(days((5, 2)), "--dry-run", "--other-usage").verdict == "quiet"
    api.sql("update api.import set created_at = '2026-01-05 18:00Z' where import_id = %s", earlier.import_id)
    result = load(days((5, 2)), "--other-usage")
    assert (result.verdict, "before that period had ended" in result.message) == ("stopped", True)


def test_litellms_daily_export_meets_the_calls_that_are_billed(client, load):
    """A call that is corrected to nothing no longer counts."""
    header = "Date,Team,Team ID,Model,Spend ($),Requests,Total Tokens,Prompt Tokens,Completion Tokens"
    run = client.close_run(client.admit("acme", "large", reserve=1).id, {"input_tokens": 1000})

    def day(tokens):
        row = f"{run.occurred_at.astimezone(UTC):%F},shop,t1,large,0.002,1,{tokens},{tokens},0"
        return load([row], "--ignore=Requests", "--dry-run", header=header, saved=JANUARY)

    assert (day(1000).verdict, day(1500).verdict) == ("stopped", "stopped")
    assert "calls that were not imported" in day(1500).message
    client.correct(run.id, {"input_tokens": 0})
    assert day(1000).verdict == "quiet"


def test_a_period_can_have_more_rows_than_a_request(load, monkeypatch):
    """Those that are billed are no other usage."""
    monkeypatch.setattr(sums, "BATCH_MAX", 2)
    billed = days((5, 1), (5, 2), (5, 3))
    assert load(billed).verdict == load(billed + days((5, 7))).verdict == "quiet"


def test_a_merged_tier_does_not_bill_again_what_was_billed_without_it(client, oceanway, tmp_path):
    """Release 0.10.0 read such a cell as empty, and the tier is part of a row's ID."""
    client.publish_prices("tiered", {"input_tokens": 2, "input_tokens__batch": 1}, per=10**6)
    book, path = Workbook(), tmp_path / "usage.xlsx"
    for row in ("service_tier", "date", "input_tokens"), ("batch", "2026-01-05", 1000), (None, "2026-01-06", 2000):
        book.active.append(row)
    book.create_sheet("Notes")
    book.save(path)
    command = "import", str(path), "--account=acme", "--price-book=tiered", "--json"
    earlier = json.loads(oceanway(*command)[1])
    book.active.merge_cells("A2:A3")
    book.save(path)
    code, *output = oceanway(*command)
    assert (code, earlier["importId"] in str(output), "was read: 'Sheet'" in str(output)) == (1, True, True)
    assert (client.account("acme").charged, earlier["unreadSheets"]) == (Decimal("0.005"), ["Notes"])


class Call(NamedTuple):
    """One request to the provider."""

    time: datetime
    model: str
    key: str
    inputs: int
    outputs: int


def month(rng):
    """Calls in January, of which some are in a day's first hour."""
    return [
        Call(
            JANUARY + day * DAY + rng.choice([0, rng.randrange(24), rng.randrange(24)]) * HOUR + rng.random() * HOUR,
            rng.choice(list(PRICES)),
            rng.choice("ab"),
            rng.randrange(1, 10**6),
            rng.randrange(1, 10**5),
        )
        for day in range(31)
        for _ in range(rng.randrange(9))
    ]


def export(calls, width, *, by_key, header):
    """The provider's rows for these calls."""
    inputs, outputs = Counter(), Counter()
    for call in calls:
        group = call.time - (call.time - JANUARY) % width, call.model, call.key if by_key else ""
        inputs[group] += call.inputs
        outputs[group] += call.outputs
    for group in sorted(inputs):
        (start, model, key), counts = group, f"{inputs[group]},{outputs[group]}"
        if header == OPENAI:
            yield f"{start.timestamp():.0f},{(start + width).timestamp():.0f},1,{model},{key},{counts},0"
        else:
            yield f"{start:{'%F' if width == DAY else '%F %R'}},{model},{key},{counts}"


def price(calls):
    """What the calls cost one by one."""
    return sum(Decimal(c.inputs * PRICES[c.model][0] + c.outputs * PRICES[c.model][1]) for c in calls) / 10**6


@pytest.mark.scenario
@pytest.mark.parametrize("seed", range(40))
def test_any_exports_of_a_month_cost_its_calls_or_the_import_stops(client, load, request, capsys, seed):
    """A file that has no billed call, and shares no day and model with one, is quiet."""
    seed = varied(seed)
    request.node.add_report_section("call", "seed", f"{seed}\n{capsys.readouterr().out}")  # `load` reads the output
    rng, verdicts = random.Random(seed), Counter()
    calls, header, billed = month(rng), rng.choice([ANTHROPIC, OPENAI]), set()
    for _ in range(14):
        start, width, keys = JANUARY + rng.randrange(28) * DAY, rng.choice([HOUR, DAY]), rng.choice(["a", "b", "ab"])
        start += rng.choice([0, rng.randrange(24)]) * HOUR * (width == HOUR)
        end = start + rng.randrange(1, 10) * DAY - rng.choice([0, rng.random()]) * DAY  # the time of the download
        part = {call for call in calls if start <= call.time < end and call.key in keys}
        if not part:
            continue
        result = load(export(part, width, by_key=rng.random() < 0.5, header=header), header=header)
        verdicts[result.verdict] += 1
        if result.verdict == "quiet":
            billed |= part
        else:
            assert {(call.time.day, call.model) for call in part} & {(call.time.day, call.model) for call in billed}
        assert client.account("acme").charged == price(billed), result
    assert 0 < verdicts["quiet"] < verdicts.total()
