"""What keeps an import from billing by mistake, and its undo."""

import asyncio
import json
import random
from datetime import UTC, datetime, timedelta
from decimal import Decimal

import pytest

from oceanway.api import imports
from oceanway.cli.main import run
from oceanway.client import AsyncClient, Client, Conflict, NotFound, Unavailable, UsageRecord
from oceanway.imports import importer
from oceanway.installation.layout import Database

HEADER = "id,time,images"


@pytest.fixture
def cli(api, client, tenant, tmp_path, monkeypatch, capfd):
    """Give a function that runs `oceanway import`, on rows if there are any. An image costs 0.01."""
    monkeypatch.setenv("OCEANWAY_API_URL", api.url)
    monkeypatch.setenv("OCEANWAY_API_KEY", api.key(tenant))
    client.publish_prices("draw", {"images": "0.01"})

    def cli(rows, *options):
        if rows:
            (path := tmp_path / "usage.csv").write_text("\n".join(rows))
            account = [] if "account" in rows[0] else ["--account=acme"]
            options = (str(path), *account, "--price-book=draw", *options)
        code = run(["import", *options, "--wait=0", "--json"])
        out, err = capfd.readouterr()
        return code, json.loads(out) if out.strip() and code != 1 else out + err

    return cli


def assert_proven(api):
    """Calls, windows and the ledger agree."""
    check = api.prove()
    assert check.is_complete, check


@pytest.mark.req("REF-59")
@pytest.mark.parametrize(
    "mode", [[], ["--run-per-row"], ["--run-per-row", "--own-run"]], ids=["combined", "row", "own"]
)
def test_an_undo_returns_exactly_what_the_import_billed(api, client, cli, monkeypatch, mode):
    """Before and after posting, interrupted, repeated, and followed by the corrected file with the same IDs."""
    monkeypatch.setattr(imports, "UNDO_RECORDS_MAX", 2)

    def rows(images):
        return [HEADER, "kept,2026-01-05 10:00:00,1", *(f"{name},2026-01-05 10:00:01,{images}" for name in "abc")]

    cli(rows(0)[:2])
    first = cli(rows(20), *mode)[1]["importId"]
    assert cli(rows(20), *mode)[1]["importId"] == first
    assert [(one["records"], one["amounts"]) for one in cli(None, "--list")[1]] == [
        (3, {"USD": "0.6"}),
        (1, {"USD": "0.01"}),
    ]
    assert cli(None, "--undo", first)[1]["undone"] == 3
    api.settle()
    second = cli(rows(30), *mode)[1]["importId"]
    api.settle()
    assert client.account("acme").available == Decimal("0.09")
    with pytest.raises(Unavailable, match="repeat the undo"):
        client.undo_import(second, wait_seconds=0.001)
    api.settle()
    assert [client.undo_import(name).state for name in (first, second)] == ["undone", "undone"]
    assert (client.account("acme").available, client.statement("acme").total) == (Decimal("0.99"), Decimal("0.01"))
    code, third = cli(rows(2), *mode)
    assert (code, third["accepted"], third["duplicates"]) == (0, 3, 1)
    api.settle()
    assert client.statement("acme").total == Decimal("0.07")
    if mode == ["--run-per-row"]:
        assert client.run("a").total == Decimal("0.02")
    assert_proven(api)


def test_an_unfinished_undo_stops_imports_and_keeps_purged_rows(api, client, http, tenant, cli, monkeypatch):
    """Another tenant cannot undo it, and the asynchronous client resumes it."""
    monkeypatch.setattr(imports, "UNDO_RECORDS_MAX", 1)
    rows = [HEADER, "a,2026-01-05,1", "b,2026-02-05,2", "c,2026-02-06,4"]
    name = cli(rows, "--run-per-row")[1]["importId"]
    api.settle()
    api.sql(
        "select api.window_purge_v1(window_id, sha256((api.window_lines(window_id)).lines))"
        " from api.spending_window where run_id = %s",
        client.run("a").window,
    )
    with Client(api.url, api.key()) as other, pytest.raises(NotFound):
        other.undo_import(name)
    assert http.post(f"/v1/imports/{name}/undo").json()["state"] == "undoing"
    assert "unfinished" in cli(rows)[1]
    with pytest.raises(Conflict, match="has been undone"):
        client.record([UsageRecord(id="d", account="acme", price_book="draw", usage={"images": 1})], import_id=name)

    async def resume():
        async with AsyncClient(api.url, api.key(tenant)) as other:
            await other.undo_import(name, wait_seconds=0)

    with pytest.raises(Conflict, match=r"1 of 3 records .*purged"):
        asyncio.run(resume())
    api.settle()
    assert (cli(None, "--undo", name)[0], client.imports()[0].state) == (7, "partly_undone")
    assert (cli(rows)[1]["duplicates"], client.account("acme").available) == (1, Decimal("0.93"))
    api.settle()
    assert_proven(api)


