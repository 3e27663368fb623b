"""`oceanway limit`, a client of the API."""
# ruff: noqa: PLC0415

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Annotated, Any, Final, Literal

import typer

from oceanway.cli.exit_codes import ExitCode
from oceanway.cli.options import JsonOption
from seapost.internal import Output, Table

if TYPE_CHECKING:
    from oceanway.client import SpendingLimit

limit_app = typer.Typer(help="Manage spending limits through the API.", no_args_is_help=True)

_COLUMNS: Final = ("tag", "value", "period", "amount", "currency", "calls", "spent", "held", "remaining", "end")

_Account = Annotated[str, typer.Argument(metavar="ACCOUNT", help="Account ID.")]
_Tag = Annotated[
    str, typer.Option(metavar="NAME[=VALUE]", help="Without a value: the default, which limits each value apart.")
]
_Period = Annotated[Literal["day", "week", "month", "year"], typer.Option(help="A calendar period.")]


@limit_app.command("set")
def set_limit(
    account: _Account,
    amount: Annotated[str, typer.Argument(metavar="AMOUNT", help="In the account's currency.")],
    tag: _Tag,
    period: _Period = "month",
    time_zone: Annotated[
        str | None,
        typer.Option(metavar="NAME", help="IANA time zone. Default: unchanged, or the last closed month's, or UTC."),
    ] = None,
    new_tag: Annotated[bool, typer.Option("--new-tag", help="Accept a tag that the latest calls lack.")] = False,
    as_json: JsonOption = False,
) -> ExitCode:
    """Create or change a limit. It counts what its period has already spent."""
    from oceanway.client import Client

    with Client() as client:
        found = client.set_limit(account, amount, period=period, time_zone=time_zone, new_tag=new_tag, **_name(tag))
    output = Output(as_json=as_json)
    output.emit(found.model_dump(mode="json"), _table([found]))
    if not found.calls:
        output.note(f"No call of this {period} has {tag} yet; check its spelling.")
    return ExitCode.DONE


@limit_app.command("list")
def list_limits(account: _Account, as_json: JsonOption = False) -> ExitCode:
    """List an account's limits with their use in the present period."""
    from oceanway.client import Client

    with Client() as client:
        found = client.limits(account)
    Output(as_json=as_json).emit({"limits": [one.model_dump(mode="json") for one in found]}, _table(found))
    return ExitCode.DONE


@limit_app.command("remove")
def remove(account: _Account, tag: _Tag, period: _Period = "month", as_json: JsonOption = False) -> ExitCode:
    """Remove a limit."""
    from oceanway.client import Client

    with Client() as client:
        found = client.remove_limit(account, period=period, **_name(tag))
    Output(as_json=as_json).emit({"removed": found.model_dump(mode="json")}, "removed")
    return ExitCode.DONE


def _name(tag: str) -> dict[str, Any]:
    name, has_value, value = tag.partition("=")
    return {"tag": name, "value": value if has_value else None}


def _table(limits: Sequence[SpendingLimit]) -> Table:
    rows = [one.model_dump(mode="json") | {"value": one.value or "(each)"} for one in limits]
    return Table(
        (*_COLUMNS[:-3], "reserved", "remaining", "resets"), [[row[name] for name in _COLUMNS] for row in rows]
    )
