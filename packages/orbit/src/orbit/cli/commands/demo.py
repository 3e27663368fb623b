"""`orbit demo`: run a sample workload under fault injection and verify that nothing was lost."""

from dataclasses import asdict
from typing import Annotated

import typer
from rich.console import Console

from orbit.cli.commands.history import verdict_document
from orbit.cli.exit_codes import ExitCode
from orbit.cli.options import JsonOption
from seapost.internal import Output, check_dsn, require_extras


def demo(
    flights: Annotated[int, typer.Option("--flights", min=1, help="Number of flights to submit as tasks.")] = 800,
    seed: Annotated[int, typer.Option("--seed", help="Random seed for fault injection.")] = 1,
    kills: Annotated[
        int,
        typer.Option(
            "--kills",
            min=0,
            max=1000,
            help="Times to kill one subscriber. Unless 0, each worker and the server are also killed once.",
        ),
    ] = 8,
    dsn: Annotated[
        str | None,
        typer.Option(
            "--dsn",
            metavar="DSN",
            help=(
                "Superuser connection string of the server on which to create a temporary database. Default: an "
                "embedded server."
            ),
        ),
    ] = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Run a sample workload while killing processes, then verify the results.

    Workers, a subscriber and the server are killed. Progress goes to standard error and the summary line to standard
    output. Exits with 1 if a guarantee was violated. Temporary data is removed afterwards.
    """
    require_extras("`orbit demo`", "server")
    from orbit.demo.run import DemoSettings, run_demo  # noqa: PLC0415 - needs the extra `server`

    settings = DemoSettings(flights=flights, seed=seed, kills=kills, server_dsn=dsn and check_dsn(dsn))
    outcome = run_demo(settings, Console(stderr=True))
    document = {
        "holds": outcome.holds,
        "evidence": asdict(outcome.evidence),
        "history": verdict_document(outcome.verdict),
    }
    Output(as_json=as_json).emit(document, outcome.evidence.line())
    return ExitCode.DONE if outcome.holds else ExitCode.FAILED
