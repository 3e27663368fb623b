"""`oceanway account`, `oceanway period` and `oceanway statement`, which are clients of the API."""
# ruff: noqa: PLC0415

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from datetime import datetime
from decimal import Decimal
from typing import TYPE_CHECKING, Annotated, Any, Final

import typer
from pydantic import BaseModel

from oceanway.cli.commands import review
from oceanway.cli.exit_codes import ExitCode
from oceanway.cli.options import JsonOption, parse_time
from oceanway.contracts import money
from seapost.internal import Fields, Output, Table, write_stdout

if TYPE_CHECKING:
    from oceanway.client import Client


account_app = typer.Typer(help="Manage accounts and their funds through the API.", no_args_is_help=True)
period_app = typer.Typer(help="Close months through the API.", no_args_is_help=True)

_LINE: Final = ("price_book", "price_book_version", "unit", "quantity", "unit_price", "amount", "debt", "waived")
_PERIOD: Final = ("period", "time_zone", "start", "end", "closed_at")
_SUMMARY: Final = (
    *("opening_balance", "top_ups", "credits", "refunds", "voids", "expired_credit", "charged", "debt", "total"),
    *("total_rounded", "adjusted", "billed", "billed_rounded", "closing_balance"),
)


_Account = Annotated[str, typer.Argument(metavar="ACCOUNT", help="Account ID.")]
_Amount = Annotated[str, typer.Argument(metavar="AMOUNT", help="In the account's currency.")]
_Reference = Annotated[str, typer.Option(metavar="TEXT", help="Identifies the entry; a repeat changes nothing.")]
_Date = Annotated[
    datetime | None,
    typer.Option(
        parser=parse_time, metavar="TIME", help="Its date on statements; UTC without an offset. Default: now."
    ),
]


