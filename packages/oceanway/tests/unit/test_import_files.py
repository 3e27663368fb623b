"""A usage file as people save it gives the rows of a clean one, or is refused with its cause."""

import csv
import io
import json
import sys
from datetime import datetime
from decimal import Decimal
from zipfile import ZIP_DEFLATED, ZipFile

import pytest
from openpyxl import Workbook

from oceanway.imports import files
from oceanway.imports.export import Export
from oceanway.imports.files import BadRow
from oceanway.imports.options import Options, UnreadableFile

HEADER = ["time", "account", "model", "input_tokens", "output_tokens", "note"]
ROWS = [
    ["2026-01-16 14:30:00", "acme", "large", 4100, 100, ""],
    ["2026-01-17 09:00:00", "acme", "large", 1025000, 7, ""],
]
OBJECTS = [dict(zip(HEADER, row, strict=True)) for row in ROWS]
CLEAN = "".join(",".join(map(str, row)) + "\n" for row in (HEADER, *ROWS))
NO_RESULT = "is a formula without a stored result; open the file in Excel and save it"

pytestmark = pytest.mark.req("REF-63")


@pytest.fixture
def read(tmp_path):
    """Give a function that reads a file's content."""

    def read(content, **options):
        (path := tmp_path / "usage").write_bytes(content if isinstance(content, bytes) else content.encode())
        return Export(path, Options(**options), ["input_tokens", "output_tokens", "seconds"])

    return read


def workbook(*rows, edit=lambda sheet: sheet):
    """A workbook with these rows, and a second sheet that is active. `edit` changes the first one's XML."""
    book = Workbook()
    for row in rows:
        book.active.append(row)
    book.active = book.create_sheet("other")
    book.active.append(["id", "input_tokens"])
    book.save(saved := io.BytesIO())
    with ZipFile(saved) as source, ZipFile(edited := io.BytesIO(), "w", ZIP_DEFLATED) as target:
        for name in source.namelist():
            target.writestr(name, edit(source.read(name)) if name.endswith("sheet1.xml") else source.read(name))
    return edited.getvalue()


SAME = {
    "array": lambda: json.dumps(OBJECTS),
    "indented array": lambda: "\ufeff" + json.dumps(OBJECTS, indent=2) + "\n",
    "long prompt": lambda: CLEAN.replace("100,\n", '100,"' + 'a ""word"",\n' * 20_000 + '"\n'),
    "cp1252": lambda: CLEAN.replace("100,\n", "100,Café\n").replace("4100", "4\xa0100").encode("cp1252"),
    "commas": lambda: CLEAN.replace("4100", '"4,100"').replace("1025000", '"1,025,000"'),
    "points": lambda: CLEAN.replace(",", ";").replace("4100", "4.100").replace(";7;", ";7,00;"),
    "workbook": lambda: workbook(["Usage"], [], HEADER, *([datetime.fromisoformat(r[0]), *r[1:5]] for r in ROWS)),
    "understated sheet": lambda: workbook(HEADER, *ROWS, edit=lambda xml: xml.replace(b"A1:F3", b"A1:F2")),
    "formula": lambda: workbook(HEADER, *ROWS, edit=lambda xml: xml.replace(b"<v>7</v>", b"<f>3+4</f><v>7</v>")),
}


@pytest.mark.parametrize("form", SAME)
def test_a_saved_file_has_the_rows_and_ids_of_the_clean_one(read, form):
    """So it costs the same, and after the clean one it costs nothing."""
    rows = list(read(SAME[form]()))
    assert [tuple(row.quantities.values()) for row in rows] == [(4100, 100), (1025000, 7)]
    assert [row.id for row in rows] == [row.id for row in read(CLEAN)]
    assert rows[0].line < rows[1].line


