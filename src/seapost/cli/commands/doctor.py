"""`seapost doctor`: checks that the schema matches this release and that the server can uphold its guarantees."""

import asyncio
from collections.abc import Sequence
from dataclasses import replace
from typing import Annotated

import typer

from seapost.database.doctor import Examination, Finding, FindingKind, examine
from seapost.dispatcher.settings import DestinationSettings
from seapost.runtime.cli.exit_codes import ExitCode
from seapost.runtime.cli.findings import AuditOption, examination_blocks
from seapost.runtime.cli.options import ConfigOption, ConsumerOption, DsnOption, JsonOption
from seapost.runtime.cli.output import Block, Output, inert
from seapost.runtime.databases import examining, looking
from seapost.runtime.operator.audit import audit_findings, pause_findings, route_findings
from seapost.runtime.operator.connections import UNREADABLE
from seapost.runtime.operator.growth import growth_findings
from seapost.runtime.operator.overview import read_status
from seapost.runtime.settings import Settings, load_settings
from seapost.store.projection_routes import paused


def doctor(
    audit: AuditOption = True,
    brokers: Annotated[
        bool, typer.Option("--brokers/--no-brokers", help="Also connect to the brokers in the settings.")
    ] = True,
    dispatchers: Annotated[
        int, typer.Option("--dispatchers", min=1, max=10_000, help="Number of dispatcher processes using the database.")
    ] = 1,
    consumer: ConsumerOption = False,
    dsn: DsnOption = None,
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Check for schema drift, inconsistent data, unsafe server settings and unusable brokers.

    Compares every table, column, constraint, index, trigger, function, view, sequence, grant and role, and the
    migration history, with what this release installs. Changes nothing in the database. If maintenance.archive_to is
    set, writes a test file there and tries the drill server.

    Exits with 1 on schema drift, 7 on inconsistent data, a dump that waits for `seapost restored`, a setting that
    breaks a guarantee or an unusable broker, 8 if the role lacks the privileges for a check, and otherwise 0. Warnings
    and the state of delivery do not affect the exit code.
    """
    section = "consumer" if consumer else "database"
    settings = load_settings(file=config, flags={(section, "dsn"): dsn})
    database = settings.consumer if consumer else settings.database
    output = Output(as_json=as_json)

    async def run_checks() -> tuple[str, Examination, list[Finding]]:
        async with examining(database, section) as connection:
            with output.progress("comparing the catalogs"):
                examination = await examine(
                    connection,
                    batch=_deliveries_per_settle(settings),
                    dispatchers=dispatchers,
                    behind_pooler=database.behind_pooler,
                    data=audit,
                )
            with output.progress("checking data consistency") if audit else output.quiet():
                defects = await audit_findings(connection) if audit else []
            defects += await pause_findings(connection)
            defects += await route_findings(connection)
            defects += await growth_findings(connection, settings.maintenance)
            info = connection.info
            name = f"{info.dbname} at {info.host or 'a local socket'}:{info.port}"
            return name, examination, defects

    from seapost.runtime.workers.transports import check_brokers  # noqa: PLC0415 - `--help` must not load the transports

    name, examination, defects = asyncio.run(run_checks())
    with output.progress("checking the brokers") if brokers else output.quiet():
        checks = asyncio.run(check_brokers(settings)) if brokers else []
    usable = {one.section: one.detail for one in checks if one.is_usable}
    defects += [
        Finding(FindingKind.DEFECT, one.section, f"the broker of {one.section} is not usable: {one.detail}")
        for one in checks
        if not one.is_usable
    ]
    if settings.maintenance.archive_to is not None:
        from seapost.runtime.workers.maintenance import maintenance_problems  # noqa: PLC0415 - loads archives and projections

        with output.progress("checking the archive location and the drill server"):
            defects += [Finding(FindingKind.WARNING, "maintenance", one) for one in maintenance_problems(settings)]
    examination = replace(examination, findings=[*examination.findings, *defects])
    document = {"database": name, "guardLevel": examination.guard_level, "brokers": usable, **examination.to_json()}
    lines = [f"{section}: {detail}" for section, detail in usable.items()]
    output.emit(document, *_blocks(examination, None if as_json or consumer else settings), *lines)
    return exit_code(examination.findings)


def _blocks(examination: Examination, outbox: Settings | None) -> list[Block]:
    verdict, *details = examination_blocks(examination, guard_level=examination.guard_level != "lean")
    stalled = asyncio.run(_troubled_destinations(outbox)) if outbox and not examination.of(FindingKind.DRIFT) else []
    if stalled and examination.is_clean:
        verdict = "Needs attention: the database is healthy, but delivery is not. `seapost status` has the details."
    return [verdict, *stalled, *details]


async def _troubled_destinations(settings: Settings) -> list[str]:
    """The diagnoses that `status` would show first. They are no findings, so they leave the exit code alone."""
    try:
        async with looking(settings.database, "database") as connection:
            diagnoses = (await read_status(connection, (), await paused(connection), audit=False)).diagnoses
    except UNREADABLE:  # the findings name the missing privilege or the damage
        return []
    return [
        inert(f"{name}: {one.message}")
        for name, one in diagnoses.items()
        if one.severity != "ok" and one.code != "restored"
    ]


def _deliveries_per_settle(settings: Settings) -> int:
    """Deliveries that one dispatcher settles at a time: one batch of each destination."""
    batches = [one.worker.batch_size for one in settings.destinations.values()]
    return sum(batches) or DestinationSettings(name="any").batch_size


def exit_code(findings: Sequence[Finding]) -> ExitCode:
    """The exit code of the most severe finding, ignoring warnings."""
    kinds = {one.kind for one in findings}
    if FindingKind.DRIFT in kinds:
        return ExitCode.FAILED
    if FindingKind.DEFECT in kinds:
        return ExitCode.CHECK_FAILED
    return ExitCode.PARTIAL if FindingKind.UNSEEN in kinds else ExitCode.DONE
