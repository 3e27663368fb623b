"""Rows without IDs are billed once, whatever the prices and whichever release imported them."""

import json
from collections import Counter
from datetime import UTC, datetime
from hashlib import sha256

import pytest

from oceanway.cli.main import run
from oceanway.client import UsageRecord
from oceanway.installation.settings import Settings
from oceanway.upkeep.retention import RunPurge

TIME = datetime(2026, 1, 16, 14, 30, tzinfo=UTC)
TOKENS = {"input_tokens": "0.01", "output_tokens": "0.02"}
TIERED = TOKENS | {"input_tokens__batch": "0.005", "output_tokens__batch": "0.01"}
CALL = {"prompt_tokens": 3, "completion_tokens": 1}
BATCH = CALL | {"service_tier": "batch"}
COUNTS = {"input_tokens": "3", "output_tokens": "1"}

pytestmark = pytest.mark.req("REF-59")


def as_csv(searches):
    """Rows that differ only in their searches."""
    return "time,input_tokens,output_tokens,searches\n" + "".join(f"{TIME},3,1,{count}\n" for count in searches)


def as_lines(searches):
    """The same as providers' objects."""
    usages = ({"prompt_tokens": 3, "completion_tokens": 1, "searches": count} for count in searches)
    return "".join(json.dumps({"time": str(TIME), "usage": usage}) + "\n" for usage in usages)


@pytest.fixture
def load(api, client, tenant, tmp_path, monkeypatch, capsys):
    """Give a function that imports a text, and returns the rows accepted, duplicate and rejected."""
    monkeypatch.setenv("OCEANWAY_API_URL", api.url)
    monkeypatch.setenv("OCEANWAY_API_KEY", api.key(tenant))
    client.publish_prices("web", TOKENS)

    def load(text, *options, book="web"):
        (tmp_path / "usage").write_text(text)
        run(["import", str(tmp_path / "usage"), "--account", "acme", "--price-book", book, "--json", *options])
        found = json.loads(capsys.readouterr().out.splitlines()[-1])
        return found["accepted"], found["duplicates"], len(found["rejected"])

    return load


def test_rows_of_release_0_2_stay_billed_once(client, load):
    """That release sent only the priced counts, and made the ID from them. A further row is still new."""
    as_before(client, [(COUNTS, COUNTS)] * 3)
    client.publish_prices("web", TOKENS | {"searches": "0.1"}, version="2")
    client.publish_prices("other", TOKENS | {"searches": "0.1"})
    assert load(as_lines([2, 0, 1])) == load(as_csv([2, 0, 1])) == (0, 3, 0)
    assert load(as_csv([2, 0, 1]), book="other") == (0, 0, 3)
    assert load(as_csv([2, 0, 1, 4])) == (1, 3, 0)
    assert load(as_csv([4, 2, 0, 1])) == (0, 4, 0)
    assert str(client.account("acme").charged) == "0.6"


def as_before(client, rows, book="web"):
    """Bill pairs of usage and top-level counts under the IDs that releases 0.2.0 and 0.3.0 made from the latter."""
    records, seen = [], Counter()
    for usage, counts in rows:
        digest = sha256(json.dumps(["acme", None, TIME.isoformat(), counts]).encode()).hexdigest()[:32]
        seen[digest] += 1
        name = f"row-{digest}-{seen[digest]}"
        records.append(UsageRecord(id=name, account="acme", price_book=book, usage=usage, occurred_at=TIME))
    assert {one.status for one in client.record(records)} == {"accepted"}


def lines(*usages):
    """A log of calls at the same time."""
    return "".join(json.dumps({"time": str(TIME), "usage": usage}) + "\n" for usage in usages)


def test_rows_of_release_0_3_stay_billed_once(client, load):
    """Its IDs lack the tier and nested counts. A row that cannot be matched is rejected, not billed or dropped."""
    client.publish_prices("web", TIERED | {"web_search_requests": "0.1"}, version="2")
    searching = CALL | {"server_tool_use": {"web_search_requests": 1}}
    as_before(client, [(usage, COUNTS) for usage in (CALL, BATCH, searching)])
    assert load(lines(CALL, BATCH, searching)) == (0, 3, 0)
    assert load(lines(BATCH)) == (0, 0, 1)
    assert load(lines(BATCH, CALL, searching, CALL)) == (0, 1, 3)
    assert load(lines(CALL, BATCH, searching, BATCH)) == (1, 3, 0)
    assert load(lines(CALL, BATCH, searching, BATCH)) == (0, 4, 0)
    assert str(client.account("acme").charged) == "0.25"


def test_a_row_that_differs_in_its_tier_or_a_nested_count_is_other_usage(client, load):
    """Under one ID, another tier is a conflict."""
    client.publish_prices("web", TIERED | {"web_search_requests": "0.1"}, version="2")
    others = [BATCH, CALL | {"server_tool_use": {"web_search_requests": 1}}]
    for usage in (CALL, *others):
        assert load(lines(usage), "--allow-similar") == (1, 0, 0)
    assert load(lines(*others, CALL | {"service_tier": "default", "total_tokens": 4})) == (0, 3, 0)
    assert load(f"time,input_tokens,output_tokens,service_tier\n{TIME},3,1,batch\n") == (0, 1, 0)
    named = "id,input_tokens,service_tier\n"
    assert load(named + "a,2,standard\na,2,batch\n") == (1, 0, 1)
    assert load(named + "a,2,batch\n") == (0, 0, 1)
    assert str(client.account("acme").charged) == "0.245"


