"""The commands of the `seapost` program.

Only the requested command's module is imported; importing all of them would double the start-up time.
"""

from __future__ import annotations

import sys
from collections.abc import Sequence
from importlib import import_module
from typing import Final

import typer

from seapost.runtime.cli.exit_codes import ExitCode
from seapost.runtime.cli.failures import failure_of
from seapost.runtime.cli.program import leave, new_program, run_program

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
    "stream",
    "backpressure",
    "projection",
    "bootstrap",
    "maintain",
    "archive",
    "retention",
    "contracts",
)
"""In the order of the help. Each is a module of `commands`, with a function of its name, or an `app` of several."""


def program(commands: Sequence[str] = COMMANDS) -> typer.Typer:
    """The program with these commands."""
    app = new_program(
        "seapost",
        "A transactional outbox and inbox for PostgreSQL.",
        "Flags override SEAPOST_* environment variables, which override the settings file.",
    )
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
