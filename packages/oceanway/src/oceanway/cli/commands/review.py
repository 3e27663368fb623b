"""`oceanway review`, a client of the API."""
# ruff: noqa: PLC0415

from __future__ import annotations

from collections.abc import Callable
from copy import deepcopy
from datetime import datetime
from decimal import Decimal
from typing import TYPE_CHECKING, Annotated, Any, Final

import typer

from oceanway.cli.exit_codes import ExitCode
from oceanway.cli.options import JsonOption, YesOption, confirm, parse_time
from oceanway.contracts import money
from seapost.internal import Output, Table

if TYPE_CHECKING:
    from oceanway.client import Client

_Call = dict[str, Any]
_COLUMNS: Final = ("id", "account", "occurred_at", "cause", "held", "currency")


def review(
    run: Annotated[str | None, typer.Argument(metavar="[RUN]", help="One call. Default: all that match.")] = None,
    bill: Annotated[bool | None, typer.Option("--bill/--waive", help="Charge, or charge nothing.")] = None,
    usage: Annotated[list[str] | None, typer.Option(metavar="UNIT=N", help="Default: the provider's count.")] = None,
    price_book: Annotated[str | None, typer.Option(metavar="NAME", help="Default: that of the call.")] = None,
    as_json: JsonOption = False,
    cause: Annotated[str | None, typer.Option(metavar="NAME", help="Only this cause, such as no_count.")] = None,
    account: Annotated[str | None, typer.Option(metavar="ID", help="Only this account.")] = None,
    start: Annotated[datetime | None, typer.Option(parser=parse_time, metavar="TIME", help="From then (UTC).")] = None,
    end: Annotated[datetime | None, typer.Option(parser=parse_time, metavar="TIME", help="Before then (UTC).")] = None,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Show the charges and change nothing.")] = False,
    yes: YesOption = False,
) -> ExitCode:
    """List the calls in review, or bill or waive them and release their reservations. Repeat --usage for each unit.

    Without RUN, it shows a preview and asks. --bill then leaves out unanswered calls, and bills another model's
    answers only with --price-book. Exits with 7 if it has to leave a selected call in review.
    """
    from oceanway.client import Client, RecordResult
    from oceanway.client.base import send
    from oceanway.client.operations import path_segment, post

    if run is not None and (bill is None or cause or account or start or end):
        raise typer.BadParameter("needs --bill or --waive, and takes no filter", param_hint="RUN")
    if run is None and (usage or (price_book and not (bill and cause))):
        raise typer.BadParameter("--usage needs RUN, and --price-book needs --bill with RUN or --cause")
    counts = {one.partition("=")[0]: one.partition("=")[2] for one in usage or ()} or None
    output, terms = Output(as_json=as_json), {"waive": not bill, "usage": counts, "price_book": price_book}

    def decide(name: str, **more: bool) -> _Call:
        decision = post(f"runs/{path_segment(name)}/decision", RecordResult, **terms, **more)
        return send(client, decision).model_dump(mode="json")

    with Client() as client:
        if run is not None:
            omits = bill and counts and _warn_of_zeros(client, output, run, counts, ask=not (yes or dry_run))
            done, verb = (decide(run, dry_run=True), "Would charge") if dry_run else (decide(run), "Charged")
            output.emit(done, f"{verb} {done['amount']} {done['currency']} for {run}.")
            if omits and not dry_run:
                output.note(f'To correct the bill, pass every unit to Client().correct("{done["run"]}", usage).')
            return ExitCode.DONE
        calls = in_review(client, start, end, cause=cause, account=account)
        if bill is None:
            free = sum(one["cause"] == "unanswered" for one in calls)
            rest = [f"Unanswered calls, which reserve nothing: {free}"] if free else []
            output.emit({"reviews": calls}, table(calls, "detail"), f"Calls in review: {len(calls) - free}", *rest)
            return ExitCode.DONE
        calls = [one for one in calls if cause or not bill or one["cause"] != "unanswered"]
        problems = {"other_model": "needs --price-book with --cause other_model"} if bill and not price_book else {}
        calls = [one | {"charge": None, "problem": problems.get(one["cause"])} for one in calls]
        if dry_run or (calls and not yes):
            code = _each(
                output,
                deepcopy(calls),
                lambda name: decide(name, dry_run=True)["amount"] if bill else "0",
                dry_run=True,
            )
            if dry_run:
                return code
            _confirm(output, "Bill these calls?" if bill else "Waive these calls?")
        return _each(output, calls, lambda name: decide(name)["amount"], dry_run=False)