@pytest.mark.parametrize("is_former", [False, True])
def test_another_price_book_bills_no_row_again(client, load, is_former):
    """Even if only the first book prices one of the row's counts."""
    client.publish_prices("timed", TOKENS | {"queue_time": "0.1", "searches": "0.1"})
    timed, flat = CALL | {"queue_time": 1}, {"input_tokens": "3", "output_tokens": "1", "searches": "2"}
    if is_former:
        as_before(client, [(timed, COUNTS | {"queue_time": "1"}), (flat, flat)], "timed")
    else:
        assert load(lines(timed), book="timed") == load(as_csv([2]), book="timed") == (1, 0, 0)
    assert load(lines(timed)) == load(as_csv([2]), "--ignore", "searches") == (0, 0, 1)
    assert load(lines(timed), book="timed") == load(as_csv([2]), book="timed") == (0, 1, 0)
    assert str(client.account("acme").charged) == "0.4"


def test_an_ignored_column_stays_ignored_when_another_book_prices_it(client, load):
    """The row's ID then covers it."""
    assert load(as_csv([2, 1]), "--ignore", "searches") == (2, 0, 0)
    client.publish_prices("other", {"searches": "0.1"})
    assert load(as_csv([2, 1]), "--ignore", "searches") == (0, 2, 0)


def test_a_sum_gets_no_long_context_price_in_silence(client, load, tmp_path, capsys):
    """It is rejected if the context is known, until it names its long requests. Otherwise the result counts it."""
    prices = {"input_tokens": "0.001", "input_tokens__above_10": "0.002"}
    client.publish_prices("long", prices, context_tokens=50)
    assert load(f"time,input_tokens\n{TIME},50\n{TIME},51\n", book="long") == (1, 0, 1)
    assert load(f"time,input_tokens,input_tokens__above_10\n{TIME},51,0\n", book="long") == (1, 0, 0)
    assert str(client.account("acme").charged) == "0.151"
    client.publish_prices("unknown", prices)
    (tmp_path / "sums").write_text("id,input_tokens\na,10\nb,51\n")
    run(["import", str(tmp_path / "sums"), "--account=acme", "--price-book=unknown", "--json"])
    assert json.loads(capsys.readouterr().out)["longContextRows"] == 1


def test_a_column_that_was_ignored_gets_a_price(client, load):
    """The rows of the first import are duplicates."""
    assert load(as_csv([2, 1]), "--ignore", "searches") == (2, 0, 0)
    client.publish_prices("web", TOKENS | {"searches": "0.1"}, version="2")
    assert load(as_csv([2, 1])) == (0, 2, 0)


def test_a_call_without_the_count_does_not_hide_one_with_it(client, load):
    """Both are billed by a version that prices it."""
    client.publish_prices("web", TOKENS | {"searches": "0.1"}, version="2")
    assert load(as_csv([0])) == load(as_csv([2])) == (1, 0, 0)


def test_an_id_made_from_the_units_of_several_versions_is_found(client, load):
    """Timings need no price, and no version has all. The tier makes the importer leave the reading to the server."""
    tokens = TOKENS | {"input_tokens__flex": "0.005", "output_tokens__flex": "0.01"}
    usage = {"prompt_tokens": 3, "completion_tokens": 1, "service_tier": "flex"}
    usage |= {"queue_time": 1, "prompt_time": 1, "total_time": 1}
    text = json.dumps({"time": str(TIME), "usage": usage}) + "\n"
    client.publish_prices("web", tokens | {"queue_time": "0.1"}, version="2")
    client.publish_prices("web", tokens | {"prompt_time": "0.1"}, version="3")
    assert load(text) == (1, 0, 0)
    client.publish_prices("web", tokens | {"prompt_time": "0.1", "total_time": "0.1"}, version="4")
    assert load(text) == (0, 1, 0)


def test_a_call_with_other_tags_and_without_the_count_is_another_call(client, load):
    """Its version prices the count, which the conflict reveals."""
    client.publish_prices("web", TOKENS | {"searches": "0.1"}, version="2")
    assert load(f"time,input_tokens,output_tokens,team\n{TIME},3,1,red\n", "--tag", "team=team") == (1, 0, 0)
    assert load(as_csv([2])) == (1, 0, 0)


@pytest.mark.scenario
def test_a_row_that_may_repeat_a_purged_call_is_rejected(api, client, tenant, load, tmp_path):
    """Either version may have billed that call. A file that has both rows shows that they are two calls."""
    client.publish_prices("web", TOKENS | {"searches": "0.1"}, version="2")
    assert load(as_csv([0])) == (1, 0, 0)
    api.settle()
    api.sql("update api.spending_window set posted_at = posted_at - interval '1000 days' where tenant = %s", tenant)
    dsns = {name: one.dsn for name, one in api.pipeline.databases.items()}
    policy = {"keep_days": 30, "archive_to": str(tmp_path)}
    RunPurge(Settings.model_validate({"databases": dsns, "retention": policy})).step(10)
    assert load(as_csv([2])) == (0, 0, 1)
    assert load(as_csv([2, 0])) == (1, 1, 0)
    assert load(as_csv([2])) == (0, 1, 0)


def test_naming_an_older_version_does_not_make_a_row_new(client, load):
    """That version does not price the timing, which the ID of the first import covers."""
    text = json.dumps({"time": str(TIME), "usage": {"prompt_tokens": 3, "completion_tokens": 1, "queue_time": 1}})
    client.publish_prices("web", TOKENS | {"queue_time": "0.1"}, version="2")
    assert load(text) == (1, 0, 0)
    assert load(text, "--price-version", "1") == (0, 0, 1)
    assert str(client.account("acme").charged) == "0.15"
    earlier = text.replace("14:30", "14:29")
    assert load(earlier, "--price-version", "1") == (1, 0, 0)
    assert load(earlier, "--price-version", "1") == (0, 1, 0)
    assert load(earlier) == (0, 0, 1)
    assert str(client.account("acme").charged) == "0.2"
