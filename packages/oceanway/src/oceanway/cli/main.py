"""The commands of the `oceanway` program.

Each command imports what it needs when it runs, so that one owner's process never loads another owner's code.
"""

from __future__ import annotations

import sys
from collections.abc import Sequence
from typing import TYPE_CHECKING, Final

import typer

from oceanway.cli.exit_codes import ExitCode
from seapost.internal import add_commands, leave, new_program, run_program, write_stderr

if TYPE_CHECKING:
    from seapost.internal import CommandFailure

COMMANDS: Final = {
    "up": "up:up",
    "import": "usage:import_file",
    "statement": "accounts:statement",
    "runs": "runs:runs",
    "review": "review:review",
    "account": "accounts:account_app",
    "payment": "payments:payment_app",
    "period": "accounts:period_app",
    "limit": "limits:limit_app",
    "prices": "prices:prices_app",
    "key": "keys:key_app",
    "init": "init:init",
    "api": "up:api",
    "console": "console:console",
    "serve": "processes:serve",
    "dispatch": "processes:dispatch",
    "work": "processes:work",
    "status": "status:status",
    "doctor": "doctor:doctor",
    "restored": "restored:restored",
    "prove": "prove:prove",
    "timeline": "timeline:timeline",
    "case": "cases:case_app",
    "late": "cases:late_app",
    "apply": "gate:apply",
    "gate": "gate:gate_app",
    "demo": "demo:demo",
    "bench": "bench:bench",
}
"""Each command's location in the package `commands`, in the order of the help. Only the requested one is imported."""

PANELS: Final = {
    "Start here": "up console status doctor demo",
    "Accounts, usage and prices": "import statement runs review account payment period limit prices key",
    "Run in production": "init api serve dispatch work restored",
}


def program(arguments: Sequence[str] = ()) -> typer.Typer:
    """The program with the commands that a command line needs; by default with all."""
    app = new_program(
        "oceanway",
        "A metering and billing pipeline for prepaid usage, built on Seapost.",
        "OCEANWAY_… variables override the TOML settings file.",
    )
    add_commands(app, "oceanway.cli.commands", COMMANDS, arguments, panels=PANELS)
    return app


def __getattr__(name: str) -> typer.Typer:
    """`app` is the program with all commands."""
    if name == "app":
        return globals().setdefault(name, program())
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")


def main() -> None:
    """Entry point of the `oceanway` program."""
    leave(run(sys.argv[1:]))


def run(arguments: Sequence[str]) -> ExitCode:
    """Run one command line; returns its exit code and raises nothing."""
    try:
        app = program(arguments)
    except ModuleNotFoundError as error:  # most commands import a library of the `server` extra
        failure = failure_of(error)
        write_stderr(f"oceanway: {failure.message}")
        return ExitCode(failure.code)
    return ExitCode(run_program(app, "oceanway", arguments, failure_of))


def failure_of(error: BaseException) -> CommandFailure:
    """Describe an exception. Only a command that fails imports what that takes."""
    from oceanway.cli import failures  # noqa: PLC0415

    return failures.failure_of(error)
