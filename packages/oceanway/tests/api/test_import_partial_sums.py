"""A sum is not billed while its period is unfinished or its tier is unknown. The rows are made up."""

import json
from datetime import UTC, datetime

import pytest

from packages.oceanway.tests.api.test_import_sums import ANTHROPIC, DAY, HOUR, JANUARY, OPENAI, days, load  # noqa: F401 - a fixture

# ruff: noqa: F811

pytestmark = pytest.mark.req("REF-63")


def test_the_sums_of_an_unfinished_period_are_rejected(client, load):
    """However much later the file is imported, and whatever --allow-similar says. The next export bills them."""
    result = load(days((4, 1), (5, 1)), "--allow-similar", saved=JANUARY + 4 * DAY + 10 * HOUR)
    (rejected,) = json.loads(result.message)["rejected"]
    assert (rejected["line"], "period ended, at 2026-01-06 00:00 UTC" in rejected["reason"]) == (3, True)
    assert client.account("acme").charged == 2
    assert load(days((4, 1), (5, 2), (6, 1), (7, 1)), saved=JANUARY + 6.5 * DAY).verdict == "partial"
    assert load(days((6, 1), (7, 3)), saved=JANUARY + 7 * DAY).verdict == "quiet"
    assert client.account("acme").charged == 14
    now = int(datetime.now(UTC).timestamp())
    assert load([f"{now - 3600},{now + 3600},1,large,a,1,0,0"], header=OPENAI).verdict == "partial"


def test_a_sellers_own_sum_for_an_unfinished_day_is_rejected(client, load):
    """The next export bills the whole day. Calls with an ID or a time need not wait."""
    header, noon = "date,model,input_tokens", JANUARY + 4.5 * DAY
    result = load(["2026-01-04,large,4000000", "2026-01-05,large,1000000"], header=header, saved=noon)
    (rejected,) = json.loads(result.message)["rejected"]
    assert (rejected["line"], "give it an ID or its exact time" in rejected["reason"]) == (3, True)
    morning_in_tokyo = JANUARY + 4 * DAY - HOUR
    assert load(["2026-01-05,large,1000000"], header=header, saved=morning_in_tokyo).verdict == "partial"
    assert client.account("acme").charged == 8
    assert load(["2026-01-05,large,4000000"], header=header, saved=noon + DAY).verdict == "quiet"
    assert load(["2026-01-06,small,1000000,call-1"], header=f"{header},id", saved=noon + DAY).verdict == "quiet"
    assert load(["2026-01-06 09:15:02,large,1000000"], header=header, saved=noon + DAY).verdict == "quiet"
    assert client.account("acme").charged == 19


def test_an_unfinished_sum_that_is_billed_keeps_its_amount(client, load):
    """A copy of the file hides that it was saved early. Neither the original nor the whole day is billed on top."""
    header, noon = "date,model,input_tokens", JANUARY + 4.5 * DAY
    assert load(["2026-01-05,large,1000000"], header=header).verdict == "quiet"
    assert load(["2026-01-05,large,1000000"], header=header, saved=noon).verdict == "partial"
    assert load(["2026-01-05,large,4000000"], header=header).verdict == "stopped"
    assert client.account("acme").charged == 2


def test_sums_that_have_lost_their_tier_or_time_stop(client, load):
    """A `groupby` drops the columns of text, and adds up the Unix times that it does not group by."""
    prices = {"input_tokens": 2, "output_tokens": 2, "input_tokens__batch": 1, "input_tokens__flex": 1}
    client.publish_prices("tiered", prices, per=10**6)

    def tried(heading, cell, *options, start=1767225600, model="tiered"):
        return load([f"{start},,2,{model},,1000,0,0,{cell}"], "--dry-run", *options, header=f"{OPENAI},{heading}")

    assert "in the tier batch or flex, so nothing" in tried("project_id", "shop", "--allow-similar").message
    assert "in the tier batch or flex, so" in tried("service_tier,batch", ",").message
    assert "in the tier flex, so" in tried("batch", "False").message
    assert "in the tier batch, so" in tried("service_tier", "default").message
    for shown in (
        tried("service_tier,batch", "default,False"),
        tried("service_tier,batch", ",True"),
        tried("batch", "True", "--ignore=batch"),
        tried("project_id", "shop", model="large"),
    ):
        assert shown.verdict == "quiet"
    trimmed = "date,model,input_tokens,input_cached_tokens"
    assert "in the tier batch or flex, so" in load(["2026-01-05,tiered,1000,0"], "--dry-run", header=trimmed).message
    assert load(["2026-01-05 10:17,tiered,1000,0"], "--dry-run", header=trimmed).verdict == "quiet"
    assert "--column time=start_time_iso" in tried("start_time_iso", "2026-01-01T00:00Z", start=2 * 1767225600).message
    assert tried("start_time_iso", "2025-12-31T16:00-08:00", "--service-tier=standard").verdict == "quiet"
    daily = "Date,Model,Spend ($),Requests,Prompt Tokens"
    assert "batch or flex, so" in load(["2026-01-05,tiered,1,1,9"], "--ignore=Requests", header=daily).message
    client.publish_prices("speedy", {"input_tokens": 2, "output_tokens": 2, "input_tokens__fast": 9}, per=10**6)
    assert "in the tier fast, so" in load(days((5, 1), model="speedy")).message
    assert load(["2026-01-05,speedy,a,1,0,"], "--dry-run", header=f"{ANTHROPIC},speed").verdict == "quiet"


def test_one_option_names_the_tier_of_the_sums(client, load):
    """A row keeps a tier of its own. Naming the standard tier leaves a billed row a duplicate."""
    prices = {"input_tokens": 8, "output_tokens": 8, "input_tokens__batch": 4, "input_tokens__flex": 1}
    client.publish_prices("tiered", prices, per=10**6)
    rows = [f"{1767225600 + 86400 * day},,2,tiered,a,1000000,0,0,{tier}" for day, tier in enumerate(["", "", "flex"])]
    for lines, option, charged in (
        (rows[:1], "--ignore=batch", 8),
        (rows[:1], "--service-tier=standard", 8),
        (rows[1:], "--service-tier=batch", 13),
    ):
        assert load(lines, option, header=f"{OPENAI},service_tier").verdict == "quiet"
        assert client.account("acme").charged == charged


def test_batch_flags_that_were_added_up_stop_the_import(client, load):
    """Rows that were grouped by the flag are billed, although their ends are added up too."""
    client.publish_prices("tiered", {"input_tokens": 2, "output_tokens": 2, "input_tokens__batch": 1}, per=10**6)

    def summed(*rows):
        starts = (int((JANUARY + day * DAY).timestamp()) for day in range(len(rows)))
        lines = [f"{a},{n * (a + 86400)},2,tiered,,1000000,0,0,{b}" for a, (n, b) in zip(starts, rows, strict=True)]
        return load(lines, header=f"{OPENAI},batch")

    for row in (2, 1), (7, 1), (1, 2):
        assert f"Line 3, batch: {row[1]} comes from adding up rows" in summed((1, 0), row).message
    assert client.account("acme").charged == 0
    assert summed((2, True), (2, 0), (1, 1)).verdict == "quiet"
    assert client.account("acme").charged == 4
