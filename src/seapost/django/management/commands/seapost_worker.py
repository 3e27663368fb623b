"""`manage.py seapost_worker`: delivers events."""
# pyright: basic
# Django has no types of its own.

from __future__ import annotations

from typing import Any

from django.core.management.base import BaseCommand, CommandError, CommandParser

from seapost import runtime
from seapost.django import project
from seapost.django.deploy import command_errors
from seapost.runtime.cli.exit_codes import ExitCode


class Command(BaseCommand):
    """Runs a `Worker` with the discovered inboxes."""

    help = "Deliver events to the project's inboxes and configured destinations until SIGTERM or SIGINT."

    def add_arguments(self, parser: CommandParser) -> None:
        """Add `--destination`."""
        parser.add_argument("--destination", action="append", default=[], help="Deliver only here; may be repeated.")

    def handle(self, *_: str, **options: Any) -> str:
        """Run until a signal arrives; Django prints the returned summary."""
        found, chosen = project.discover(), options["destination"]
        inboxes = [inbox for inbox in found.inboxes if not chosen or inbox.destination in chosen]
        with command_errors():
            settings = project.settings()
            runtime.configure_logging(settings.log.level, output=settings.log.output)
            report = runtime.Worker(*found.applications, *inboxes, settings=settings, destinations=chosen).run()
        if not report["drained"]:
            raise CommandError(report["summary"], returncode=ExitCode.NOT_DRAINED)
        return str(report["summary"])
