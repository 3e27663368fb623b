"""`seapost backpressure`: sets and lists backlog limits, and what append does when one is reached."""

import asyncio
from enum import StrEnum
from typing import Annotated

import typer

from seapost.runtime.cli.exit_codes import ExitCode
from seapost.runtime.cli.options import (
    ActorOption,
    ConfigOption,
    DestinationArgument,
    DsnOption,
    JsonOption,
    actor_name,
)
from seapost.runtime.cli.output import Output, Table
from seapost.runtime.databases import acting, looking
from seapost.runtime.settings import load_settings
from seapost.store import backpressure as store
from seapost.store.backpressure import LimitRecord

app = typer.Typer(help="Limit a destination's backlog by delaying or rejecting appends.", no_args_is_help=True)

WAIT_SECONDS = 5


class Action(StrEnum):
    """What append does when too many deliveries wait."""

    REFUSE = "refuse"
    SLOW = "slow"
    OFF = "off"


@app.command("set")
def set_(
    destination: DestinationArgument,
    watermark: Annotated[
        int, typer.Argument(metavar="WATERMARK", min=1, max=1_000_000, help="Maximum number of pending deliveries.")
    ],
    action: Annotated[
        Action,
        typer.Option(
            "--action",
            help="What append does at the limit. refuse: fail immediately. slow: wait for the backlog to shrink, "
            "and fail after --wait. off: ignore the limit.",
        ),
    ] = Action.REFUSE,
    wait: Annotated[
        int | None,
        typer.Option(
            "--wait",
            metavar="SECONDS",
            min=1,
            max=60,
            help=f"Append timeout with --action slow; by default {WAIT_SECONDS}.",
        ),
    ] = None,
    actor: ActorOption = None,
    dsn: DsnOption = None,
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Set a destination's backlog limit.

    Takes effect with the next append. Recorded in the audit log.
    """
    if wait is not None and action is not Action.SLOW:
        raise typer.BadParameter("--wait requires --action slow.")
    seconds = (wait or WAIT_SECONDS) if action is Action.SLOW else 0
    settings = load_settings(file=config, flags={("database", "dsn"): dsn})

    async def write() -> None:
        async with acting(settings.database) as connection:
            await store.set_limit(
                connection,
                destination=destination,
                watermark=watermark,
                action=action.value,
                wait_seconds=seconds,
                actor=actor_name(actor),
            )

    asyncio.run(write())
    document = {"destination": destination, "watermark": watermark, "action": action.value, "waitSeconds": seconds}
    message = f"{destination}: no limit" if action is Action.OFF else f"{destination}: {action} above {watermark}"
    Output(as_json=as_json).emit(document, message)
    return ExitCode.DONE


@app.command()
def show(dsn: DsnOption = None, config: ConfigOption = None, as_json: JsonOption = False) -> ExitCode:
    """List backlog limits.

    A closed gate means that appends are being delayed or rejected. Destinations without a limit are not listed.
    """
    settings = load_settings(file=config, flags={("database", "dsn"): dsn})

    async def read() -> list[LimitRecord]:
        async with looking(settings.database) as connection:
            return await store.limits(connection)

    found = asyncio.run(read())
    Output(as_json=as_json).emit(
        {"limits": [_document(one) for one in found]},
        Table(
            ("destination", "watermark", "action", "gate", "backlog when closed", "changed"),
            [(one.destination, one.watermark, _action(one), _gate(one), one.waiting, one.changed_at) for one in found],
        ),
    )
    return ExitCode.DONE


def _document(one: LimitRecord) -> dict[str, object]:
    return {
        "destination": one.destination,
        "watermark": one.watermark,
        "action": one.action,
        "waitSeconds": one.wait_seconds,
        "closed": one.is_closed,
        "waiting": one.waiting,
        "changedAt": one.changed_at,
    }


def _action(one: LimitRecord) -> str:
    return f"slow, {one.wait_seconds} s" if one.action == Action.SLOW else one.action


def _gate(one: LimitRecord) -> str:
    return "closed" if one.is_closed else "open"
