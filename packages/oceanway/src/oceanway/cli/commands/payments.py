"""`oceanway payment`, which is a client of the API."""
# ruff: noqa: PLC0415

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Annotated, Final

import typer

from oceanway.cli.exit_codes import ExitCode
from oceanway.cli.options import JsonOption
from seapost.internal import Output, Table, write_stdout

if TYPE_CHECKING:
    from pydantic import BaseModel

payment_app = typer.Typer(help="List the payments from Stripe, and handle unbooked ones.", no_args_is_help=True)

_COLUMNS: Final = ("unbooked payment", "tenant", "account", "amount", "currency", "cause")
_Payment = Annotated[str, typer.Argument(metavar="PAYMENT", help="Its ID in `oceanway payment list`.")]


def table(payments: Sequence[BaseModel]) -> Table:
    """One row per unbooked payment."""
    documents = [one.model_dump(mode="json") for one in payments]
    return Table(_COLUMNS, [[one[name] for name in ("id", *_COLUMNS[1:])] for one in documents])


@payment_app.command("list")
def list_payments(
    as_json: JsonOption = False,
    period: Annotated[str | None, typer.Option(metavar="MONTH", help="List a month, such as 2026-01.")] = None,
    as_csv: Annotated[bool, typer.Option("--csv", help="Write CSV.")] = False,
) -> ExitCode:
    """List the unbooked payments with their causes, or a month's payments with tax, discount, refunds and disputes."""
    from oceanway.api.statements import write_csv
    from oceanway.client import Client, Payment, UnbookedPayment

    if as_csv and as_json:
        raise typer.BadParameter("cannot be combined with --json", param_hint="--csv")
    with Client() as client:
        found = client.unbooked_payments() if period is None else client.payments(period)
    documents = [one.model_dump(mode="json") for one in found]
    columns = tuple((UnbookedPayment if period is None else Payment).model_fields)
    if as_csv:
        write_stdout(write_csv(columns, documents))
    else:
        shown = table(found) if period is None else Table(columns, [[*one.values()] for one in documents])
        Output(as_json=as_json).emit({"payments": documents}, shown)
    return ExitCode.DONE


@payment_app.command("book")
def book(
    payment: _Payment,
    account: Annotated[str, typer.Argument(metavar="ACCOUNT", help="Account ID.")],
    amount: Annotated[
        str | None,
        typer.Option("--amount", metavar="AMOUNT", help="In the account's currency. Default: the checkout's subtotal."),
    ] = None,
    as_json: JsonOption = False,
    top_up: Annotated[str | None, typer.Option(metavar="REFERENCE", help="Only attach to this top-up.")] = None,
    separate: Annotated[bool, typer.Option("--separate", help="Add Stripe's refunds to those by hand.")] = False,
) -> ExitCode:
    """Book a payment to an account, with its refunds and disputes."""
    from oceanway.client import Client

    with Client() as client:
        found = client.book_payment(payment, account, amount=amount, top_up=top_up, separate=separate)
    shown = found.model_dump(mode="json")
    Output(as_json=as_json).emit(shown, f"Booked {payment}. {account} has {shown['balance']} {shown['currency']}.")
    return ExitCode.DONE


@payment_app.command("dismiss")
def dismiss(payment: _Payment, as_json: JsonOption = False) -> ExitCode:
    """Stop listing a payment until Stripe reports more about it."""
    from oceanway.client import Client

    with Client() as client:
        client.dismiss_payment(payment)
    Output(as_json=as_json).emit({"id": payment}, f"Dismissed {payment}.")
    return ExitCode.DONE
