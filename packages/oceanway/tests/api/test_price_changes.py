"""Changes of price: without a date, announced in a price file, or to a book with a markup."""

import json
import random
from datetime import UTC, date, datetime, timedelta
from uuid import uuid4

import pytest

from oceanway.client import InvalidRequest, UsageRecord
from tests.kit.seeds import varied

IN, COST = "input_tokens", "input_cost_per_token"
JANUARY = datetime(2026, 1, 15, tzinfo=UTC)

pytestmark = pytest.mark.req("REF-64")


def publish(client, price, version, **terms):
    """A price for 1,000 tokens."""
    return client.publish_prices("m", {IN: price}, per=1000, version=version, **terms)


def bill(client, name, at, options=None, **fields):
    """The price of 1,000 tokens that a record gets, or why it is rejected."""
    one = UsageRecord(id=name, account="acme", price_book="m", usage={IN: 1}, occurred_at=at, **fields)
    (result,) = client.record([one], **options or {})
    return result.problem.detail if result.problem else result.amount * 1000


@pytest.mark.parametrize("options", [{}, {"combine": True}, {"own_run": True}])
def test_a_book_that_bills_past_usage_needs_a_date_for_a_change(client, options):
    """Nothing is published without it. An identical version and an added unit need none."""
    publish(client, 2, "1")
    assert bill(client, "old", JANUARY, options) == 2
    with pytest.raises(InvalidRequest, match="effective_at: is required"):
        publish(client, 4, "2")
    publish(client, 2, "1")
    client.publish_prices("m", {IN: "2.0", "images": 1}, per=1000, version="2")
    publish(client, 4, "3", effective_at=date(2026, 2, 1))
    assert [bill(client, "before", JANUARY), bill(client, "after", JANUARY + timedelta(17))] == [2, 4]


@pytest.mark.parametrize("use", ["call", "own run", "open call", "record without a time"])
def test_after_an_undated_change_earlier_records_name_their_version(client, use):
    """The change can be a rise or a correction. Calls and later records get the new price."""
    publish(client, 2, "1")
    if use == "record without a time":
        bill(client, "now", None)
    else:
        run = client.admit("acme", "m", reserve="0.1", own_run=use == "own run")
        if use != "open call":
            client.close_run(run.id, {IN: 1})
    publish(client, 4, "2")
    after = datetime.now(UTC)
    publish(client, 2, "1"), publish(client, 4, "2")  # as at each start of a program
    assert bill(client, "late", JANUARY).startswith("price_book_version: is required for usage before")
    assert [bill(client, "late", JANUARY, price_book_version="1"), bill(client, "late", JANUARY)] == [2, 2]
    assert [bill(client, "new", after), bill(client, "timeless", None)] == [4, 4]
    publish(client, 4, "3", effective_at=date(2026, 2, 1))  # as the refusal advises
    assert price_at(client) * 1000 == 4
    publish(client, 2, "4", effective_at=date(2026, 1, 1))
    assert [bill(client, "before", JANUARY), bill(client, "after", JANUARY + timedelta(17))] == [2, 4]


@pytest.mark.parametrize("is_late", [False, True])
def test_the_decision_of_a_call_is_no_past_usage(api, client, tenant, oceanway, is_late):
    """Nor is a late count. Both show that the book is in use."""
    publish(client, 2, "1")
    client.admit("acme", "m", reserve="0.1", run_id="slow", attempt_id=uuid4())
    aging = "update api.call set expires_at = now(), occurred_at = now() - interval '1 hour' where call_id = %s"
    api.sql(aging, f"ow.api/{tenant}|slow")
    api.forwarder.step(100)
    if is_late:
        assert client.close_run("slow", {IN: 1}).id != "slow"
    else:
        assert oceanway("review", "slow", "--bill", f"--usage={IN}=1")[0] == 0
    publish(client, 4, "2")
    assert bill(client, "old", JANUARY).startswith("price_book_version: is required for usage before")


def test_a_price_that_has_billed_nothing_is_corrected_for_all_times(client):
    """Neither a failed call nor an undone import is a bill."""
    publish(client, 20, "1")
    client.close_run(client.admit("acme", "m", reserve="0.1").id, outcome="failed")
    begun = client.begin_import("usage.csv", digest="a")
    assert bill(client, "row", JANUARY, {"import_id": begun.id}) == 20
    client.undo_import(begun.id, wait_seconds=0)
    publish(client, 2, "2")
    assert bill(client, "row", JANUARY) == 2


