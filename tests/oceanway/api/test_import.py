"""Reading usage exports, and billing them with `oceanway import`."""

import json
from datetime import UTC, datetime
from decimal import Decimal

import pytest

from oceanway.cli.main import run
from oceanway.imports.export import Export
from oceanway.imports.files import BadRow
from oceanway.imports.options import DateOrder, DecimalMark, Options, UnreadableFile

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
    assert (row.time, row.id) == (datetime(2026, 1, 16, 14, 30, tzinfo=UTC), "row-c675f15caea793c334ba327d6fdc19c0-1")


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
        (PLAIN.encode() + b"\xe9", "Line 3.*--encoding"),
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
    assert [row.line for row in rows if isinstance(row, BadRow)] == [5, 6, 7, 8, 10]
    assert "must not be empty" in read(PLAIN.replace("1200", ""))[0].reason
    rows = read('# export\n{"id":1,"input_tokens":1}\n{"id":2,"usage":{"prompt_tokens":null,"completion_tokens":1}}')
    assert [row.line for row in rows if isinstance(row, BadRow)] == [1, 3]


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