def in_review(client: Client, start: datetime | None, end: datetime | None, **only: str | None) -> list[_Call]:
    """The calls in review that match, as JSON."""
    from oceanway.client.base import list_all
    from oceanway.client.operations import period_query
    from oceanway.wire.runs import Review

    found = list_all(client, "reviews", list[Review], **only, **period_query(start, end))
    return [*{one.id: one.model_dump(mode="json") for one in found}.values()]  # a new review shifts the pages


def table(calls: list[_Call], *more: str) -> Table:
    """One row per call."""
    names = (*_COLUMNS, *more)
    return Table(
        ("call in review", "account", "time", "cause", "reserved", *names[5:]),
        [[one[name] for name in names] for one in calls],
    )


def _warn_of_zeros(client: Client, output: Output, run: str, counts: dict[str, str], *, ask: bool) -> bool:
    """Name the call's units that `counts` leaves out, and ask if it has counts so far. Returns whether it warned."""
    from oceanway.client import ApiError
    from oceanway.contracts import errors
    from oceanway.usage import reading, tiers

    try:
        call = client.run(run)
        units = set(call.units).difference(tiers.tiered_units(call.units))
        given = [unit for unit, count in reading.parse(counts, units).items() if count]
        omitted = ", ".join(sorted(units.difference(counts, given)))
    except ApiError, errors.InvalidValue:  # a key can bill without the scope `read`; the API judges the usage
        output.note("Warning: every unit that --usage leaves out is billed as zero.")
        return True
    if not omitted:
        return False
    output.note(f"Warning: not in --usage, so billed as zero: {omitted}.")
    if so_far := (call.error or "").partition("; counted so far ")[2]:
        output.note(f"--usage replaces the counts so far: {so_far}. Repeat it for every unit.")
        if ask:
            _confirm(output, "Bill this call?")
    return True


def _confirm(output: Output, question: str) -> None:
    if output.as_json or not confirm(question):
        raise typer.BadParameter("is needed without a terminal or with --json", param_hint="--yes")


def _each(output: Output, calls: list[_Call], charge: Callable[[str], str], *, dry_run: bool) -> ExitCode:
    """Decide each call in a transaction of its own, and report the charges."""
    from oceanway.client import Conflict, InvalidRequest, NotFound, Unavailable

    outage = None
    with output.progress("calls", len(calls)) as advance:
        for one in calls:
            one["problem"] = one["problem"] or (outage and "not tried")
            try:
                one["charge"] = None if one["problem"] else charge(one["id"])
            except (Conflict, InvalidRequest, NotFound) as error:
                one["problem"] = str(error)
            except Unavailable as error:
                if dry_run:
                    raise
                one["problem"], outage = f"may or may not be decided: {error}", error
            advance()
    done = [(one["currency"], Decimal(one["charge"])) for one in calls if not one["problem"]]
    summary = f"{'Would charge' if dry_run else 'Charged'} {money.sums(done)} for {len(done)} of {len(calls)} calls."
    if outage:
        summary += " Then the API was unavailable. Repeat the command for the rest; no call is charged twice."
    elif calls and not done:
        summary = "No selected call can be decided; see the column `problem`."
    output.emit({"dry_run": dry_run, "reviews": calls}, table(calls, "charge", "problem"), summary)
    if outage:
        return ExitCode.UNREACHABLE
    return ExitCode.DONE if len(done) == len(calls) else ExitCode.CHECK_FAILED