@account_app.command("list")
def list_accounts(
    after: Annotated[str, typer.Option(metavar="ID", help="Start after this account.")] = "",
    limit: Annotated[int | None, typer.Option(min=1, help="Maximum number of accounts. Default: all.")] = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """List accounts with their balances."""
    found = _documents(_send(lambda client: client.accounts(after=after, limit=limit)))
    names = ("id", "currency", "balance", "available", "reserved", "debt", "credit", "low_balance")
    Output(as_json=as_json).emit({"accounts": found}, _table(names, found))
    return ExitCode.DONE


@account_app.command("create")
def create(
    account: _Account,
    currency: Annotated[str, typer.Option(metavar="CODE", help="ISO 4217 code.")] = "USD",
    as_json: JsonOption = False,
) -> ExitCode:
    """Create an account unless it exists."""
    return _show(lambda client: client.create_account(account, currency), as_json=as_json)


@account_app.command("show")
def show(account: _Account, as_json: JsonOption = False) -> ExitCode:
    """Show an account's balances, with its top-ups, refunds, voids, credit and expiries."""
    [found, *entries] = _documents(_send(lambda client: [client.account(account), *client.entries(account)]))
    names = ("occurred_at", "kind", "reason", "amount", "reference", "origin", "expires_at")
    Output(as_json=as_json).emit(found | {"entries": entries}, _fields(found), _table(names, entries))
    return ExitCode.DONE


@account_app.command("top-up")
def top_up(
    account: _Account, amount: _Amount, reference: _Reference, occurred_at: _Date = None, as_json: JsonOption = False
) -> ExitCode:
    """Credit a payment."""
    return _show(
        lambda client: client.top_up(account, amount, reference=reference, occurred_at=occurred_at), as_json=as_json
    )


@account_app.command("refund")
def refund(
    account: _Account,
    amount: _Amount,
    reference: _Reference,
    top_up: Annotated[str | None, typer.Option(metavar="REFERENCE", help="The top-up that it refunds.")] = None,
    occurred_at: _Date = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Record that cash is paid back."""
    before = _taken_by_stripe(account)
    code = _show(
        lambda client: client.refund(account, amount, reference=reference, top_up=top_up, occurred_at=occurred_at),
        as_json=as_json,
    )
    if before and (after := _taken_by_stripe(account)) is not None and after < before:
        Output(as_json=as_json).note(
            f"This refund matches {money.text(before - after)} that Stripe has already taken, which counts once. "
            "If they are separate, see `oceanway payment list` and `oceanway payment book --separate`."
        )
    return code


@account_app.command("chargeback")
def chargeback(
    account: _Account,
    amount: _Amount,
    reference: _Reference,
    top_up: Annotated[str | None, typer.Option(metavar="REFERENCE", help="The disputed top-up.")] = None,
    occurred_at: _Date = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Record that a bank has taken a payment back. The account owes what it had spent of it."""
    return _show(
        lambda client: client.chargeback(account, amount, reference=reference, top_up=top_up, occurred_at=occurred_at),
        as_json=as_json,
    )


@account_app.command("reverse-chargeback")
def reverse_chargeback(
    account: _Account,
    reference: Annotated[str, typer.Argument(metavar="REFERENCE", help="Reference of the chargeback.")],
    occurred_at: _Date = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Return a chargeback whose dispute was won."""
    return _show(lambda client: client.reverse_chargeback(account, reference, occurred_at=occurred_at), as_json=as_json)


@account_app.command("void")
def void(
    account: _Account,
    reference: Annotated[str, typer.Argument(metavar="REFERENCE", help="Reference of a top-up or credit.")],
    as_json: JsonOption = False,
) -> ExitCode:
    """Take back a top-up, or end a credit now."""
    return _show(lambda client: client.void(account, reference), as_json=as_json)


@account_app.command("credit")
def credit(
    account: _Account,
    amount: _Amount,
    reference: _Reference,
    expires_at: Annotated[
        datetime | None, typer.Option(parser=parse_time, metavar="TIME", help="UTC without an offset. Default: never.")
    ] = None,
    occurred_at: _Date = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Grant promotional credit, which is spent first and is never refundable."""
    times = {"expires_at": expires_at, "occurred_at": occurred_at}
    return _show(lambda client: client.grant_credit(account, amount, reference=reference, **times), as_json=as_json)


@account_app.command("low-balance")
def low_balance(
    account: _Account,
    threshold: Annotated[str, typer.Argument(metavar="AMOUNT", help="The threshold, or `off`.")],
    as_json: JsonOption = False,
) -> ExitCode:
    """Send the low-balance webhook when the balance falls below a threshold."""
    amount = None if threshold == "off" else threshold
    return _show(lambda client: client.set_low_balance(account, amount), as_json=as_json)


@period_app.command("close")
def close(
    period: Annotated[str, typer.Argument(metavar="MONTH", help="Such as 2026-01.")],
    time_zone: Annotated[
        str | None, typer.Option(metavar="NAME", help="IANA time zone. Default: the previous period's, or UTC.")
    ] = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Close a month for all accounts, and name its calls that are still in review. This cannot be undone."""
    from oceanway.client import ApiError

    output = Output(as_json=as_json)
    with suppress(ApiError):  # a key without the scope `read` gets the warning below
        if count := len(_send(lambda client: client.unbooked_payments())):
            output.note(f"Warning: unbooked payments: {count}. Any that you book after the close go to an open month.")
    closed = _send(lambda client: client.close_period(period, time_zone=time_zone))
    try:
        calls = _send(lambda client: review.in_review(client, closed.start, closed.end))
    except ApiError as error:  # a key can close a month without the scope `read`
        calls = None
        output.note(f"Warning: the month is closed, but its calls in review cannot be listed: {error}")
    found = closed.model_dump(mode="json")
    advice = "These calls are on no statement. Any that you bill with `oceanway review` are adjustments on the next."
    served = [one for one in calls or () if one["cause"] != "unanswered"]
    output.emit(found | {"reviews": calls}, _fields(found), *([review.table(served), advice] if served else []))
    return ExitCode.DONE


@period_app.command("cash")
def cash(
    period: Annotated[str, typer.Argument(metavar="MONTH", help="Such as 2026-01.")],
    as_csv: Annotated[bool, typer.Option("--csv", help="Write CSV.")] = False,
    as_json: JsonOption = False,
) -> ExitCode:
    """List the top-ups, refunds and voids on a month's statements, by date. After the close, the list is final."""
    from oceanway.api.statements import write_csv
    from oceanway.client import Client
    from oceanway.client.base import send
    from oceanway.client.operations import get
    from oceanway.wire.accounts import CashMovement, CashPage

    if as_csv and as_json:
        raise typer.BadParameter("cannot be combined with --json", param_hint="--csv")
    movements, after = list[CashMovement](), None
    with Client() as client:
        while True:
            page = send(client, get("cash-movements", CashPage, period=period, after=after))
            movements += page.movements
            if (after := page.next) is None:
                break
    movements.sort(key=lambda one: one.occurred_at)
    found, names = _documents(movements), tuple(CashMovement.model_fields)
    if as_csv:
        write_stdout(write_csv(names, found, {"amount"}))
    else:
        Output(as_json=as_json).emit({"movements": found}, _table(names, found))
    return ExitCode.DONE


@period_app.command("list")
def list_periods(as_json: JsonOption = False) -> ExitCode:
    """List the closed months."""
    found = _documents(_send(lambda client: client.periods()))
    Output(as_json=as_json).emit({"periods": found}, _table(_PERIOD, found))
    return ExitCode.DONE


def statement(
    account: _Account,
    start: Annotated[
        datetime | None, typer.Option(formats=["%Y-%m-%d"], metavar="DATE", help="First day (UTC).")
    ] = None,
    end: Annotated[
        datetime | None, typer.Option(formats=["%Y-%m-%d"], metavar="DATE", help="Day after the last one (UTC).")
    ] = None,
    period: Annotated[str | None, typer.Option(metavar="MONTH", help="A month such as 2026-01, instead.")] = None,
    as_csv: Annotated[bool, typer.Option("--csv", help="Write CSV.")] = False,
    as_json: JsonOption = False,
) -> ExitCode:
    """Show an account's statement. Finds the API as `oceanway import` does."""
    if as_csv and as_json:
        raise typer.BadParameter("cannot be combined with --json", param_hint="--csv")
    days = (start and start.date(), end and end.date())
    if as_csv:
        write_stdout(_send(lambda client: client.statement_csv(account, *days, period=period)))
        return ExitCode.DONE
    found = _send(lambda client: client.statement(account, *days, period=period)).model_dump(mode="json")
    heading = {name: found[name] for name in _PERIOD} | {"closed_at": found["closed_at"] or "not closed"}
    totals = {name: f"{found[name]} {found['currency']}" for name in _SUMMARY}
    Output(as_json=as_json).emit(
        found,
        *([_fields(heading)] if period else []),
        _table(_LINE, found["lines"]),
        *(["Adjustments", _table(("period", *_LINE), found["adjustments"])] if found["adjustments"] else []),
        _fields(totals | {"pending_runs": found["pending_runs"]}),
    )
    return ExitCode.DONE


def _send[ResultT](request: Callable[[Client], ResultT]) -> ResultT:
    from oceanway.client import Client

    with Client() as client:
        return request(client)


def _taken_by_stripe(account: str) -> Decimal | None:
    """The net amount of the account's chargebacks and Stripe's refunds, or None if the key cannot read it."""
    from oceanway.client import ApiError

    try:
        entries = _send(lambda client: client.entries(account))
    except ApiError:
        return None
    return -money.total([one.amount for one in entries if one.reason and one.kind in {"refund", "top_up"}])


def _show(request: Callable[[Client], BaseModel], *, as_json: bool) -> ExitCode:
    found = _send(request).model_dump(mode="json")
    Output(as_json=as_json).emit(found, _fields(found))
    return ExitCode.DONE


def _documents(models: Sequence[BaseModel]) -> list[dict[str, Any]]:
    return [one.model_dump(mode="json") for one in models]


def _fields(document: dict[str, Any]) -> Fields:
    return Fields({name.replace("_", " "): value for name, value in document.items()})


def _table(names: Sequence[str], documents: Sequence[dict[str, Any]]) -> Table:
    headings = tuple(name.replace("price_book_", "").replace("_", " ") for name in names)
    return Table(headings, [[one[name] for name in names] for one in documents])
