"""`oceanway prices`, a client of the API."""
# ruff: noqa: PLC0415

from __future__ import annotations

import re
from collections.abc import Sequence
from datetime import UTC, date, datetime, time
from decimal import Decimal
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Final

import typer

from oceanway.cli.exit_codes import ExitCode
from oceanway.cli.options import JsonOption, YesOption, can_ask, confirm
from oceanway.contracts import money
from oceanway.usage.tiers import Tiered
from seapost.internal import Fields, Output, Table

if TYPE_CHECKING:
    from oceanway.imports.prices import Gap, Plan
    from oceanway.wire.prices import NewPriceBook, PriceBook

FILE_BYTES_MAX: Final = 100_000_000
_WAY_BACK: Final = """To go back to your own prices, run this in Python:
from datetime import datetime
from oceanway.client import Client
with Client() as client:"""

prices_app = typer.Typer(
    help="Import and show price books. Finds the API as `oceanway import` does.", no_args_is_help=True
)


def _instant(text: str) -> datetime:
    try:
        is_day = len(text) <= len("2026-01-31")
        found = datetime.combine(date.fromisoformat(text), time(), UTC) if is_day else datetime.fromisoformat(text)
    except ValueError:
        found = None
    if found is None or found.tzinfo is None or not re.match("19[7-9]|2", text):
        raise typer.BadParameter("must be a day such as 2026-03-01, or a time such as 2026-03-01T09:00+01:00")
    return found.astimezone(UTC)


def _percent(text: str) -> Decimal:
    if not re.fullmatch(r"(\+?[0-9]{1,6}|-[0-9]{1,2})(\.[0-9]{1,9})?%?", text):
        raise typer.BadParameter("must be a percentage above -100, such as 20 or 7.5")
    return Decimal(text.removesuffix("%"))


@prices_app.command("import")
def import_prices(
    file: Annotated[
        Path, typer.Argument(metavar="FILE", exists=True, dir_okay=False, help="LiteLLM's price file (JSON).")
    ],
    model: Annotated[
        list[str] | None, typer.Option(metavar="PATTERN", help="Only these models, such as `gpt-5*`. Repeatable.")
    ] = None,
    markup: Annotated[
        Decimal | None,
        typer.Option(parser=_percent, metavar="PERCENT", help="Add this to every price. Default: keep each book's."),
    ] = None,
    effective: Annotated[
        datetime | None,
        typer.Option(parser=_instant, metavar="TIME", help="Day (UTC) or time from which they apply. Default: now."),
    ] = None,
    ignore_field: Annotated[
        list[str] | None,
        typer.Option(metavar="PATTERN", help="Import models although this field cannot be represented. Repeatable."),
    ] = None,
    rules: Annotated[
        int | None, typer.Option(min=2, max=3, help="Reading rules of the new versions. Default: keep each book's.")
    ] = None,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Show the changes and publish nothing.")] = False,
    as_json: JsonOption = False,
    yes: YesOption = False,
) -> ExitCode:
    """Publish a version for each model whose prices differ from the file's. Exits with 7 if a model is skipped."""
    from oceanway.client import Client
    from oceanway.imports import prices

    with file.open("rb") as stream:
        content = stream.read(FILE_BYTES_MAX + 1)
    if len(content) > FILE_BYTES_MAX:
        raise typer.BadParameter(f"must have at most {FILE_BYTES_MAX:,} bytes", param_hint="FILE")
    output = Output(as_json=as_json)
    with Client() as client:
        published = client.price_books()
        effective = effective or datetime.now(UTC)
        plan = prices.plan(
            content,
            published,
            effective_at=effective,
            markup_percent=markup,
            models=model or (),
            ignore_fields=ignore_field or (),
            rules=rules,
            keep_own=not (yes or can_ask()),
        )
        own, work = plan.replaced, [*plan.changes, *plan.confirmed]
        for old, new in own:
            _warn(output, old, new)
        if own and not (dry_run or yes):
            confirm("Replace your own prices?")
        try:
            with output.progress("publishing", len(work)) as advance:
                for change in () if dry_run else work:
                    prices.publish(client, change)
                    advance()
            _report(output, plan, effective, dry_run=dry_run)
        finally:  # also after an interruption, because a repetition no longer finds those prices in effect
            if own and not dry_run:
                for line in (*_WAY_BACK.splitlines(), *(f"    {prices.way_back(old, new)}" for old, new in own)):
                    output.note(line)
    if any(gap.field for gap in plan.skipped):
        output.note("To import a skipped model without a field, pass --ignore-field FIELD.")
    return ExitCode.CHECK_FAILED if plan.skipped else ExitCode.DONE


