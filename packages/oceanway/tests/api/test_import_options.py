"""A file without IDs is billed once, whatever options it is read with."""

import json
from datetime import UTC, datetime, timedelta
from hashlib import sha256

import pytest

from oceanway.cli.main import run
from oceanway.client import UsageRecord

HEADER = "time,In,Out,cached_tokens"
ROWS = ["2026-01-05 10:00:01,100,1,40", "2026-01-05 10:01:01,50,2,10"]
LATER = [f"2026-01-06 10:0{n}:01,{n + 20},1,1" for n in range(5)]
TOKENS = "--price-book=a --column=input_tokens=In --column=output_tokens=Out"
UNCACHED = f"{TOKENS} --ignore=cached_tokens"
OWN = "--price-book=own --column=prompt=In --column=completion=Out --ignore=cached_tokens"
BATCH = "--price-book=b --column=input_tokens__batch=In --column=output_tokens__batch=Out --ignore=cached_tokens"

pytestmark = pytest.mark.req("REF-63")


@pytest.fixture
def load(api, client, tenant, tmp_path, monkeypatch, capfd):
    """Give a function that imports lines, and returns the exit code, the account's total and the output."""
    monkeypatch.setenv("OCEANWAY_API_URL", api.url)
    monkeypatch.setenv("OCEANWAY_API_KEY", api.key(tenant))
    tokens = {"input_tokens": 1, "output_tokens": 2}
    client.publish_prices("a", tokens)
    client.publish_prices("b", tokens | {"input_tokens__batch": 1, "output_tokens__batch": 1})
    client.publish_prices("own", {"prompt": 3, "completion": 4})
    client.top_up("acme", 10_000, reference="more")

    def load(lines, options):
        (tmp_path / "usage").write_text("\n".join(lines))
        code = run(["import", str(tmp_path / "usage"), "--account=acme", "--json", *options.split()])
        return code, client.statement("acme").total, " ".join("".join(capfd.readouterr()).split())

    return load


@pytest.mark.scenario(cases=1)
@pytest.mark.parametrize(("first", "others"), [(UNCACHED, [TOKENS, OWN, BATCH]), (TOKENS, [UNCACHED, OWN])])
def test_other_options_bill_no_row_again(client, load, first, others):
    """Nor in a longer file, or in one that a spreadsheet has saved. An undo makes way for the new reading."""
    assert load([HEADER, *ROWS], first)[:2] == (0, 156)
    (billed,) = client.imports()
    saved = ["Time;Out;In;Cached Tokens", "2026/01/05 10:00;1;100,00;40", "2026/01/05 10:01;2;50,00;10"]
    for options in others:
        for lines in ([HEADER, *ROWS], [HEADER, *ROWS, *LATER], [HEADER, ROWS[1], *LATER], saved):
            code, total, message = load(lines, options)
            assert (code, total) == (1, 156), (options, lines)
            assert all(part in message for part in (billed.id, "other options", "--undo", "--allow-similar"))
    assert load([HEADER, *ROWS], f"{OWN} --timezone=Asia/Tokyo")[:2] == (1, 156)
    client.undo_import(billed.id)
    assert load([HEADER, *ROWS], OWN)[:2] == (0, 462)


def test_other_columns_can_be_billed_on_purpose(load):
    """Each reading is then billed once."""
    prompts, completions = "--price-book=own --column=prompt=In", "--price-book=own --column=completion=Out"
    lines = [line.rpartition(",")[0] for line in (HEADER, *ROWS)]
    assert load(lines, prompts)[:2] == (0, 450)
    assert load(lines, completions)[:2] == (1, 450)
    assert load(lines, f"{completions} --allow-similar")[:2] == (0, 462)
    assert load(lines, prompts)[:2] == load(lines, completions)[:2] == (0, 462)


def test_daily_totals_of_two_products_are_no_copies(load):
    """They can agree on one day, or on all days under other headings."""

    def days(heading, *counts):
        return [f"date,{heading}", *(f"2026-01-1{day},{count}" for day, count in enumerate(counts))]

    assert load(days("n", 1, 2, 3), "--price-book=own --column=prompt=n")[:2] == (0, 18)
    assert load(days("n", 1, 5, 6), "--price-book=own --column=completion=n --other-usage")[:2] == (0, 66)
    assert load(days("input_tokens", 1, 2, 3), "--price-book=a")[:2] == (0, 72)


def test_a_row_of_another_price_book_names_it_and_the_undo(load):
    """The row's ID is taken, so it is rejected."""
    load([HEADER, *ROWS], TOKENS)
    code, total, message = load([HEADER, *ROWS], TOKENS.replace("book=a", "book=b"))
    assert (code, total) == (7, 156)
    assert "billed with price book a; to replace it, find its import with --list and --undo" in message


def test_rows_of_release_0_3_are_not_billed_again_under_other_options(client, load):
    """They have no checksum. Another account's rows, and later ones, are new."""
    times = [datetime(2026, 1, 5, 10, n, 1, tzinfo=UTC) for n in range(4)]
    lines = [f"{HEADER},end", *(f"{at},{n + 10},1,4,{at + timedelta(seconds=n + 61)}" for n, at in enumerate(times))]
    begun = client.begin_import("usage", digest="former")
    client.create_account("other")
    client.top_up("other", 99, reference="other")

    def former(account, at, count):
        counts = {"input_tokens": str(count), "output_tokens": "1"}
        digest = sha256(json.dumps([account, None, at.isoformat(), counts]).encode()).hexdigest()[:32]
        return UsageRecord(id=f"row-{digest}-1", account=account, price_book="a", usage=counts, occurred_at=at)

    records = [former("acme", at, n + 10) for n, at in enumerate(times)]
    records += [former("other", datetime(2026, 1, 6, 10, n, 1, tzinfo=UTC), 1) for n in range(5)]
    client.record(records, import_id=begun.id, combine=True)
    start = "--column=time=time"
    assert load(lines, f"{UNCACHED} {start}")[:2] == (0, 54)
    for options in (f"{TOKENS} {start}", f"{OWN} {start}", f"{BATCH} {start}", f"{UNCACHED} --column=time=end"):
        code, total, message = load(lines, options)
        assert (code, total, f"copy of import {begun.id}" in message) == (1, 54, True), options
    assert load([HEADER, *LATER], UNCACHED)[:2] == (0, 174)


def test_a_short_overlap_of_a_long_file_is_found(load):
    """Only three rows are repeated, and a later one at a full minute fits by chance."""
    times = [datetime(2026, 1, 5, 10, 0, 1, 5000, tzinfo=UTC) + timedelta(seconds=n) for n in range(1100)]
    rows = [(at, f",{n % 3 + 1},0,0") for n, at in enumerate(times)]
    assert load([HEADER, *(f"{at}{rest}" for at, rest in rows[1:4])], UNCACHED)[:2] == (0, 6)
    code, total, message = load([HEADER, *(f"{str(at)[:19]}{rest}" for at, rest in rows)], UNCACHED)
    assert (code, total, "3 of 1100 new rows" in message) == (1, 6, True)
