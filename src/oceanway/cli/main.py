"""`oceanway`: reads the command line, runs one command, and turns whatever happens into an exit code (F85).

Each command loads what it needs when it runs, so that a process of one owner never loads another one's code.
"""

from __future__ import annotations

import sys
from collections.abc import Sequence
from typing import Annotated

import typer

from oceanway.cli.commands import (
    bench,
    cases,
    console,
    demo,
    doctor,
    gate,
    init,
    keys,
    processes,
    prove,
    status,
    timeline,
    up,
    usage,
)
from oceanway.cli.exit_codes import ExitCode
from oceanway.cli.failures import failure_of
from seapost.runtime.cli import leave, run_program, write_stdout

app = typer.Typer(
    name="oceanway",
    help="A metering and billing pipeline for prepaid usage, built on Seapost.",
    epilog="OCEANWAY_… variables override the TOML settings file. The CLI reference lists the exit codes.",
    no_args_is_help=True,
    rich_markup_mode="markdown",
    add_completion=False,
    pretty_exceptions_enable=False,
    context_settings={"help_option_names": ["-h", "--help"]},
)


def _version(asked: bool) -> None:
    if asked:
        from seapost.telemetry.metrics import release  # noqa: PLC0415 - for this option alone

        write_stdout(f"oceanway {release()}\n")
        raise typer.Exit


@app.callback()
def _root(
    version: Annotated[
        bool, typer.Option("--version", callback=_version, is_eager=True, help="Show the version and exit.")
    ] = False,
) -> None:
    pass


app.command("up")(up.up)
app.command("import")(usage.import_file)
app.command("statement")(usage.statement)
app.add_typer(keys.key_app, name="key")
app.command("init")(init.init)
app.command("api")(up.api)
app.command("console")(console.console)
app.command("serve")(processes.serve)
app.command("dispatch")(processes.dispatch)
app.command("work")(processes.work)
app.command("status")(status.status)
app.command("doctor")(doctor.doctor)
app.command("prove")(prove.prove)
app.command("timeline")(timeline.timeline)
app.add_typer(cases.case_app, name="case")
app.add_typer(cases.late_app, name="late")
app.command("apply")(gate.apply)
app.add_typer(gate.gate_app, name="gate")
app.command("demo")(demo.demo)
app.command("bench")(bench.bench)


def main() -> None:
    """Entry point of the `oceanway` program."""
    leave(run(sys.argv[1:]))


def run(arguments: Sequence[str]) -> ExitCode:
    """Run one command line; returns its exit code and raises nothing."""
    return ExitCode(run_program(app, "oceanway", arguments, failure_of))
