"""The commands of the `orbit` program."""

from __future__ import annotations

import sys
from collections.abc import Sequence

from orbit.cli.commands import (
    bench,
    console,
    credentials,
    demo,
    dev,
    doctor,
    events,
    history,
    limits,
    migrate,
    retention,
    serve,
    subscriptions,
    tasks,
    tenants,
)
from orbit.cli.exit_codes import ExitCode
from orbit.cli.failures import failure_of
from seapost.runtime.cli import leave, new_program, run_program

app = new_program(
    "orbit",
    "A task queue on PostgreSQL with durable subscriptions to task results.",
    "Select the database with --dsn or ORBIT_DATABASE_URL.",
)


app.command("dev")(dev.dev)
app.command("bootstrap")(credentials.bootstrap)
app.add_typer(migrate.app, name="migrate")
app.command("doctor")(doctor.doctor)
app.command("serve")(serve.serve)
app.command("console")(console.console)
app.add_typer(tasks.app, name="tasks")
app.add_typer(credentials.app, name="credentials")
app.add_typer(limits.queues, name="queues")
app.add_typer(limits.quotas, name="quotas")
app.add_typer(tenants.applications, name="applications")
app.add_typer(tenants.namespaces, name="namespaces")
app.add_typer(subscriptions.app, name="subscriptions")
app.add_typer(retention.app, name="retention")
events.app.command("cleanup")(retention.cleanup)
events.app.command("verify")(history.verify)
events.app.command("export")(history.export)
app.add_typer(events.app, name="events")
app.add_typer(bench.app, name="bench")
app.command("demo")(demo.demo)


def main() -> None:
    """Entry point of the `orbit` program."""
    leave(run(sys.argv[1:]))


def run(arguments: Sequence[str]) -> ExitCode:
    """Run one command line; returns its exit code and raises nothing."""
    return ExitCode(run_program(app, "orbit", arguments, failure_of))
