"""Carries out and prints route plans, for `seapost routes` and `seapost migrate --app`."""

import asyncio
from collections.abc import Iterable, Sequence
from dataclasses import asdict

from seapost.contracts.delivery_set import DeliverySetMember
from seapost.model.task_names import TYPE_PREFIXES
from seapost.outbox import routes
from seapost.outbox.application import Application
from seapost.outbox.routes import RoutePlan
from seapost.outbox.unseen import Readers
from seapost.runtime.cli.output import Block, Fields, Table
from seapost.runtime.databases import acting
from seapost.runtime.deployment.routes import log_activation, migrator_settings
from seapost.runtime.lifecycle.identity import actor_name
from seapost.store.route_differences import missed
from seapost.store.streams import subscriptions
from seapost.telemetry.metrics import release


def deploy_all(
    applications: Sequence[Application], dsn: str, lock_timeout_seconds: float, readers: Readers, *, dry_run: bool
) -> tuple[list[dict[str, object]], list[Block]]:
    """Apply the routes of all these applications or of none; return the plans as JSON and as text."""

    async def act() -> tuple[list[RoutePlan], list[str]]:
        async with acting(migrator_settings(dsn, lock_timeout_seconds).database) as connection:
            if dry_run:
                plans = [
                    await routes.plan(connection, one, readers=readers, keep_versions=True, keep_in_use=True)
                    for one in applications
                ]
                return plans, []
            async with connection.transaction():
                await connection.execute("set transaction isolation level read committed")
                plans = [
                    await routes.deploy(
                        connection,
                        one,
                        source_release=f"{one.name}, seapost {release()}",
                        actor=actor_name(None),
                        keep_in_use=True,
                        readers=readers,
                        keep_versions=True,
                    )
                    for one in applications
                ]
            notices = [f"{one.message} {one.advice}" for one in await missed(connection)]
            notices += [f"{one.stream}: {one.advice}" for one in await subscriptions(connection) if one.missed]
            return plans, notices

    plans, notices = asyncio.run(act())
    blocks: list[Block] = []
    for found in plans:
        name = found.definition.delivery_set_version
        if dry_run:
            blocks += plan_blocks(found)
        else:
            log_activation(found)
            if not found.definition.members or not all(map(_is_queue, found.definition.members)):
                blocks.append(summary(name, activated=found.active_version != name, activating=True))
            blocks += [
                f"+ queue {one.destination}" if _is_queue(one) else f"+ route {one.event_type} to {one.destination}"
                for one in found.added
            ]
            blocks += [*setting_changes(found), *removals(found), *found.warnings]
        blocks += [*found.in_use.notes, *breaking_changes(found)]
    blocks += notices
    return [plan_document(found) for found in plans], blocks


def _is_queue(member: DeliverySetMember) -> bool:
    """A project that has only tasks declares no routes or delivery sets, so it is told about its queues."""
    return member.event_type.startswith(TYPE_PREFIXES)


def summary(name: str, *, activated: bool, activating: bool) -> str:
    """What `apply` did about the delivery set."""
    if activated:
        return f"activated delivery set {name}"
    return f"delivery set {name} is already active" if activating else f"registered delivery set {name}, not activated"


def plan_document(found: RoutePlan) -> dict[str, object]:
    """A plan as JSON."""
    return {
        "changes": found.changes,
        "activeVersion": found.active_version,
        "deliverySetVersion": found.definition.delivery_set_version,
        "deliverySetDefinitionDigest": found.definition.delivery_set_definition_digest,
        "added": [member.to_json() for member in found.added],
        "removed": [member.to_json() for member in found.removed],
        "eventsAdded": [list(pair) for pair in found.events_added],
        "eventsRemoved": [list(pair) for pair in found.events_removed],
        "kept": [member.to_json() for member in found.kept],
        "inUse": [list(one) for one in found.in_use.entries],
        "warnings": found.warnings,
        "renames": [asdict(one) for one in found.renames],
        "unchecked": [list(pair) for pair in found.unchecked],
        "breaking": [
            {
                "eventType": one.event_type,
                "eventSchemaVersion": one.schema_version,
                "pointer": one.pointer,
                "problem": one.problem,
            }
            for one in found.breaking
        ],
        "schedules": list(found.schedules),
        "ordered": dict(found.ordered),
        "fairLanes": {name: {"from": before, "to": after} for name, (before, after) in found.fair_lanes.items()},
        "tenantConcurrency": {name: {"from": old, "to": new} for name, (old, new) in found.tenant_concurrency.items()},
    }


def plan_blocks(found: RoutePlan) -> list[Fields | str | Table]:
    """A plan as text."""
    if not found.changes:
        state = "would stay active" if found.in_use.entries else "matches the declared routes"
        return [f"delivery set {found.active_version} {state}", *found.warnings]
    rows = [("+", *_row(member)) for member in found.added] + [("-", *_row(member)) for member in found.removed]
    version, active = found.definition.delivery_set_version, found.active_version
    blocks: list[Fields | str | Table] = (
        [] if version == active else [f"delivery set {version} would replace {active or 'none'}"]
    )
    if rows:
        blocks.append(Table(("", *_COLUMNS), rows))
    blocks += [f"+ event {kind}, schema version {version}" for kind, version in found.events_added]
    blocks += [f"- event {kind}, schema version {version}" for kind, version in found.events_removed]
    return [*blocks, *setting_changes(found), *found.warnings]


def removals(found: RoutePlan) -> list[str]:
    """One line for each route or event that the new delivery set lacks."""
    changed = {member.key()[:3] for member in found.added}
    return [
        f"{'~' if one.key()[:3] in changed else '-'} route {one.event_type}, "
        f"schema version {one.event_schema_version}, to {one.destination}"
        for one in found.removed
    ] + [f"- event {kind}, schema version {version}" for kind, version in found.events_removed]


def breaking_changes(found: RoutePlan, *, accepted: bool = False) -> list[str]:
    """A line for each breaking change, and the remedy."""
    lines = [f"{'accepted ' if accepted else ''}breaking change: {change}" for change in found.breaking]
    if lines and not accepted:
        lines.append("give the event a new version, or run `seapost routes apply` with --accept-breaking")
    return lines


def setting_changes(found: RoutePlan) -> list[str]:
    """A line for each declared destination setting or schedule that differs."""
    lanes = [f"fair_lanes of {name}: from {before} to {after}" for name, (before, after) in found.fair_lanes.items()]
    lanes += [
        f"tenant_concurrency of {name}: from {before or 'no limit'} to {after or 'no limit'}"
        for name, (before, after) in found.tenant_concurrency.items()
    ]
    lanes += [
        f"concurrent of {one.name}@{one.version}: {'on' if one.concurrent else 'off'}" for one in found.concurrent
    ]
    lanes += found.schedules
    return lanes + [f"ordering of {name}: {'on' if ordered else 'off'}" for name, ordered in found.ordered.items()]


_COLUMNS = ("event type", "schema", "destination", "consumer", "receipt", "mandatory")


def _row(member: DeliverySetMember) -> tuple[object, ...]:
    return (
        member.event_type,
        member.event_schema_version,
        member.destination,
        member.consumer_name,
        f"{member.expected_receipt_type}@{member.expected_receipt_schema_version}",
        member.mandatory,
    )


def members_table(members: Iterable[DeliverySetMember], title: str) -> Table:
    """Routes as a table."""
    return Table(_COLUMNS, [_row(member) for member in members], title)
