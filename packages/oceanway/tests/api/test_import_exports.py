"""Providers' exports cost what the provider charges, and no count or call is billed twice. The rows are made up."""

import json
import re
import shlex
from decimal import Decimal
from pathlib import Path

import pytest

from oceanway.client import InvalidRequest

MANUAL = Path(__file__).parents[4] / "docs/oceanway/imports.md"
TOKENS = {
    "input_tokens": 2,
    "cached_input_tokens": Decimal("0.2"),
    "cache_write_tokens": Decimal("2.5"),
    "cache_write_1h_tokens": 4,
    "cache_write_12h_tokens": 5,
    "input_audio_tokens": 30,
    "cached_audio_tokens": 3,
    "output_tokens": 10,
}
FACTORS = {"": 1, "__batch": Decimal("0.5"), "__flex": Decimal("0.25")}
PRICES = {unit + tier: price * factor for unit, price in TOKENS.items() for tier, factor in FACTORS.items()}
LONG = {"input_tokens": 2, "input_tokens__above_200k": 4, "output_tokens": 10, "output_tokens__above_200k": 15}

OPENAI = (
    "start_time,end_time,start_time_iso,end_time_iso,project_id,num_model_requests,user_id,api_key_id,model,batch,"
    "service_tier,input_tokens,output_tokens,input_cached_tokens,input_cache_write_tokens,input_cache_write_30m_tokens,"
    "input_cache_write_12h_tokens,input_uncached_tokens,input_text_tokens,output_text_tokens,input_cached_text_tokens,"
    "input_audio_tokens,input_cached_audio_tokens,output_audio_tokens,input_image_tokens,input_cached_image_tokens,"
    "output_image_tokens,api_source"
)
DAY = "1767571200,1767657600,2026-01-05T00:00:00+00:00,2026-01-06T00:00:00+00:00"
CACHED = "100000.0,1000.0,80000.0,0,0,0,20000.0,20000.0,1000.0,80000.0,0,0,0,0,0,0,"
OPENROUTER = (
    "generation_id,created_at,cost_total,cost_web_search,cost_cache,cost_file_processing,byok_usage_inference,"
    "tokens_prompt,tokens_completion,tokens_reasoning,tokens_cached,model_permaslug,provider_name,variant,cancelled,"
    "streamed,user,finish_reason_raw,finish_reason_normalized,generation_time_ms,time_to_first_token_ms,app_name"
)
ANTHROPIC = (
    "usage_date_utc,model_version,api_key,workspace,usage_type,context_window,usage_input_tokens_no_cache,"
    "usage_input_tokens_cache_write_5m,usage_input_tokens_cache_write_1h,usage_input_tokens_cache_read,"
    "usage_output_tokens,web_search_count,inference_geo,speed"
)
ENDED = "false,true,,stop,stop,15559,358,shop"
# Each row with its cost at the prices above, worked out from the provider's description of the columns.
EXPORTS = {
    "openai.csv": {
        OPENAI: "0",
        f"{DAY},p,9.0,,k,large,False,default,{CACHED}": "0.066",
        f"{DAY},p,9.0,,k,large,True,default,{CACHED}": "0.033",
        f"{DAY},p,9.0,,k,large,False,flex-tier,{CACHED}": "0.0165",
        f"{DAY},p,2.0,,k,large,,,10000,100,3000,3000,2000,1000,4000,3000,100,1000,1000,2000,0,0,0,0,": "0.0532",
        f"{DAY},p,90.0,,k,long,False,default,900000,1000,0,0,0,0,900000,900000,1000,0,0,0,0,0,0,0,": "1.81",
        f"{DAY},p,4.0,,k,long,False,default,1200000,1000,0,0,0,0,1200000,1200000,1000,0,0,0,0,0,0,0,": "4.815",
        DAY + "," * 24: "0",
    },
    "openrouter.csv": {
        OPENROUTER: "0",
        f"g1,2026-01-05 05:04:04.916,0.066,,-0.144,,0,100000,1000,400,80000,large,OpenAI,standard,{ENDED}": "0.066",
        f"g2,2026-01-05 05:05:04.916,0.00302,,,,0.5,1000,102,109,0,large,Novita,standard,{ENDED}": "0.00302",
        f"g3,2026-01-05 05:06:04.916,0.0015,,,,0,1000,100,0,0,large,OpenAI,batch,{ENDED}": "0.0015",
    },
    "anthropic.csv": {
        ANTHROPIC: "0",
        "2026-01-05,large,k,Default,standard,≤ 200k,20000,2000,1000,80000,1000,3,global,": "0.105",
        "2026-01-05,large,k,Default,batch,≤ 200k,20000,0,0,80000,1000,0,not_available,standard": "0.033",
        "2026-01-05,long,k,Default,standard,≤ 200k,3000000,0,0,0,1000,0,global,": "6.01",
        "2026-01-05,long,k,Default,standard,200k - 1M,2000000,0,0,0,1000,0,global,": "8.015",
    },
}
USAGE = {"input_tokens": 100_000, "cached_input_tokens": 80_000, "output_tokens": 1000}