@pytest.fixture
def imported(oceanway, tmp_path):
    """Import a price and its announced changes by time, and give the exit code and the report."""

    def imported(price, changes=None, *options):
        schedule = [{"effective_at": at.isoformat(), COST: one, "source": "x"} for at, one in (changes or {}).items()]
        (path := tmp_path / "prices.json").write_text(json.dumps({"m": {COST: price, "scheduled_pricing": schedule}}))
        code, out, _ = oceanway("prices", "import", str(path), "--json", *options)
        return code, json.loads(out)

    return imported


def price_at(client, at=None):
    """Of one token."""
    return client.price_book("m", at=at).prices[IN]


def test_an_announced_price_becomes_a_dated_version(client, imported, oceanway, tmp_path):
    """One that is due applies from the import's time. The preview shows the dates."""
    later = datetime(2900, 3, 1, 8, tzinfo=UTC)
    changes = {later: 4, JANUARY: 2}
    first, second = imported(1, changes, "--dry-run")[1]["changes"]
    assert (first["after"], second["after"], datetime.fromisoformat(second["effective_at"])) == ("2", "4", later)
    assert "2900-03-01" in oceanway("prices", "import", str(tmp_path / "prices.json"), "--dry-run")[1]
    assert imported(1, changes)[0] == imported(1, changes, "--effective=2026-01-01")[0] == 0
    second = timedelta(seconds=1)
    assert [price_at(client, at) for at in (JANUARY - second, JANUARY, None, later - second, later)] == [1, 2, 2, 2, 4]
    assert imported(1, changes)[1]["unchanged"] == ["m"]
    imported(9, None, "--effective=2025-01-01")  # an old file, for old usage
    assert [price_at(client, at) for at in (date(2025, 6, 1), None, later)] == [9, 2, 4]


@pytest.mark.scenario
@pytest.mark.parametrize("seed", range(10))
def test_the_last_file_decides_the_future_and_nothing_changes_the_past(client, imported, request, capsys, seed):
    """Files move, change and withdraw their announcements, and only some imports name a markup."""
    seed = varied(seed)
    request.node.add_report_section("call", "seed", f"{seed}\n{capsys.readouterr().out}")  # imports read the output
    rng, markup, past = random.Random(seed), 0, {}
    days = [JANUARY, *(datetime(2900, 1, day, tzinfo=UTC) for day in range(1, 5))]
    for _ in range(8):
        price, changes = rng.randint(1, 3), {day: rng.randint(1, 3) for day in rng.sample(days, rng.randrange(4))}
        given = rng.choice([None, None, 0, 50])
        markup = markup if given is None else given
        assert imported(price, changes, *([] if given is None else [f"--markup={given}"]))[0] == 0
        now = datetime.now(UTC)
        expected = {
            at: changes.get(max((day for day in changes if day <= at), default=None), price) * (100 + markup)
            for at in (now, *days[1:])
        }
        assert {at: price_at(client, at) * 100 for at in past | expected} == past | expected
        assert imported(price, changes)[1]["changes"] == []
        past[now] = expected[now]


def test_a_markup_that_is_not_stored_must_be_named_once(api, client, imported, tenant):
    """Release 0.13.0 stored none. An import that confirms the prices stores it, also if it is 0."""

    def forget():
        api.sql("update api.price_book_import set markup = null where name = %s", f"ow.api/{tenant}|m")

    imported(10, None, "--markup=20")
    forget()
    for changes in (None, {JANUARY: 20}):
        code, report = imported(10, changes)
        assert (code, "pass --markup" in report["skipped"][0]["reason"], price_at(client)) == (7, True, 12)
    assert imported(10, None, "--markup=20")[1]["unchanged"] == ["m"]
    assert (imported(5)[0], price_at(client), client.price_book("m").markup) == (0, 6, 20)
    imported(5, None, "--markup=0")
    forget()
    assert (imported(5, {JANUARY: 4})[0], price_at(client)) == (0, 4)
    forget()
    assert (imported(4)[0], imported(2)[0], price_at(client)) == (0, 0, 2)
