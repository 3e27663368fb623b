"""Workbooks and reports are read as their authors see them, or refused with the cause."""

import io
import json
from datetime import date
from zipfile import ZipFile

import pytest
from openpyxl import Workbook

from oceanway.imports.export import Export, Row
from oceanway.imports.options import Options, UnreadableFile

HEADER = ["date", "account", "model", "service_tier", "input_tokens", "note"]
ROW = [date(2026, 1, 5), "acme", "large", None, 100, None]

pytestmark = pytest.mark.req("REF-63")


@pytest.fixture
def read(tmp_path):
    """Give a function that reads a file's content."""

    def read(content, **options):
        (path := tmp_path / "usage").write_bytes(content if isinstance(content, bytes) else content.encode())
        return Export(path, Options(**options), ["input_tokens", "input_tokens__batch", "output_tokens"])

    return read


def workbook(*, merged=(), edits=(), **sheets):
    """The first sheet gets the merged ranges. `Hidden` is hidden, and each edit replaces bytes in the XML."""
    book = Workbook()
    book.remove(book.active)
    for title, rows in sheets.items():
        book.active = book.create_sheet(title)
        for row in rows:
            book.active.append(row)
    if "Hidden" in sheets:
        book["Hidden"].sheet_state = "hidden"
    for cells in merged:
        book.worksheets[0].merge_cells(cells)
    book.save(saved := io.BytesIO())
    with ZipFile(saved) as source, ZipFile(edited := io.BytesIO(), "w") as target:
        for name in source.namelist():
            content = source.read(name)
            for old, new in edits:
                content = content.replace(old, new)
            target.writestr(name, content)
    return edited.getvalue()


def outcomes(export):
    """Each row's ID, or why it is rejected."""
    return [row.id if isinstance(row, Row) else row.reason for row in export]


def test_a_formulas_zero_is_a_result_only_if_the_workbook_was_computed(read):
    """XlsxWriter stores 0, and asks for a computation on loading. A formula that is not billed needs no result."""
    rows = [HEADER, [*ROW[:4], "=1-1"], [*ROW[:5], "=1-1"], [*ROW[:3], "=1-1", 100]]
    zeros = [(b"</f><v />", b"</f><v>0</v>"), (b"</f><v></v>", b"</f><v>0</v>"), (b"</f><v/>", b"</f><v>0</v>")]
    first, second, third = read(workbook(Usage=rows, edits=zeros))
    assert first.reason == "input_tokens: is a formula without a stored result; open the file in Excel and save it"
    assert (second.quantities, third.reason[:26]) == ({"input_tokens": 100}, "service_tier: is a formula")
    first, _ = read(workbook(Usage=rows[:3], edits=[*zeros, (b'fullCalcOnLoad="1"', b"")]))
    assert not any(first.quantities.values())


def test_the_first_visible_sheet_is_read(read):
    """A hidden one, an empty template and a summary do not stop the import."""
    others = {"Template": [HEADER], "Summary": [["account", "input_tokens"], ["acme", 100]]}
    export = read(workbook(Hidden=[HEADER, [*ROW[:4], 9]], Usage=[HEADER, ROW], **others))
    assert ([row.quantities for row in export], export.sheet.unread) == ([{"input_tokens": 100}], list(others))


def test_a_second_sheet_with_the_same_headings_stops_the_import(read):
    """Whatever their order, spelling and unknown columns."""
    second = [["Week 2"], [one.upper() for one in HEADER[4::-1]], ROW[4::-1]]
    with pytest.raises(UnreadableFile, match=r"'First'.* also in 'Second'"):
        read(workbook(First=[HEADER, ROW], Second=second))


@pytest.mark.parametrize("cover", [[], [["Report"]], [["account", "input_tokens"], ["acme", 100]]])
def test_a_refusal_names_the_sheet(read, cover):
    """Its advice would not help if the usage is on another one."""
    with pytest.raises(UnreadableFile, match="sheet was read: 'Cover'"):
        read(workbook(Cover=cover, Usage=[HEADER, ROW]))


