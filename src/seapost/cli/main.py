"""`seapost`: reads the command line, runs one command, and turns whatever happens into an exit code (F85).

Only the module of the command that is asked for is loaded: the others would double the time to start.
"""

from __future__ import annotations

import sys
from collections.abc import Sequence
from importlib import import_module
from typing import Annotated, Final

import typer

from seapost.runtime.cli.exit_codes import ExitCode
from seapost.runtime.cli.failures import failure_of
from seapost.runtime.cli.output import write_stdout
from seapost.runtime.cli.program import leave, run_program

COMMANDS: Final = (
    "demo",
    "dev",
    "init",
    "migrate",
    "doctor",
    "routes",
    "dispatch",
    "serve",
    "consume",
    "status",
    "console",
    "event",
    "delivery",
    "receipt",
    "quarantine",
    "redelivery",
    "destination",
    "backpressure",
    "projection",
    "bootstrap",
    "maintain",
    "archive",
    "retention",
    "contracts",
)
"""In the order of the help. Each is a module of `commands`, with a function of its name, or an `app` of several."""


def _version(asked: bool) -> None:
    if asked:
        from seapost.telemetry.metrics import release  # noqa: PLC0415 - for this option alone

        write_stdout(f"seapost {release()}\n")
        raise typer.Exit


def _root(
    version: Annotated[
        bool, typer.Option("--version", callback=_version, is_eager=True, help="Show the version and exit.")
    ] = False,
) -> None:
    pass


def program(commands: Sequence[str] = COMMANDS) -> typer.Typer:
    """The program with these commands."""
    app = typer.Typer(
        name="seapost",
        help="A transactional outbox and inbox for PostgreSQL.",
        epilog="Flags override SEAPOST_* environment variables, which override the settings file. "
        "The CLI reference lists the exit codes.",
        no_args_is_help=True,
        add_completion=False,
        rich_markup_mode="markdown",  # reflows docstring paragraphs to the terminal's width
        pretty_exceptions_enable=False,
        context_settings={"help_option_names": ["-h", "--help"]},
    )
    _ = app.callback()(_root)
    for name in commands:
        module = import_module(f"seapost.cli.commands.{name}")
        if hasattr(module, "app"):
            app.add_typer(module.app, name=name)
        else:
            _ = app.command(name)(getattr(module, name))
    return app


def main() -> None:
    """Entry point of the `seapost` program."""
    leave(run(sys.argv[1:]))


def run(arguments: Sequence[str]) -> ExitCode:
    """Run one command line; returns its exit code and raises nothing."""
    asked = [name for name in arguments[:1] if name in COMMANDS]
    return ExitCode(run_program(program(asked or COMMANDS), "seapost", arguments, failure_of))