REFUSED = {
    "Line 2, input_tokens: '4,100'.*--decimal": lambda: CLEAN.replace("4100", '"4,100"').replace(",\n", ",0.5\n"),
    "'4,100' has either": lambda: CLEAN.replace("4100,100", '"4,100","1,5"').replace(",7,", ",0.5,"),
    "input_tokens: '4,100' has": lambda: CLEAN.replace("4100,100", '"4,100","1,5"'),
    "Line 2, account.*--encoding": lambda: CLEAN.replace("acme", "café").encode("cp1252"),
    "Line 2 is not utf-8": lambda: b"\xef\xbb\xbf" + CLEAN.replace(",\n", ",é\n").encode("cp1252"),
    "Line 2, total_tokens.*--encoding": lambda: (
        CLEAN.replace("note", "total_tokens").replace(",\n", ",4\u2019300\n").encode("mac_roman")
    ),
    "seems to count tokens": lambda: CLEAN.replace("output_tokens", "Output tokens лимит").encode("cp1251"),
    "valid JSON. Expecting.*line 1": lambda: json.dumps(OBJECTS)[:-1],
    "valid JSON. Extra data: line 1": lambda: json.dumps(OBJECTS) * 2,
    "without repeated keys": lambda: '[{"id": 1, "id": 2}]',
    "damaged workbook": lambda: workbook(HEADER, *ROWS, edit=lambda xml: xml[:-30]),
    "extract or save": lambda: workbook(HEADER, edit=lambda xml: b'<!DOCTYPE a [<!ENTITY b "c">]>' + xml),
}


@pytest.mark.parametrize("cause", REFUSED)
def test_what_is_ambiguous_or_damaged_is_refused(read, cause):
    """A number in a column that is not billed proves nothing, nor do two that disagree. Tokens are whole."""
    with pytest.raises(UnreadableFile, match=cause):
        read(REFUSED[cause]())


def exported(form, account, note="Café"):
    """One row with the line ends of Windows, and numbers as a French spreadsheet writes them."""
    row = {"id": "a", "account": account, "model": "large", "input_tokens": "4\xa0100", "seconds": "12,5", "note": note}
    return {
        "csv": f"{';'.join(row)}\r\n{';'.join(row.values())}\r\n",
        "array": json.dumps([row], ensure_ascii=False, indent=2).replace("\n", "\r\n"),
        "lines": json.dumps(row, ensure_ascii=False) + "\r\n",
    }[form]


def billed(export):
    """The account and amounts of the only row."""
    (row,) = export
    return row.account, row.quantities


AMOUNTS = {"input_tokens": 4100, "seconds": Decimal("12.5")}
FORMS = pytest.mark.parametrize("form", ["csv", "array", "lines"])


@FORMS
@pytest.mark.parametrize("mark", ["", "\ufeff"], ids=["bare", "marked"])
@pytest.mark.parametrize("encoding", ["utf-8", "utf-16-le", "utf-16-be"])
def test_unicode_needs_no_option(read, form, mark, encoding):
    """Also if a prompt has the replacement character."""
    content = (mark + exported(form, "Müller 学校", note="\ufffd")).encode(encoding)
    assert billed(read(content)) == ("Müller 学校", AMOUNTS)


@pytest.mark.parametrize("account", ["Acme™", "€uro", "Ωmega"])
def test_valid_utf_8_is_never_taken_for_a_code_page(read, account):
    """A statistical detector, such as charset_normalizer, prefers cp1252 for each of these files."""
    assert [row.account for row in read(f"id,account,model,input_tokens\n1,{account},m,10\n")] == [account]


@FORMS
@pytest.mark.parametrize(("encoding", "account"), [("cp1252", "Œuvre"), ("cp1250", "Łódź"), ("mac_roman", "Müller")])
def test_a_code_page_is_refused_until_it_is_named(read, form, encoding, account):
    """Each has other letters for the same bytes."""
    content = exported(form, account).encode(encoding)
    with pytest.raises(UnreadableFile, match=r"account.*--encoding"):
        read(content)
    assert billed(read(content, encoding=encoding)) == (account, AMOUNTS)


def test_a_name_that_is_valid_utf_8_by_chance_is_not_misread(read):
    """The other columns show that the file has another encoding."""
    content = "id,account,model,input_tokens,备注\na,学校,large,7,\n".encode("gbk")
    with pytest.raises(UnreadableFile, match=r"Line 2, account.*--encoding"):
        read(content)
    assert billed(read(content, encoding="gbk")) == ("学校", {"input_tokens": 7})


def test_a_heading_in_a_code_page_needs_the_encoding(read):
    """The refusal says so, because the user sees that column in the file."""
    content, columns = CLEAN.replace("account", "Клиент").encode("cp1251"), {"account": "Клиент"}
    with pytest.raises(UnreadableFile, match=r"no column 'Клиент'.*--encoding"):
        read(content, columns=columns)
    assert [row.account for row in read(content, columns=columns, encoding="cp1251")] == ["acme", "acme"]