pytestmark = pytest.mark.req("REF-63")


@pytest.fixture
def load(client, oceanway, tmp_path, monkeypatch):
    """Give a function that imports lines, by the manual's command if it has one for the name."""
    monkeypatch.chdir(tmp_path)
    client.top_up("acme", 100, reference="more")
    client.publish_prices("large", PRICES | {"web_search_requests": 10_000}, per=10**6, rules=3)
    client.publish_prices("long", LONG, per=10**6, context_tokens=10**6)
    client.publish_prices("old", {unit: TOKENS[unit] for unit in USAGE}, per=10**6, rules=1)
    commands = re.findall(r"^oceanway import \w+\.csv .*", MANUAL.read_text().replace("\\\n", ""), re.MULTILINE)
    manual = {words[2]: words[3:] for words in map(shlex.split, commands)}

    def load(name, lines, *options):
        Path(name).write_text("\n".join(lines), encoding="utf-8")
        code, out, error = oceanway("import", name, *manual.get(name, ["--account=acme"]), *options, "--json")
        return code, json.loads(out) if code in {0, 7} else out + error

    return load


@pytest.mark.scenario(cases=1)
@pytest.mark.parametrize("name", EXPORTS)
def test_the_manuals_command_bills_the_providers_price(api, client, load, name):
    """Once, however often it runs."""
    code, result = load(name, EXPORTS[name])
    assert (code, result["skippedRows"]["idle"]) == (0, name == "openai.csv"), result
    assert load(name, EXPORTS[name])[1]["duplicates"] == result["accepted"]
    assert client.account("acme").charged == sum(map(Decimal, EXPORTS[name].values()))
    api.settle()
    assert api.prove().is_complete


def test_a_batch_row_never_gets_the_standard_price(client, load):
    """Not from a book without batch prices, with an unknown flag, or as a late row of a column that is not mapped."""
    rows = [
        f"{DAY},p,1,,k,{book},{flag},,{CACHED}" for book, flag in (("old", True), ("mini", True), ("large", "WAHR"))
    ]
    assert len(load("openai.csv", [OPENAI, *rows])[1]["rejected"]) == 3
    days = [f"2026-01-05,large,k,w,{kind},≤ 200k,1,0,0,0,1,0,global," for kind in ["standard"] * 30 + ["batch"]]
    options = "--column=time=usage_date_utc", "--column=price_book=model_version"
    assert "--column service_tier='usage_type'" in load("unmapped", [ANTHROPIC, *days], *options)[1]
    assert client.account("acme").charged == 0


def test_a_window_across_the_books_threshold_is_rejected(load):
    """Its requests can have either price."""
    _, result = load("anthropic.csv", [ANTHROPIC, "2026-01-05,long,k,w,standard,≤ 500k,900000,0,0,0,1,0,global,"])
    assert "which requests exceed 200,000" in result["rejected"][0]["reason"]


