"""The commands of the `oceanway` program.

Each command imports what it needs when it runs, so that one owner's process never loads another owner's code.
"""

from __future__ import annotations

import sys
from collections.abc import Sequence

from oceanway.cli.commands import (
    accounts,
    bench,
    cases,
    console,
    demo,
    doctor,
    gate,
    init,
    keys,
    prices,
    processes,
    prove,
    runs,
    status,
    timeline,
    up,
    usage,
)
from oceanway.cli.exit_codes import ExitCode
from oceanway.cli.failures import failure_of
from seapost.runtime.cli import leave, new_program, run_program

app = new_program(
    "oceanway",
    "A metering and billing pipeline for prepaid usage, built on Seapost.",
    "OCEANWAY_… variables override the TOML settings file.",
)


app.command("up")(up.up)
app.command("import")(usage.import_file)
app.command("statement")(accounts.statement)
app.command("runs")(runs.runs)
app.add_typer(accounts.account_app, name="account")
app.add_typer(accounts.period_app, name="period")
app.add_typer(prices.prices_app, name="prices")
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
