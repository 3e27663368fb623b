"""`seapost delivery`: shows a delivery's state and attempts."""

from __future__ import annotations

import asyncio
import dataclasses
from typing import Annotated

import typer
from pydantic.alias_generators import to_camel

from seapost.runtime.cli.exit_codes import ExitCode
from seapost.runtime.cli.options import ConfigOption, DestinationArgument, DsnOption, EventArgument, JsonOption
from seapost.runtime.cli.output import Fields, Output, Table
from seapost.runtime.operator.client import Operator
from seapost.runtime.settings import load_settings

app = typer.Typer(help="Inspect a delivery and its attempts.", no_args_is_help=True)


@app.callback()
def _group() -> None:
    pass


@app.command()
def show(
    event_id: EventArgument,
    destination: DestinationArgument,
    attempts: Annotated[
        int, typer.Option("--attempts", min=1, max=1_000, help="Number of most recent attempts to show.")
    ] = 50,
    dsn: DsnOption = None,
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Show a delivery, its attempts and, once acknowledged, its receipt."""
    settings = load_settings(file=config, flags={("database", "dsn"): dsn})
    found = asyncio.run(Operator(settings=settings).delivery(event_id, destination, attempts=attempts))
    delivery, tries = found.delivery, found.attempts
    fields = dataclasses.asdict(delivery)
    Output(as_json=as_json).emit(
        {
            **{to_camel(name): value for name, value in fields.items()},
            "attempts": [{to_camel(name): value for name, value in dataclasses.asdict(one).items()} for one in tries],
        },
        Fields({name.replace("_", " "): value for name, value in fields.items() if value is not None}),
        "",
        Table(
            ("attempt", "number", "started", "finished", "outcome", "error", "reference", "worker"),
            [
                (
                    one.attempt_id,
                    one.attempt_number,
                    one.started_at,
                    one.finished_at,
                    one.outcome or "running or lost",
                    one.normalized_error_code,
                    one.sanitized_error_ref,
                    one.lease_owner,
                )
                for one in tries
            ],
        ),
    )
    return ExitCode.DONE
