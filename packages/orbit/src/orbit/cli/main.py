"""The commands of the `orbit` program."""

from __future__ import annotations

import sys
from collections.abc import Sequence
from typing import TYPE_CHECKING, Final

import typer

from orbit.cli.exit_codes import ExitCode
from seapost.internal import add_commands, leave, new_program, run_program

if TYPE_CHECKING:
    from seapost.internal import CommandFailure

COMMANDS: Final = {
    "dev": "dev:dev",
    "bootstrap": "credentials:bootstrap",
    "migrate": "migrate:app",
    "doctor": "doctor:doctor",
    "serve": "serve:serve",
    "console": "console:console",
    "tasks": "tasks:app",
    "credentials": "credentials:app",
    "queues": "limits:queues",
    "quotas": "limits:quotas",
    "applications": "tenants:applications",
    "namespaces": "tenants:namespaces",
    "subscriptions": "subscriptions:app",
    "retention": "retention:app",
    "events": "events:app",
    "bench": "bench:app",
    "demo": "demo:demo",
}
"""Each command's location in the package `commands`, in the order of the help. Only the requested one is imported."""

PANELS: Final = {
    "Start here": "dev console demo tasks",
    "Run in production": "bootstrap doctor serve migrate credentials queues subscriptions events",
}


def program(arguments: Sequence[str] = ()) -> typer.Typer:
    """The program with the commands that a command line needs; by default with all."""
    app = new_program(
        "orbit",
        "A task queue on PostgreSQL with durable subscriptions to task results.",
        "Select the database with --dsn or ORBIT_DATABASE_URL.",
    )
    add_commands(app, "orbit.cli.commands", COMMANDS, arguments, panels=PANELS)
    return app


def __getattr__(name: str) -> typer.Typer:
    """`app` is the program with all commands."""
    if name == "app":
        return globals().setdefault(name, program())
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")


def main() -> None:
    """Entry point of the `orbit` program."""
    leave(run(sys.argv[1:]))


def run(arguments: Sequence[str]) -> ExitCode:
    """Run one command line; returns its exit code and raises nothing."""
    return ExitCode(run_program(program(arguments), "orbit", arguments, failure_of))


def failure_of(error: BaseException) -> CommandFailure:
    """Describe an exception. Only a command that fails imports what that takes."""
    from orbit.cli import failures  # noqa: PLC0415

    return failures.failure_of(error)
