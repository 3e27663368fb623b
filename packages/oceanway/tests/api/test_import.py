"""Reading usage exports, billing them with `oceanway import`, and undoing that."""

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
from oceanway.imports.export import Export
from oceanway.imports.files import BadRow
from oceanway.imports.options import DateOrder, DecimalMark, Options, UnreadableFile
from oceanway.installation.layout import Database

HEADER = "time,input_tokens,output_tokens\n"
TIME = "2026-01-16 14:30:00"
PLAIN = f"{HEADER}{TIME},1200,80\n"
TIMES = (
    "2026-01-16T15:30:00+01:00",
    "16.01.2026 14:30",
    "1/16/26 2:30 PM",
    "2026/01/16 14:30:00 UTC",
    '"Jan 16, 2026 14:30"',
    "16-Jan-26 14:30",
    "1768573800",
    "1768573800000",
)


@pytest.fixture
def read(tmp_path):
    """Give a function that reads a file's content as rows."""

    def read(content, **options):
        path = tmp_path / "usage"
        path.write_bytes(content if isinstance(content, bytes) else content.encode())
        return list(Export(path, Options("acme", "mini", **options), ["input_tokens", "output_tokens"]))

    return read


@pytest.mark.parametrize(
    "content",
    [
        PLAIN,
        "\ufeff" + PLAIN.replace("\n", "\r\n"),
        PLAIN.replace(",", "\t").encode("utf-16"),
        f"sep=;\nUsage, January;;\nDate;today\n\n Timestamp ;Prompt Tokens;OUTPUT_TOKENS;\n;;;\n{TIME};1.200,00;80;\n",
        PLAIN.replace("1200", "1\u00a0200") + HEADER,
        PLAIN.replace("1200", "1.2E+03"),
        '{"created":1768573800,"usage":{"prompt_tokens":1200,"completion_tokens":80,"total_tokens":1280}}\n\n',
        *(PLAIN.replace(TIME, time) for time in TIMES),
    ],
)
def test_spellings_give_the_same_row(read, content):
    """The ID is fixed too: if it changed, a file that was imported before would be billed again."""
    (row,) = read(content)
    assert row.quantities == {"input_tokens": 1200, "output_tokens": 80}
    assert (row.time, row.id) == (datetime(2026, 1, 16, 14, 30, tzinfo=UTC), "row-99abc966d493e2b271d2aa33f745c026-1")


@pytest.mark.parametrize(
    ("content", "message"),
    [
        (PLAIN + f'{TIME},"1,200",1', "Line 3, input_tokens: '1,200'.*--decimal"),
        (PLAIN + "01/02/2026,1,1", "Line 3, time.*--date-order"),
        (PLAIN + f'{TIME},"1,1\n{TIME},1,1', "Line 3 is not valid CSV"),
        (PLAIN.replace("output_tokens", "GeneratedTokens"), "GeneratedTokens.*--column"),
        (PLAIN.replace("time", "time,date"), "Both 'time' and 'date'"),
        (PLAIN.replace("time", "time,customer"), "omit --account"),
        ("input_tokens\n1", "told apart"),
        (f"{PLAIN}{TIME},1,1".encode() + b"\x81", "Line 3.*--encoding"),
        ("", "No header"),
    ],
)
def test_ambiguous_files_are_refused(read, content, message):
    """The message names the place and the remedy."""
    with pytest.raises(UnreadableFile, match=message):
        read(content)


def test_options_and_other_rows_resolve_ambiguity(read):
    """A later date can prove the order of an earlier one."""
    content = f"{HEADER}01/02/2026,1.200,0\n"
    (row,) = read(content, date_order=DateOrder.MDY, decimal=DecimalMark.COMMA, timezone="America/New_York")
    assert (row.time, row.quantities["input_tokens"]) == (datetime(2026, 1, 2, 5, tzinfo=UTC), 1200)
    row, _ = read(f"{content}13/02/2026,1,1", decimal=DecimalMark.POINT)
    assert (row.time.month, row.quantities["input_tokens"]) == (2, Decimal("1.2"))


def test_bad_rows_keep_their_line_numbers(read):
    """Title rows and multi-line cells count, and a total is not billed as usage."""
    rows = read('Title\nid,input_tokens,note\na,1,"two\nlines"\nb,-1,\nc,1\nd,,\n1.2E+17,1,\ne,1,\nTotal,4,')
    assert [row.line for row in rows if isinstance(row, BadRow)] == [5, 6, 7, 8]
    assert rows[-1].id == "e"
    assert "must not be empty" in read(PLAIN.replace("1200", ""))[0].reason
    rows = read('# export\n{"id":1,"input_tokens":1}\n{"id":2,"usage":{"prompt_tokens":null,"completion_tokens":1}}')
    assert [row.line for row in rows if isinstance(row, BadRow)] == [1, 3]
    rows = read('{"id":1,"input_tokens":1}\n{"id":2,"input_tokens":1,"time":"2026-01-16"}')
    assert (rows[0], rows[1].id) == (BadRow(1, "time: is missing"), "2")