def test_one_refusal_lists_all_that_an_export_needs(load):
    """And no advice names the unit that is billed in addition to the input."""
    _, message = load("unmapped", EXPORTS["anthropic.csv"])
    assert all(one in message for one in ("time='usage_date_utc'", "price_book=", "service_tier='usage_type'"))
    _, message = load("other", ["id,model,input_tokens,cache_read_tokens,thinking_tokens", "a,large,9,5,1"])
    assert "--column cached_tokens='cache_read_tokens' if the input count includes it" in message
    assert "--column UNIT='thinking_tokens' if no other column includes it" in message
    assert "cached_tokens (the cached part" in load("other", ["id"], "--column=UNIT=x")[1]


def test_options_of_earlier_imports_keep_their_meaning(load):
    """A right mapping bills the same rows as the headings do, and the one that billed twice is refused."""
    lines = ["start_time,model,input_tokens,output_tokens,input_cached_tokens,input_uncached_tokens"]
    lines.append("1767571200,large,100000,1000,80000,20000")
    additional = "--column=cached_input_tokens=input_cached_tokens"
    assert "would be billed twice" in load("openai.csv", lines, additional)[1]
    uncached = "--column=input_tokens=input_uncached_tokens", "--ignore=input_tokens", additional
    tier = "--service-tier=standard"
    assert load("openai.csv", lines, tier, *uncached)[1]["amounts"] == {"USD": "0.066"}
    part = "--column=cached_tokens=input_cached_tokens", "--ignore=input_uncached_tokens"
    assert [load("openai.csv", lines, tier, *options)[1]["duplicates"] for options in (part, ())] == [1, 1]


def test_cached_tokens_that_the_total_shows_in_the_input_are_refused(client, load):
    """In reports and rows, under old and new rules. Additional ones, with a total that has them, are billed."""
    for book in ("large", "old"):
        with pytest.raises(InvalidRequest, match="name it cached_tokens"):
            client.close_run(client.admit("acme", book, reserve=1).id, USAGE | {"total_tokens": 101_000})
        rows = [
            {"id": str(total), "model": book, "usage": USAGE | {"total_tokens": total}} for total in (101_000, 181_000)
        ]
        table = ["id,model,inputTokens,cachedInputTokens,outputTokens,totalTokens,reasoningTokens"]
        table += [f"{total},{book},100000,80000,1000,{total},0" for total in (101_000, 181_000)]
        for lines in (map(json.dumps, rows), table):
            _, result = load("calls", lines, "--dry-run", "--ignore=reasoningTokens")
            (rejected,) = result["rejected"]
            assert ("name it cached_tokens" in rejected["reason"], result["amounts"]) == (True, {"USD": "0.226"})
        _, result = load(
            "calls", table[:2], "--dry-run", "--ignore=reasoningTokens", "--column=cached_tokens=cachedInputTokens"
        )
        assert result["amounts"] == {"USD": "0.066"}


def test_litellms_spend_log_stops_the_import(client, load):
    """In any format and with few of its columns, until the seller overrides that. Another log's `spend` does not."""
    row = {"request_id": "chatcmpl-1", "model": "large", "prompt_tokens": 1000, "spend": 0.002}
    for more in ({"cache_hit": "False"}, {"startTime": "2026-01-05 10:00:00"}, {"litellm_call_id": "x"}):
        table = [",".join(row | more), ",".join(map(str, (row | more).values()))]
        for lines in (table, [json.dumps(row | more)], [json.dumps([row | more])]):
            code, message = load("log", lines)
            assert (code, "LiteLLM's spend log" in message, "billed again" in message) == (1, True, True)
    assert client.account("acme").charged == 0
    assert load("log", table, "--ignore=spend", "--dry-run")[0] == load("log", [json.dumps(row)])[0] == 0
