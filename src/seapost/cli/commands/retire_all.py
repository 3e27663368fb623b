"""`seapost destination retire-all`: keeps a copy of production from delivering what production owes."""

from __future__ import annotations

import asyncio
from datetime import UTC, timedelta
from typing import Final

import typer

from seapost.cli.commands.redelivery import AuthorizationOption
from seapost.cli.commands.start_redelivery import CaseOption, DryRunOption, YesOption, confirm
from seapost.outbox.cron import Cron
from seapost.runtime.cli.exit_codes import ExitCode
from seapost.runtime.cli.options import ActorOption, ConfigOption, DsnOption, JsonOption, actor_name
from seapost.runtime.cli.output import Output
from seapost.runtime.databases import Session, acting, looking
from seapost.runtime.settings import load_settings
from seapost.store import copies, schedules

HEARTBEAT_SECONDS_MAX: Final = 21


def retire_all(
    case: CaseOption = None,
    dry_run: DryRunOption = False,
    yes: YesOption = False,
    authorization: AuthorizationOption = None,
    actor: ActorOption = None,
    dsn: DsnOption = None,
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """On a copy of production, give up every delivery and missed tick. Never run it after a real restore.

    Covers delayed and quarantined deliveries too, and refuses while a dispatcher is connected. Recorded in the audit
    log.
    """
    if case is None and not dry_run:
        raise typer.BadParameter("--case is required unless you pass --dry-run.")
    settings, output = load_settings(file=config, flags={("database", "dsn"): dsn}), Output(as_json=as_json)

    async def preview() -> tuple[dict[str, object], list[str]]:
        async with looking(settings.database) as connection:
            name = f"{connection.info.dbname} on {connection.info.host}:{connection.info.port}"
            owed, found = dict(await copies.owed(connection)), await schedules.statuses(connection)
        late = {f"{one.application}/{one.name}": one.next_at for one in found if one.overdue_seconds}
        return {"database": name, "deliveries": owed, "missedTicksSince": late}, [
            f"Database {name}: {sum(owed.values())} deliveries to retire.",
            *(f"  {destination}: {count}" for destination, count in owed.items()),
            *(f"  {schedule}: the ticks since {at.isoformat()}" for schedule, at in late.items()),
        ]

    async def run(case: str) -> int:
        async with acting(settings.database) as connection:
            await _outwait_copied_heartbeats(connection)
            ticks = {
                f"{one.application}/{one.name}": Cron(one.cron, one.timezone).after(
                    one.next_at.astimezone(UTC) + timedelta(seconds=one.overdue_seconds)
                )
                for one in await schedules.statuses(connection)
                if one.overdue_seconds
            }
            name = actor_name(actor)
            return await copies.retire_all(connection, ticks, case=case, actor=name, authorization=authorization)

    document, lines = asyncio.run(preview())
    if case is None or dry_run:
        output.emit(document | {"retired": 0}, *lines)
        return ExitCode.DONE
    for line in lines:
        output.note(line)
    if not yes:
        confirm(output, "They will not be delivered, so this database must be a copy.")
    with output.progress("retiring"):
        count = asyncio.run(run(case))
    output.emit(document | {"retired": count}, f"{count} deliveries retired.")
    return ExitCode.DONE


async def _outwait_copied_heartbeats(connection: Session) -> None:
    """A fresh copy has those of production's dispatchers. They expire, but a connected dispatcher renews its own."""
    first = await copies.last_heartbeat(connection)
    for _ in range(HEARTBEAT_SECONDS_MAX):
        if first is None or await copies.last_heartbeat(connection) != first:
            return
        await asyncio.sleep(1)