def _warn(output: Output, old: PriceBook, new: NewPriceBook) -> None:
    output.note(f"Warning: the file replaces your own prices of {old.name}, version {old.version}:")
    for unit in sorted({*old.prices, *new.prices}):
        before, after = (_quoted(unit, one.prices.get(unit)) or "no price" for one in (old, new))
        if before != after:
            output.note(f"  {unit}, per {_per(unit):,}: {before} -> {after}")


def _report(output: Output, plan: Plan, effective: datetime, *, dry_run: bool) -> None:
    changes = [
        (new.name, new.version, new.effective_at, unit, before.get(unit), new.prices.get(unit))
        for new, before, _ in plan.changes
        for unit in sorted({*before, *new.prices})
        if before.get(unit) != new.prices.get(unit)
    ]
    names = ("price_book", "version", "effective_at", "unit", "before", "after")
    document = {
        "dry_run": dry_run,
        "effective_at": effective,
        "changes": [dict(zip(names, (*row, _text(old), _text(new)), strict=True)) for *row, old, new in changes],
        "unchanged": plan.unchanged,
        "skipped": [gap._asdict() for gap in plan.skipped],
        "ignored": [gap._asdict() for gap in plan.ignored],
        "rounded": plan.rounded,
        "free": plan.free,
    }
    rows = [(*row, unit, _quoted(unit, old), _quoted(unit, new), _per(unit)) for *row, unit, old, new in changes]
    tables = [
        Table(("price book", "version", "effective", "unit", "before", "after", "per"), rows),
        _gap_table("skipped model", plan.skipped),
        _gap_table("imported without the field", plan.ignored),
        Table((f"rounded to {money.PRICE_PLACES_MAX} decimal places",), [[name] for name in plan.rounded]),
        Table(("free, as all prices in the file are 0",), [[name] for name in plan.free]),
    ]
    totals = {
        "to publish" if dry_run else "published": len(plan.changes),
        "unchanged": len(plan.unchanged),
        "skipped": len({gap.model for gap in plan.skipped}),
        "effective": effective,
    }
    output.emit(document, *(table for table in tables if table.rows), Fields(totals))


def _gap_table(heading: str, gaps: Sequence[Gap]) -> Table:
    return Table((heading, "field", "reason"), [(gap.model, gap.field or None, gap.reason) for gap in gaps])


def _text(price: Decimal | None) -> str | None:
    return None if price is None else money.text(price)


def _per(unit: str) -> int:
    return 1_000_000 if Tiered.of(unit).is_tokens else 1


def _quoted(unit: str, price: Decimal | None) -> str | None:
    """The price as providers quote it: tokens by the million."""
    with money.exact():
        return _text(price and price * _per(unit))


@prices_app.command("list")
def list_prices(
    name: Annotated[str | None, typer.Argument(metavar="[NAME]", help="Only this price book.")] = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """List price book versions, and mark those in effect now."""
    from itertools import groupby

    from oceanway.client import Client, NotFound
    from oceanway.wire.prices import in_effect

    with Client() as client:
        books = sorted(client.price_books(name), key=lambda book: book.name)
    if name is not None and not books:
        raise NotFound(f"price_book: {name} does not exist")
    rows: list[tuple[object, ...]] = []
    for _, group in groupby(books, key=lambda book: book.name):
        versions = list(group)
        current = in_effect(versions, datetime.now(UTC))
        rows += [
            (b.name, b.version, b.effective_at, b is current, b.currency, len(b.prices), b.rules, _text(b.markup))
            for b in versions
        ]
    Output(as_json=as_json).emit(
        {"price_books": [book.model_dump(mode="json") for book in books]},
        Table(("price book", "version", "effective", "current", "currency", "units", "rules", "markup %"), rows),
    )
    return ExitCode.DONE


@prices_app.command("show")
def show(
    name: Annotated[str, typer.Argument(metavar="NAME", help="Price book.")],
    version: Annotated[str | None, typer.Option(help="Default: the version in effect.")] = None,
    at: Annotated[
        datetime | None, typer.Option(parser=_instant, metavar="TIME", help="Day (UTC) or time. Default: now.")
    ] = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Show the prices of one version."""
    from oceanway.client import Client

    if version is not None and at is not None:
        raise typer.BadParameter("cannot be combined with --version", param_hint="--at")
    with Client() as client:
        book = client.price_book(name, version=version, at=at)
    Output(as_json=as_json).emit(
        book.model_dump(mode="json"),
        Fields(
            {"version": book.version, "effective": book.effective_at, "currency": book.currency}
            | {"rules": book.rules, "context tokens": book.context_tokens}
        ),
        Table(("unit", "price", "per"), [(u, _quoted(u, p), _per(u)) for u, p in sorted(book.prices.items())]),
    )
    return ExitCode.DONE