def test_merged_cells_count_for_all_their_rows(read):
    """But a quantity counts once, and a row of totals stays one. An account can be called `Total`."""
    full = [[ROW[0], name, "large", "batch", count, None] for name, count in ((7, 1), (7, 2), ("Total", 3))]
    total = [None, None, None, None, 6, "first Total"]
    export = read(workbook(Usage=[HEADER, *full, total], merged=["A2:A5", "B2:B3", "C2:C5", "D2:D9"]))
    assert (outcomes(export), export.skipped) == (outcomes(read(workbook(Usage=[HEADER, *full]))), {5: "totals"})
    rows = [["date", "input_tokens", "output_tokens"], [ROW[0], 1, 50], [ROW[0], 2]]
    export = read(workbook(Usage=rows, merged=["C2:C3"]), account="acme", price_book="large")
    assert [row.quantities.get("output_tokens", 0) for row in export] == [50, 0]
    export = read(workbook(Usage=[HEADER, [*ROW, "a note beside the table"], ROW], merged=["G2:G3"]))
    assert [isinstance(row, Row) for row in export] == [False, True]


@pytest.mark.parametrize(
    ("heading", "options", "is_billed"),
    [
        ("user", {}, False),
        ("", {}, False),
        ("user", {"tags": {"user": "user"}}, False),
        ("model", {"ignore": ["model"]}, False),
        ("customer", {"ignore": ["customer"]}, False),
        ("customer", {"ignore": ["customer"], "account": "total"}, True),
        ("customer", {"account": None}, True),
        ("user", {"ignore": ["user"]}, True),
        ("id", {}, None),
    ],
)
def test_a_row_of_totals_with_a_date_is_not_billed(read, heading, options, is_billed):
    """Unless the label is its account, or in a column that the user has ignored for no other reason."""
    text = f"date,{heading},input_tokens\n2026-01-05,first,1\n2026-01-05,Total,1"
    first, *total = outcomes(read(text, **{"account": "acme", "price_book": "large"} | options))
    assert "totals" not in first
    assert ["row of totals" not in one for one in total] == ([] if is_billed is None else [is_billed])


def test_a_row_that_is_no_usage_gets_its_cause(read):
    """Totals with a month, totals without a label, and a note beside the table."""
    export = read("date,account,input_tokens\nTotal November,,9\n,,9\n2026-01-05,acme,9,checked", price_book="large")
    totals, note = outcomes(export)
    assert (export.skipped, "label it Total" in totals, "note beside the table" in note) == ({2: "totals"}, True, True)


@pytest.mark.parametrize("indent", [None, 2])
def test_a_page_of_an_api_is_refused_as_such(read, indent):
    """No --column would help."""
    page = {"object": "page", "data": [{"start_time": 1767571200, "results": [{"input_tokens": 1, "usage": {}}]}]}
    with pytest.raises(UnreadableFile, match="one JSON object"):
        read(json.dumps(page, indent=indent))


FILES = {
    "openai": lambda: (
        "time,num_model_requests,account,model,batch,input_tokens,output_tokens,input_cached_tokens\n"
        "1767571200,9.0,acme,large,True,100.0,7.0,0.0"
    ),
    "anthropic": lambda: (
        "date,account,model,usage_input_tokens_no_cache,usage_output_tokens\n2026-01-05,acme,large,9,7"
    ),
    "litellm": lambda: "Date,Customer ID,Model,Spend ($),Requests,Prompt Tokens\n2026-01-05,acme,large,0.1,0,9",
    "after its total": lambda: "date,account,model,user,input_tokens\n2026-01-05,a,b,Total,9\n2026-01-05,a,b,first,9",
    "workbook": lambda: workbook(Usage=[HEADER, [*ROW[:5], "=1+1"], ROW], merged=["F2:F3"]),
}
IDS = {
    "openai": "row-fbb0386497e3a73bd166f9d23e8320c3-1",
    "anthropic": "row-9df91ca6ba6e0ef685f5af680afdd912-1",
    "litellm": "row-2de96f65477bb20996554e8de900aa7c-1",
    "after its total": "row-c2627e41042a8360feb776e271eb329d-2",
    "workbook": "row-a14604c2ea87bcb6d626b5d46e007f7e-2",
}


@pytest.mark.parametrize("name", FILES)
def test_a_row_keeps_the_id_that_release_0_10_gave_it(read, name):
    """Another ID would bill it again."""
    assert outcomes(read(FILES[name]()))[-1] == IDS[name]
