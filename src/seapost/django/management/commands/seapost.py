"""`manage.py seapost`: the Seapost CLI, on the database of the project."""
# pyright: basic
# Django has no types of its own.

import argparse
import os
import re
import sys
from collections.abc import Sequence
from contextlib import redirect_stdout, suppress
from typing import Any, Final

from django.core.management.base import BaseCommand, CommandError, CommandParser, SystemCheckError

from seapost.cli.main import COMMANDS, run
from seapost.django import checks, project
from seapost.model.errors import SeapostError
from seapost.runtime.lifecycle.user_code import load

_DELIVERING: Final = frozenset({"serve", "consume", "dispatch", "dev"})
_APP: Final = re.compile(r"(?:--app=)?([^\W\d][\w.]*:[^\W\d][\w.]*)")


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
            if arguments and arguments[0] in _DELIVERING and "--help" not in arguments:
                self._print_checks(arguments)
            with redirect_stdout(options.get("stdout") or sys.stdout):
                code = run(arguments or ["--help"])
        finally:
            for name in variables:
                del os.environ[name]
            os.environ.update(previous)
        if code:
            raise CommandError(f"seapost exited with {int(code)}", returncode=code)

    def _print_checks(self, arguments: Sequence[str]) -> None:
        """Errors do not stop the command, because they may concern a part of the project that it does not run."""
        try:
            self.check()
        except SystemCheckError as error:
            sys.stderr.write(f"{error}\n")
        for name in filter(None, map(_APP.fullmatch, arguments)):
            with suppress(SeapostError):  # the command reports it
                for message in checks.check_named(load(name[1]).inboxes):
                    sys.stderr.write(f"{message}\n")
