"""`orbit migrate`: upgrade the schema, show the migration history and resolve an interrupted migration (OPS-02)."""

from dataclasses import asdict
from typing import Annotated

import typer

from orbit.cli.exit_codes import ExitCode
from orbit.cli.options import AllResultsOfOption, DsnOption, JsonOption, OwnResultsOfOption, dsn_of, visibilities_of
from orbit.store import migrations, unstated
from orbit.store.migrations import MigrationState, MigrationStatus, Resolution
from orbit.store.schema import orbit_tree
from seapost.database import RoleMode
from seapost.internal import Fields, Output, Table, read_tree, redact_dsn

app = typer.Typer(help="Install, upgrade and inspect the database schema.", no_args_is_help=True)


@app.command("up")
def up(
    allow_active_writers: Annotated[
        bool, typer.Option("--allow-active-writers", help="Migrate even if `orbit serve` is connected.")
    ] = False,
    dsn: DsnOption = None,
    as_json: JsonOption = False,
    roles: Annotated[
        RoleMode | None, typer.Option("--roles", help="Install with, or convert to, separate roles or a single role.")
    ] = None,
    post: Annotated[
        bool, typer.Option("--post", help="Also drop what only earlier releases need. They can then no longer start.")
    ] = False,
    all_results: AllResultsOfOption = None,
    own_results: OwnResultsOfOption = None,
) -> ExitCode:
    """Apply pending migrations.

    Each migration runs in one transaction, and the command is safe to repeat. Stop all servers first, or pass
    --allow-active-writers if they run the previous release. Exits with 3 if `orbit serve` is connected, 4 if a
    migration is dirty (interrupted), and 5 if the migration history does not match this release.

    If applications share a queue and their visibility was never set, it changes nothing, names them and exits with 1.
    Answer with --all-results and --own-results, which take APPLICATION or NAMESPACE/APPLICATION.
    """
    output = Output(as_json=as_json)
    address = dsn_of(dsn)
    answers = unstated.ask(address, visibilities_of(all_results, own_results))
    with output.progress("migrating"):
        report = migrations.up(address, allow_active_writers=allow_active_writers, roles=roles, post=post)
        unstated.store(address, answers)
    document = {
        "database": redact_dsn(address),
        "changed": report.changed,
        "version_before": report.number_before,
        "version_after": report.number_after,
        "steps": [step.title for step in report.plan.steps()],
    }
    output.emit(document, report.to_text().replace("seapost migrate --post", "orbit migrate up --post"))
    return ExitCode.DONE


@app.command("roles")
def roles(as_json: JsonOption = False) -> ExitCode:
    """Print the SQL that creates Orbit's roles, for an administrator to run if you lack CREATEROLE."""
    text = read_tree(orbit_tree()).roles.text
    Output(as_json=as_json).emit({"sql": text}, *text.splitlines())
    return ExitCode.DONE


@app.command("status")
def status(dsn: DsnOption = None, as_json: JsonOption = False) -> ExitCode:
    """List migrations with their version, name, state and checksum.

    States: applied, pending, dirty (interrupted), changed (checksum mismatch), unknown (not in this release).
    """
    found = migrations.status(dsn_of(dsn))
    Output(as_json=as_json).emit(
        {"migrations": [asdict(one) for one in found]},
        Table(
            ("version", "name", "state", "checksum"),
            [(f"{one.version:06d}", one.name, one.state, one.checksum) for one in found],
        ),
    )
    return ExitCode.DONE


@app.command("verify")
def verify(dsn: DsnOption = None, as_json: JsonOption = False) -> ExitCode:
    """Check that the database schema matches this release, or is a newer one that still serves it.

    Exits with 0 if it matches, 4 if a migration is dirty (interrupted), 5 if the migration history differs, and 7 if
    `orbit migrate up` has changes to apply.
    """
    address = dsn_of(dsn)
    faults = migrations.verify(address)
    Output(as_json=as_json).emit(
        {"verified": not faults, "faults": faults}, "\n".join(faults) or "the schema matches this release"
    )
    return _verdict(migrations.status(address)) if faults else ExitCode.DONE


@app.command("resolve")
def resolve(
    version: Annotated[int, typer.Option("--version", min=1, metavar="N", help="Version of the dirty migration.")],
    state: Annotated[
        Resolution, typer.Option("--state", help="applied if all of its changes are present, reverted if none are.")
    ],
    reason: Annotated[str, typer.Option("--reason", help="How you verified the state; stored in the database.")],
    dsn: DsnOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Mark a dirty (interrupted) migration as applied or reverted.

    Inspect the database first to find out whether the migration took effect.
    """
    migrations.resolve(dsn_of(dsn), version=version, state=state, reason=reason)
    document = {"version": version, "state": state, "reason": reason}
    Output(as_json=as_json).emit(document, Fields(document))
    return ExitCode.DONE


def _verdict(found: list[MigrationStatus]) -> ExitCode:
    """Choose the exit code for a schema that does not match this release."""
    if any(one.state is MigrationState.DIRTY for one in found):
        return ExitCode.DIRTY
    newest = max((one.version for one in found if one.state is not MigrationState.PENDING), default=0)
    for one in found:
        gap = one.state is MigrationState.PENDING and one.version < newest
        if gap or one.state in {MigrationState.CHANGED, MigrationState.UNKNOWN}:
            return ExitCode.HISTORY
    return ExitCode.CHECK_FAILED
