"""`oceanway payment`, which is a client of the API."""
# ruff: noqa: PLC0415

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Annotated, Final

import typer

from oceanway.cli.exit_codes import ExitCode
from oceanway.cli.options import JsonOption
from seapost.runtime.cli import Output, Table

if TYPE_CHECKING:
    from oceanway.client.models.payments import UnbookedPayment

payment_app = typer.Typer(help="Handle the payments from Stripe that are not booked.", no_args_is_help=True)

_COLUMNS: Final = ("unbooked payment", "tenant", "account", "amount", "currency", "cause")
_Payment = Annotated[str, typer.Argument(metavar="PAYMENT", help="Its ID in `oceanway payment list`.")]


def table(payments: Sequence[UnbookedPayment]) -> Table:
    """One row per payment."""
    documents = [one.model_dump(mode="json") for one in payments]
    return Table(_COLUMNS, [[one[name] for name in ("id", *_COLUMNS[1:])] for one in documents])


@payment_app.command("list")
def list_payments(as_json: JsonOption = False) -> ExitCode:
    """List the unbooked payments, each with its cause."""
    from oceanway.client import Client

    with Client() as client:
        found = client.unbooked_payments()
    Output(as_json=as_json).emit({"payments": [one.model_dump(mode="json") for one in found]}, table(found))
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
) -> ExitCode:
    """Book a payment to an account, with its refunds and disputes."""
    from oceanway.client import Client

    with Client() as client:
        found = client.book_payment(payment, account, amount=amount).model_dump(mode="json")
    Output(as_json=as_json).emit(found, f"Booked {payment}. {account} has {found['balance']} {found['currency']}.")
    return ExitCode.DONE


@payment_app.command("dismiss")
def dismiss(payment: _Payment, as_json: JsonOption = False) -> ExitCode:
    """Stop listing a payment until Stripe reports more about it."""
    from oceanway.client import Client

    with Client() as client:
        client.dismiss_payment(payment)
    Output(as_json=as_json).emit({"id": payment}, f"Dismissed {payment}.")
    return ExitCode.DONE