def test_a_dry_run_predicts_the_import_and_changes_nothing(client, cli, monkeypatch):
    """Repeated IDs and a lack of funds show across batches."""
    monkeypatch.setattr(importer, "BATCH_MAX", 1)
    client.top_up(client.create_account("b").id, 1, reference="b")
    rows = ["id,account,images", "old,b,1", "x,b,2", "x,b,2", "x,b,3", "y,nobody,1", "p,acme,60", "q,acme,60"]
    cli(rows[:2])
    code, dry = cli(rows, "--dry-run")
    assert (code, dry["accepted"], dry["duplicates"], [row["line"] for row in dry["rejected"]]) == (7, 3, 2, [5, 6])
    assert [tuple(one.values()) for one in dry["accounts"]] == [
        ("acme", 2, "1.2", "USD", "0.2"),
        ("b", 1, "0.02", "USD", None),
    ]
    assert (client.account("acme").available, len(client.imports())) == (1, 1)
    client.top_up("acme", "0.2", reference="more")
    real = cli(rows)[1]
    assert all(real[key] == dry[key] for key in ("accepted", "duplicates", "rejected", "amounts"))


def test_a_log_tells_billed_calls_from_others(api, client, cli):
    """An expired call is billed once, at its own prices, and an undo makes it unbilled again."""
    names = ("billed", "differs", "open", "failed", "expired")
    for name in names:
        client.admit("acme", "draw", reserve="0.1", run_id=name)
    for name, images in (("billed", 5), ("differs", 4)):
        client.close_run(name, {"images": images})
    client.close_run("failed", outcome="failed")
    api.sql("update api.call set expires_at = now() where call_id like '%%|expired'")
    api.forwarder.step(1000)
    client.publish_prices("draw", {"images": "0.02"}, version="2")
    rows = ["id,images", *(f"{name},5" for name in names)]
    code, found = cli(rows)
    assert (code, found["duplicates"], found["metered"]) == (7, 1, dict.fromkeys(names, 1))
    assert len({row["reason"] for row in found["rejected"]}) == 4
    billed = cli(rows, "--bill-expired", "--run-per-row")[1]
    assert billed["amounts"] == {"USD": "0.05"}
    again = cli(rows, "--bill-expired")[1]
    assert (again["accepted"], again["metered"]["billed"]) == (0, 2)
    client.undo_import(billed["importId"])
    assert (cli(rows)[1]["metered"], client.statement("acme").total) == (found["metered"], Decimal("0.09"))


def test_a_changed_copy_stops_and_new_usage_does_not(client, cli):
    """Nothing is billed before the stop."""
    client.top_up("acme", 10**4, reference="more")
    rng, start = random.Random(1), datetime(2026, 1, 2, 9, tzinfo=UTC)
    calls = [(start + timedelta(seconds=7.123457 * n), rng.randrange(1, 30)) for n in range(1, 41)]

    def rows(shift=timedelta(0), length=26, calls=calls):
        return ["time,images", *(f"{str(time + shift)[:length]},{images}" for time, images in calls)]

    first = cli(rows(calls=calls[:30]))[1]["importId"]
    total = client.statement("acme").total
    with_ids = [f"{number or 'id'},{row}" for number, row in enumerate(rows())]
    copies = [rows(length=length) for length in (23, 19, 16, 10)] + [rows(timedelta(days=30)), with_ids]
    for copy in (*copies, rows(timedelta(hours=-5.5), 19, calls[::-1])):
        code, message = cli(copy)
        assert (code, f"copy of import {first}" in message) == (1, True), copy
    assert client.statement("acme").total == total
    assert cli(rows())[1]["accepted"] == 10
    assert cli(rows(timedelta(days=1)))[1]["accepted"] == 40
    assert cli(rows(length=23), "--allow-similar")[1]["accepted"] == 40
    for times in (["00:00"], ["01:00"], ["01:00:10", "01:00:20", "01:00:30"]):
        assert cli(["time,images", *(f"2026-03-01 {time},5" for time in times)])[0] == 0
    assert [cli(["id,images", f"{name},5"])[0] for name in ("007", "008", "7")] == [0, 0, 1]


def test_versions_and_tags_come_from_columns(api, client, tenant, cli):
    """Only rows with equal tags share a run, and another version for a billed row is no duplicate."""
    client.publish_prices("draw", {"images": "0.02"}, version="2")
    rows = [
        "id,time,images,Team,price version",
        *(f"{name},2026-01-05,1,{team},1" for name, team in zip("abcd", ["x", "x", "y", ""], strict=True)),
    ]
    assert cli(rows, "--tag", "team=Team")[1]["amounts"] == {"USD": "0.04"}
    with api.pipeline.connect(Database.BILLING) as connection:
        stored = connection.execute("select tags, share from api.call where account = %s", [f"ow.api/{tenant}|acme"])
        found = {tags and tags["team"]: share["images"] for tags, share in stored}
    assert found == {"x": "2", "y": "1", None: "1"}
    code, again = cli(rows, "--tag", "team=Team", "--ignore", "price version", "--price-version=2")
    assert (code, {row["reason"].split(";")[0] for row in again["rejected"]}) == (
        7,
        {"price_book_version: already billed at version 1"},
    )


def test_usage_from_before_the_horizon_is_refused(api, client):
    """A known ID is still a duplicate, and a refused one stays free."""

    def statuses(*names):
        fields = {"account": "acme", "price_book": "mini", "usage": {"input_tokens": 1}}
        records = [UsageRecord(id=name, occurred_at=f"{name[:4]}-01-01T00:00:00Z", **fields) for name in names]
        return [one.status for one in client.record(records)]

    statuses("1990-old")
    api.sql("update api.record_horizon set occurred_at = '2000-01-01Z'")
    try:
        assert statuses("1990-old", "1990-new", "2000") == ["duplicate", "rejected", "accepted"]
    finally:
        api.sql("update api.record_horizon set occurred_at = '-infinity'")
    assert statuses("1990-new") == ["accepted"]
