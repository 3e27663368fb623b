"""`manage.py seapost`: the Seapost CLI, on the database of the project."""
# pyright: basic
# Django has no types of its own.

from __future__ import annotations

import argparse
import os
import sys
from contextlib import redirect_stdout
from typing import Any

from django.core.management.base import BaseCommand, CommandError, CommandParser

from seapost.cli.main import COMMANDS, run
from seapost.django import project


class Command(BaseCommand):
    """Passes its arguments to the CLI."""

    help = f"Run a seapost command on the project's database: {', '.join(COMMANDS)}."
    requires_system_checks = ()  # pyright: ignore[reportAssignmentType] - must work while a handler is missing

    def add_arguments(self, parser: CommandParser) -> None:
        """Accept any command line."""
        parser.add_argument("args", nargs=argparse.REMAINDER, metavar="command")

    def handle(self, *arguments: str, **options: Any) -> None:
        """Run the command and keep its exit code."""
        variables = project.environment()
        previous = {name: os.environ[name] for name in variables if name in os.environ}
        os.environ.update(variables)
        try:
            with redirect_stdout(options.get("stdout") or sys.stdout):
                code = run(arguments or ["--help"])
        finally:
            for name in variables:
                del os.environ[name]
            os.environ.update(previous)
        if code:
            raise CommandError(f"seapost exited with {int(code)}", returncode=code)