@pytest.mark.req("REF-37")
def test_an_import_resumes_and_bills_each_row_once(api, client, tenant, tmp_path, monkeypatch, capfd):
    """Identical rows are separate calls. Reordering, another mode or another price book bills nothing again."""
    monkeypatch.setenv("OCEANWAY_API_URL", api.url)
    monkeypatch.setenv("OCEANWAY_API_KEY", api.key(tenant))
    client.publish_prices("large", {"input_tokens": "2.5e-6", "output_tokens": "1e-5"})
    rows = [f"{TIME},1000,100", f"{TIME},1000,100", f"{TIME},1,1"]

    def imported(rows, *options, book="mini"):
        path = tmp_path / "usage.csv"
        path.write_text(HEADER + "\n".join(rows))
        code = run(["import", str(path), "--account=acme", f"--price-book={book}", "--wait=0", "--json", *options])
        found = json.loads(capfd.readouterr().out)
        return code, found["accepted"], found["duplicates"], [row["line"] for row in found["rejected"]]

    assert imported([rows[0], f"{TIME},many,1"]) == (7, 1, 0, [3])
    assert imported(rows) == (0, 2, 1, [])
    assert imported(rows[::-1], "--run-per-row") == (0, 0, 3, [])
    assert imported(rows, book="large") == (7, 0, 0, [2, 3, 4])
    api.settle()
    assert client.statement("acme").total == Decimal("0.00042075")


def test_a_total_of_one_kind_of_token_is_not_ignored(tmp_path):
    """Only the sum of all tokens is redundant; leaving out another total would bill too little."""
    file = tmp_path / "usage.csv"
    file.write_text("id,input_tokens,Total Tokens,Total Output Tokens\na,1,3,2\n")
    with pytest.raises(UnreadableFile, match="Total Output Tokens"):
        Export(file, Options(account="acme", price_book="mini"), ["input_tokens", "output_tokens"])


@pytest.mark.req("REF-63")
def test_an_unknown_column_that_matters_stops_the_import(read):
    """It is judged by its heading and its values, in either format, and `--ignore` lets it pass."""
    stopping = {
        "a time": {"startTime": TIME, "Beginn": "16.01.2026", "t": "1768573800", "month": "2026-01", "Day": "46038"},
        "a price version": {"version": "2026-01-01", "Rate Card": "january"},
        "a service tier": {"tier": "batch"},
        "a quantity": {"images": "2", "audioSeconds": "1.5", "Qty": "3", "search_count": "1", "output": "80"},
    }
    for kind, columns in stopping.items():
        for heading, value in columns.items():
            table = f"id,input_tokens,{heading}\na,1,\nb,1,{value}"
            for content in (table, json.dumps({"id": "a", "input_tokens": 1, heading: value})):
                with pytest.raises(UnreadableFile, match=f"'{heading}' looks like {kind}"):
                    read(content)
                assert read(content, ignore=[heading])
    harmless = {"latency_ms": 830, "response_time": "0.8", "status": 200, "user_id": 1768573800, "cost": "0.1"}
    harmless |= {"api_version": "v1", "images": 0, "prompt": "2 cats", "temperature": "0.7", "tier": "gold"}
    assert read(json.dumps({"id": "a", "input_tokens": 1} | harmless))
    assert read(f"start,end,input_tokens\n{TIME},{TIME},1", columns={"time": "start"})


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


@pytest.mark.scenario
@pytest.mark.req("REF-63", "REF-59")
@pytest.mark.parametrize(
    "mode", [[], ["--run-per-row"], ["--run-per-row", "--own-run"]], ids=["combined", "row", "own"]
)
def test_an_undo_returns_exactly_what_the_import_billed(api, client, cli, monkeypatch, mode):
    """Before and after posting, interrupted, repeated, and followed by the corrected file with the same IDs."""
    monkeypatch.setattr(imports, "UNDO_RECORDS_MAX", 2)

    def rows(images):
        return [
            "id,time,images",
            "kept,2026-01-05 10:00:00,1",
            *(f"{name},2026-01-05 10:00:01,{images}" for name in "abc"),
        ]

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
    elif mode:
        with pytest.raises(Conflict, match="is undone"):
            client.correct("a", {"images": 5})
    assert_proven(api)


@pytest.mark.scenario
def test_an_unfinished_undo_stops_imports_and_keeps_purged_rows(api, client, http, tenant, cli, monkeypatch):
    """Another tenant cannot undo it, and the asynchronous client resumes it."""
    monkeypatch.setattr(imports, "UNDO_RECORDS_MAX", 1)
    rows = ["id,time,images", "a,2026-01-05,1", "b,2026-02-05,2", "c,2026-02-06,4"]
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


@pytest.mark.req("REF-63")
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
    code, dry = cli(["id,account,images", "r,b,150", "r,b,150", "s,b,50"], "--dry-run")  # a row beyond the funds
    assert (code, dry["duplicates"], [tuple(one.values()) for one in dry["accounts"]]) == (
        7,
        1,
        [("b", 2, "2", "USD", "1.03")],
    )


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


@pytest.mark.scenario
@pytest.mark.req("REF-63")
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


@pytest.mark.req("REF-63")
def test_an_undo_shows_the_amount_returned(client, cli, capfd):
    """A correction has returned the rest already."""
    imported = cli(["id,images", "a,50"], "--run-per-row")[1]
    client.correct("a", {"images": 5})
    assert run(["import", "--undo", imported["importId"], "--wait=0"]) == 0
    assert capfd.readouterr().out.split()[-3:] == ["returned", "0.05", "USD"]