def test_naming_cp1252_changes_no_row(read):
    """Stored checksums cover the headings. With others, a second import of the file would be billed again."""
    content = "time,account,model,input_tokens,Durée\n2026-03-01T10:00:00Z,acme,large,7,3\n".encode("cp1252")
    assert list(read(content)) == list(read(content, encoding="cp1252"))


def test_one_refusal_lists_every_column_that_needs_a_decision(read):
    """Whether its heading or its values raise the question."""
    text = 'date,input_tokens,a_tokens,b_tokens,images,tier\n01/02/2026,"1,200",1,1,2,batch'
    with pytest.raises(UnreadableFile) as refusal:
        read(text)
    wanted = "'a_tokens'", "'b_tokens'", "--account", "--price-book", "'images'", "'tier'", "--date-order", "--decimal"
    assert [part in line for part, line in zip(wanted, str(refusal.value).splitlines(), strict=True)] == [True] * 8


def test_totals_and_idle_days_are_skipped_and_other_incomplete_rows_are_not(read):
    """A call that lacks its time or counts is still rejected, and an account can be called `total`."""
    skipped = ["Total,,,9,9,", ",acme Total,,9,9,", ",,,9,9,Sum:", "2026-01-18,acme,large,,,", "1768827600,,,,,"]
    others = ["2026-01-18 10:00,acme,large,,,", ",acme,large,9,9,", "2026-01-18,total,large,9,9,"]
    export = read(CLEAN + "\n".join(skipped + others))
    assert export.skipped == {4: "totals", 5: "totals", 6: "totals", 7: "idle", 8: "idle"}
    assert [(row.line, isinstance(row, BadRow)) for row in export][2:] == [(9, True), (10, True), (11, False)]


def test_a_long_cell_leaves_the_limit_of_the_process_alone(read):
    """The program that embeds the importer keeps its own, and the importer does not depend on it."""
    assert csv.field_size_limit(5) == 131_072
    try:
        assert (read(SAME["long prompt"]()).row_count, csv.field_size_limit()) == (2, 5)
        with pytest.raises(UnreadableFile, match="not valid CSV"):
            read(CLEAN + '"open')
        assert csv.field_size_limit() == 5
    finally:
        csv.field_size_limit(131_072)


def test_a_workbooks_cells_keep_their_meaning(read):
    """A fraction is no group of thousands, and a formula without a result is not 0."""
    rows = ["id", "seconds", "input_tokens", "note"], ["a", 1.234, 1, "two\nlines"], ["b", "=1+1", 1]
    first, second = read(workbook(*rows), account="acme", price_book="large")
    assert (first.quantities["seconds"], second) == (Decimal("1.234"), BadRow(3, f"seconds: {NO_RESULT}"))


def test_a_workbook_has_the_limit_of_other_files_once_unpacked(read, monkeypatch):
    """Also if it is small only because its cells are far apart. Without the extra, the message names it."""
    monkeypatch.setattr(files, "FILE_BYTES_MAX", 2**20)
    padded = workbook(HEADER, *ROWS, edit=lambda xml: xml + b" " * 2**20)
    for content in (padded, workbook({"XFD": 1}, *[[1]] * 100)):
        with pytest.raises(UnreadableFile, match="at most 1 MiB once unpacked"):
            read(content)
    content = workbook(HEADER, *ROWS)
    monkeypatch.setitem(sys.modules, "openpyxl", None)
    with pytest.raises(UnreadableFile, match=r"seapost-oceanway\[xlsx\]"):
        read(content)


def test_a_usage_object_beside_counts_is_rejected_with_those_columns(read):
    """Langfuse exports both. Either could be the whole usage, and leaving one out settles that."""
    line = json.dumps({"id": "a", "usage": {"input": 9, "unit": "TOKENS"}, "promptTokens": 9, "completionTokens": 1})
    (row,) = read(line, account="acme", price_book="large")
    assert "also has completion_tokens, prompt_tokens; pass --ignore" in row.reason
    (row,) = read(line, account="acme", price_book="large", ignore=["usage"])
    assert row.quantities == {"input_tokens": 9, "output_tokens": 1}
