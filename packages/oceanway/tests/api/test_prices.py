"""Effective dates, tiers, free models and `oceanway prices`, from the client to the ledger."""

import json
from datetime import UTC, date, datetime
from decimal import Decimal

import pytest

from oceanway.cli.main import run
from oceanway.client import AsyncClient, Conflict, InvalidRequest, NotFound, UsageRecord
from oceanway.installation.layout import Database

IN, OUT = "input_tokens", "output_tokens"


def record(name, usage, at=None, book="m/1", **fields):
    """A record of the account `acme`."""
    return UsageRecord(id=name, account="acme", price_book=book, usage=usage, occurred_at=at, **fields)


@pytest.mark.req("REF-64", "REF-37")
async def test_usage_is_priced_by_when_it_happened(api, client, tenant):
    """Versions can be published in any order. SQL, which prices admissions, chooses as Python does."""
    for version, price, month in (("1", 3, 3), ("2", 1, 1), ("3", 9, 2), ("4", 2, 2)):
        client.publish_prices("m/1", {IN: price}, per=1000, version=version, effective_at=date(2020, month, 1))
    client.publish_prices("m/1", {IN: 8}, per=1000, version="future", effective_at=date(2999, 1, 1))
    times = ["2019-12-31T23:59:59Z", "2020-01-31T23:59:59Z", "2020-02-01T01:00:00+01:00", "2020-03-01T00:00:00Z"]
    records = [record(f"r{n}", {IN: 1}, at) for n, at in enumerate([*times, None])]
    records.append(record("pinned", {IN: 1}, times[0], price_book_version="3"))
    early, *results = client.record(records, combine=True)
    assert "no prices before 2020-01-01" in early.problem.detail
    assert [one.amount * 1000 for one in results] == [1, 2, 3, 3, 9]
    with api.pipeline.connect(Database.BILLING) as connection:
        query = "select (select version from api.price_book_find(%s, null, %s))"
        found = [connection.execute(query, [f"ow.api/{tenant}|m/1", at]).fetchone()[0] for at in times]
    assert found == [None, "2", "4", "1"]
    assert client.admit("acme", "m/1", reserve="0.1").price_book_version == "1"

    undated = client.publish_prices("m/1", {IN: 5}, per=1000, version="5")
    assert client.publish_prices("m/1", {IN: 5}, per=1000, version="5") == undated == client.price_book("m/1")
    assert client.admit("acme", "m/1", reserve="0.1").price_book_version == "5"
    assert [(one.status, one.amount) for one in client.record(records[1:])] == [
        ("duplicate", one.amount) for one in results
    ]
    with pytest.raises(Conflict, match="another date"):
        client.publish_prices("m/1", {IN: 3}, per=1000, effective_at=date(2020, 4, 1))
    with pytest.raises(InvalidRequest, match="effective_at"):
        client.publish_prices("m/1", {IN: 3}, effective_at=datetime(2020, 4, 1, tzinfo=UTC).replace(tzinfo=None))
    async with AsyncClient(api.url, api.key(tenant)) as other:
        assert (await other.price_book("m/1", at=date(2020, 2, 9))).version == "4"
        await other.publish_prices("mini", {IN: 1}, version="2", effective_at=date(2999, 1, 1))
        assert [book.version for book in await other.price_books("mini")] == ["1", "2"]
    assert client.price_book("mini", at=date(1999, 1, 1)).version == "1"
    client.publish_prices("soon", {IN: 1}, effective_at=date(2999, 1, 1))
    with pytest.raises(NotFound, match="no prices before 2999"):
        client.admit("acme", "soon", reserve="0.1")


def test_a_repeat_stays_a_duplicate_when_the_units_change(client):
    """The new version would refuse one record, and read the other differently."""
    client.publish_prices("m/1", {IN: 1, "images": 1}, per=1000)
    records = [record("a", {"images": 2}), record("b", {"prompt_tokens": 3, "queue_time": 1})]
    assert [one.status for one in client.record(records)] == ["accepted"] * 2
    client.publish_prices("m/1", {IN: 1, "queue_time": 1}, per=1000, version="2")
    assert [(one.status, one.amount) for one in client.record(records)] == [
        ("duplicate", Decimal("0.002")),
        ("duplicate", Decimal("0.003")),
    ]


@pytest.mark.req("REF-64")
def test_a_sum_gets_no_long_context_price_from_a_correction_or_report(client):
    """It is known by its run, its earlier quantities or the model's context. One request may still become long."""
    long = f"{IN}__above_1k"
    client.publish_prices("m/1", {IN: 2, long: 4}, per=10**6, context_tokens=5000)
    at = "2020-01-01T00:00:00Z"
    combined = client.record([record(f"r{n}", {IN: 100}, at) for n in range(3)], combine=True)[0].run
    client.record([record("day", {IN: 3000, long: 0}, at), record("mixed", {IN: 600, long: 1001}, at)])
    client.record([record("one", {IN: 100}, at)])
    for run_id in (combined, "day", "mixed"):
        for named in ({}, {"service_tier": "default"}):
            with pytest.raises(InvalidRequest, match=r"sum of requests|another tier"):
                client.correct(run_id, {"prompt_tokens": 2000} | named)
        assert client.correct(run_id, {"prompt_tokens": 2000, long: 0}).total == Decimal("0.004")
    assert client.correct("one", {"prompt_tokens": 2000}).total == Decimal("0.008")
    for send in (client.correct, client.report, client.close_run):
        run_id = "one" if send == client.correct else client.admit("acme", "m/1", reserve="0.1").id
        with pytest.raises(InvalidRequest, match="context of 5,000, so it is a sum"):
            send(run_id, {"prompt_tokens": 5001})
    turns = {IN: 3000, OUT: 0}
    usage = turns | {"iterations": [turns | {"type": "compaction"}, turns | {"type": "message"}]}
    assert client.close_run(run_id, usage).usage == {long: 6000}


