"""`oceanway demo`: settles sample runs while killing workers, then audits the ledger."""

from dataclasses import asdict
from typing import Annotated

import typer

from oceanway.cli.exit_codes import ExitCode
from oceanway.cli.options import JsonOption
from seapost.internal import Output


def demo(
    runs: Annotated[int, typer.Option("--runs", min=1, help="Number of runs to simulate.")] = 2_000,
    seed: Annotated[int, typer.Option("--seed", help="Random seed for the workload and fault injection.")] = 1,
    kills: Annotated[int, typer.Option("--kills", min=0, max=1000, help="Number of SIGKILLs to send to workers.")] = 12,
    dsn: Annotated[
        str | None,
        typer.Option(
            "--dsn",
            metavar="DSN",
            help=(
                "Superuser connection string of the server on which to create five temporary databases. Default: an "
                "embedded server."
            ),
        ),
    ] = None,
    rebuild: Annotated[
        bool,
        typer.Option(
            "--rebuild", help="Also rebuild the operations read model, and cut over when half the runs are settled."
        ),
    ] = False,
    as_json: JsonOption = False,
) -> ExitCode:
    """Meter and bill sample runs while killing processes, then audit the result.

    Uses five databases and fourteen processes. Progress goes to standard error and the summary line to standard output.
    Exits with 1 if an account does not balance or anything was lost or applied twice. Temporary data is removed
    afterwards.
    """
    from rich.console import Console  # noqa: PLC0415 - for this command alone

    from oceanway.demo.run import DemoSettings, run_demo  # noqa: PLC0415 - as above

    settings = DemoSettings(runs=runs, seed=seed, kills=kills, server_dsn=dsn, rebuild=rebuild)
    evidence = run_demo(settings, Console(stderr=True))
    document: dict[str, object] = {"holds": evidence.holds, "evidence": evidence.figures()}
    lines = [evidence.line()]
    if evidence.renewed is not None:
        document["rebuild"] = asdict(evidence.renewed)
        lines.insert(0, evidence.renewed.line())
    Output(as_json=as_json).emit(document, *lines)
    return ExitCode.DONE if evidence.holds else ExitCode.FAILED
