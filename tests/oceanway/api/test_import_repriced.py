"""Rows without IDs are billed once, even if one of their counts gets a price between two imports."""

import json
from datetime import UTC, datetime
from hashlib import sha256

import pytest

from oceanway.cli.main import run
from oceanway.client import UsageRecord
from oceanway.installation.settings import Settings
from oceanway.upkeep.retention import RunPurge

TIME = datetime(2026, 1, 16, 14, 30, tzinfo=UTC)
TOKENS = {"input_tokens": "0.01", "output_tokens": "0.02"}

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
    sent = {"input_tokens": "3", "output_tokens": "1"}
    digest = sha256(json.dumps(["acme", None, TIME.isoformat(), sent]).encode()).hexdigest()[:32]
    client.record(
        [
            UsageRecord(id=f"row-{digest}-{n}", account="acme", price_book="web", usage=sent, occurred_at=TIME)
            for n in (1, 2, 3)
        ]
    )
    client.publish_prices("web", TOKENS | {"searches": "0.1"}, version="2")
    client.publish_prices("other", TOKENS | {"searches": "0.1"})
    assert load(as_lines([2, 0, 1])) == load(as_csv([2, 0, 1])) == (0, 3, 0)
    assert load(as_csv([2, 0, 1]), book="other") == (0, 0, 3)
    assert load(as_csv([2, 0, 1, 4])) == (1, 3, 0)
    assert load(as_csv([4, 2, 0, 1])) == (0, 4, 0)
    assert str(client.account("acme").charged) == "0.6"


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
