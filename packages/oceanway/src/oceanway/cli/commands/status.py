"""`oceanway status`: the backlog of each database and destination."""

from __future__ import annotations

import asyncio
from dataclasses import astuple
from typing import TYPE_CHECKING, Annotated, Any

import typer

from oceanway.cli.commands import payments
from oceanway.cli.exit_codes import ExitCode
from oceanway.cli.options import ConfigOption, JsonOption
from oceanway.installation.layout import Database, Kind, process_of
from oceanway.installation.settings import Settings, load_settings
from oceanway.upkeep.store import expired_last_day, session
from oceanway.upkeep.stuck import stuck_runs
from seapost.internal import Output, RoleTimeouts, SessionOptions, Table, connect_async, part_dsn

if TYPE_CHECKING:
    from seapost.internal import DestinationRecord

LOOKING = RoleTimeouts(10.0, 5.0, 10.0)
"""A read-only command has shorter timeouts than any worker (F83)."""
COLUMNS = ("database", "destination", "pending", "leased", "quarantined", "oldest seconds")
STUCK_COLUMNS = ("stuck run", "account", "reserved", "currency", "age seconds", "cause")
REVIEW_COLUMNS = ("call in review", "tenant", "account", "reserved", "currency", "cause", "detail")
REVIEW_KEYS = ("id", "tenant", "account", "held", "currency", "cause", "detail")
STUCK_KEYS = ("runId", "accountId", "held", "currency", "ageSeconds", "cause")


def status(
    config: ConfigOption = None,
    as_json: JsonOption = False,
    limit: Annotated[int, typer.Option("--limit", min=1, max=100_000, help="Maximum stuck runs to list.")] = 100,
) -> ExitCode:
    """Show pending, leased and quarantined deliveries per database and destination, and what needs an operator.

    Exits with 7 if there is a stuck run, a served call in review, an unbooked payment, a quarantined delivery that no
    operator has acknowledged, or a dump that waits for `oceanway restored`.
    """
    from oceanway.api.payments import unbooked  # noqa: PLC0415 - for this command alone
    from oceanway.api.reviews import most_unanswered, undecided  # noqa: PLC0415

    settings = load_settings(config)
    output = Output(as_json=as_json)
    records, pause = asyncio.run(_read_destinations(settings))
    rows = [_row(database, record) for database, found in records.items() for record in found]
    stuck = stuck_runs(settings, limit)
    runs = [astuple(one) for one in stuck.runs]
    with session(settings, Kind.AUDIT, Database.BILLING) as billing:
        kept, kept_count = unbooked(billing, None, 0, limit)
        calls, call_count = undecided(billing, 0, limit)
        most, expired = most_unanswered(billing), expired_last_day(billing)
    served = calls[0]["served"] if calls else 0
    document = {
        "destinations": [
            dict(
                zip(("database", "destination", "pending", "leased", "quarantined", "oldestSeconds"), row, strict=True)
            )
            for row in rows
        ],
        "hold": pause,
        "stuckRuns": [dict(zip(STUCK_KEYS, run, strict=True)) for run in runs],
        "stuckRunCount": stuck.total,
        "unbookedPayments": [one.model_dump(mode="json", exclude={"reported_at"}) for one in kept],
        "unbookedPaymentCount": kept_count,
        "reviews": [{name: one[name] for name in REVIEW_KEYS} for one in calls],
        "reviewCount": call_count,
        "unansweredCount": call_count - served,
        "mostUnanswered": most,
        "expiredLastDayCount": expired,
    }
    listed = [Table(STUCK_COLUMNS, runs), f"{len(runs)} of {stuck.total} stuck runs, oldest first"] if runs else []
    if kept:
        listed += [payments.table(kept), f"{len(kept)} of {kept_count} unbooked payments; see `oceanway payment`"]
    if calls := calls[:served]:
        table = Table(REVIEW_COLUMNS, [[one[name] for name in REVIEW_KEYS] for one in calls])
        listed += [table, f"{len(calls)} of {served} calls in review; see `oceanway review`"]
    free = f"Unanswered calls, which reserve nothing: {call_count - served}; see `oceanway review --cause unanswered`"
    if most:
        tenant = "" if most["tenant"] == "default" else f" of tenant {most['tenant']}"
        free += f"\nAccount {most['account']}{tenant} has the most: {most['count']}"
    notes = [free] if call_count > served else []
    if expired != 0:
        count = expired or "not counted in time"
        notes.append(f"Calls that expired without usage in the last day: {count}; see `oceanway runs --state expired`")
    output.emit(document, Table(COLUMNS, rows), *listed, *notes, *filter(None, [pause]))
    return ExitCode.CHECK_FAILED if pause or listed or any(row[4] for row in rows) else ExitCode.DONE


async def _read_destinations(settings: Settings) -> tuple[dict[Database, list[DestinationRecord]], str | None]:
    """Also returns the message of the first database that is paused after a restore."""
    from seapost.internal import copies  # noqa: PLC0415 - for this command alone
    from seapost.internal import status as store  # noqa: PLC0415

    found: dict[Database, list[DestinationRecord]] = {}
    pause = None
    for database in Database:
        dsn = part_dsn(settings.process_dsn(process_of(Kind.AUDIT, database.value)), "status", program="oceanway")
        async with await connect_async(dsn, SessionOptions(LOOKING), autocommit=True) as connection:
            every = await store.destinations(connection)
            pause = pause or await copies.pause_notice(connection)
        found[database] = [one for one in every if one.destination in settings.dispatched(database)]
    return found, pause


def _row(database: Database, record: DestinationRecord) -> tuple[Any, ...]:
    oldest = None if record.oldest_seconds is None else round(record.oldest_seconds, 1)
    return (
        database.value,
        record.destination,
        record.pending,
        record.leased,
        record.quarantined_unacknowledged,
        oldest,
    )