@pytest.mark.scenario
@pytest.mark.req("REF-64", "REF-37")
def test_each_request_has_its_own_tier_and_a_free_model_needs_no_funds(api, client):
    """Short requests stay short when they are summed, also through a correction."""
    client.publish_prices("m/1", {IN: 2, f"{IN}__above_1k": 4, f"{IN}__flex": 1}, per=10**6)
    records = [record(f"r{n}", {IN: size}, "2020-01-01T00:00:00Z") for n, size in enumerate((600, 600, 1001))]
    combined = client.record(records, combine=True)[0].run
    assert client.run(combined).usage == {IN: 1200, f"{IN}__above_1k": 1001}
    with pytest.raises(InvalidRequest, match="another tier"):
        client.correct(combined, {IN: 2101})
    client.correct(combined, {IN: 1100, f"{IN}__above_1k": 1001})
    with client.meter("acme", "m/1", reserve="0.01") as call:
        with pytest.raises(InvalidRequest, match=f"{IN}__priority"):
            client.report(client.admit("acme", "m/1", reserve="0.01").id, {IN: 1, "service_tier": "priority"})
        call.report({"service_tier": "flex", "usage": {"prompt_tokens": 500}})
    client.create_account("empty")
    client.publish_prices("free", {IN: 0, OUT: 0})
    with client.meter("empty", "free", reserve="0.01") as call:
        call.report({IN: 7, OUT: 1})
    api.settle()
    assert client.statement("acme").total == Decimal(1100 * 2 + 1001 * 4 + 500) / 10**6
    assert [(line.quantity, line.amount) for line in client.statement("empty").lines] == [(7, 0), (1, 0)]


def test_the_price_file_is_previewed_published_and_then_unchanged(api, client, tenant, tmp_path, monkeypatch, capfd):
    """A model that cannot be represented is named and sets the exit code, and the others are published."""
    monkeypatch.setenv("OCEANWAY_API_URL", api.url)
    monkeypatch.setenv("OCEANWAY_API_KEY", api.key(tenant))
    path = tmp_path / "prices.json"

    def prices(*arguments):
        return run(["prices", *arguments]), capfd.readouterr().out

    def imported(price, *options):
        entry = {"input_cost_per_token": price}
        path.write_text(json.dumps({"m/1": entry, "odd": entry | {"input_cost_per_request": 1}}))
        code, out = prices("import", str(path), "--markup=20", "--json", *options)
        found = json.loads(out)
        changes = [(one["version"], one["before"], one["after"]) for one in found["changes"]]
        return code, changes, [gap["field"] for gap in found["skipped"]]

    first = (7, [("1", None, "0.0000012")], ["input_cost_per_request"])
    assert imported(1e-6, "--dry-run") == first
    assert client.price_books("m/1") == []
    assert imported(1e-6, "--effective=2020-01-01") == first
    assert imported(1e-6, "--model=m/*") == (0, [], [])
    assert imported(2e-6, "--model=m/*") == (0, [("2", "0.0000012", "0.0000024")], [])
    assert imported(2e-6, "--model=m/*") == imported(1e-6, "--model=m/*", "--effective=2020-01-01") == (0, [], [])
    assert "1.2" in prices("show", "m/1", "--at=2020-06-01")[1].split()
    assert "2.4" in prices("show", "m/1")[1].split()
    assert prices("list")[1].count("m/1") == 2
    assert "input_cost_per_request" in prices("import", str(path))[1]
    assert [prices(command, "odd")[0] for command in ("show", "list")] == [6, 6]
    for option in ("--markup=1,5", "--markup=-100", "--effective=01/02/2020", "--effective=2020-01-01T00:00"):
        assert prices("import", str(path), option)[0] == 2
    assert run(["prices", "import", str(path), "--model=m/*", "--markup=50", "--dry-run"]) == 0
    assert "your own prices" not in capfd.readouterr().err


def test_an_export_is_billed_by_each_rows_date_and_tier(api, client, tenant, tmp_path, monkeypatch):
    """Another book's thresholds do not apply to the rows."""
    monkeypatch.setenv("OCEANWAY_API_URL", api.url)
    monkeypatch.setenv("OCEANWAY_API_KEY", api.key(tenant))
    client.publish_prices("other", {IN: 9, f"{IN}__above_10": 9})
    for year, factor in ((2020, 1), (2021, 10)):
        prices = {IN: 2 * factor, f"{IN}__flex": factor, f"{IN}__above_1k": 4 * factor}
        client.publish_prices("m/1", prices, per=10**6, version=str(year), effective_at=date(year, 1, 1))
    path = tmp_path / "usage.csv"
    rows = ("2020-05-01 10:00,100,flex", "2020-05-01 10:00,2000,", "2021-05-01 10:00,30,default")
    path.write_text("\n".join([f"time,{IN},service_tier", *rows]))
    assert run(["import", str(path), "--account=acme", "--price-book=m/1", "--wait=0"]) == 0
    assert client.statement("acme").total == Decimal(100 + 2000 * 4 + 30 * 20) / 10**6
