"""Connects the services to the processes that host them.

Imports are inside the functions, so that a process loads only the code of its own service.
"""
# ruff: noqa: PLC0415

from __future__ import annotations

from collections.abc import Sequence
from datetime import timedelta
from typing import TYPE_CHECKING, Final

from oceanway.contracts.alerts import WEBHOOK, BalanceLow
from oceanway.contracts.payments import PaymentReported
from oceanway.installation.layout import DESTINATIONS, OWNERS, Database, Kind, Process
from oceanway.installation.schemas import api_tree, owner_tree
from seapost import Destination, ProjectionTarget
from seapost.internal import packaged_tree

if TYPE_CHECKING:
    from oceanway.pipeline.reads.client import Reader
    from oceanway.pipeline.reads.server import Serving
    from oceanway.pipeline.works.loop import Step
    from seapost import Application, Event, Inbox, ReceiptRegistry
    from seapost.internal import SqlTree, SyncPool

CONSUMERS: Final = frozenset(DESTINATIONS.values())
"""The services that consume events."""


def trees_of(database: Database) -> list[SqlTree]:
    """The schemas of one database, in order of installation."""
    trees = [owner_tree(owner) for owner in OWNERS[database]]
    return [*trees, api_tree()] if database is Database.BILLING else trees


def trees_used_by(process: Process) -> list[SqlTree]:
    """The schemas whose functions a process calls. Its login can read their migration history."""
    match process.kind:
        case Kind.DISPATCH:
            return [packaged_tree()]
        case Kind.SERVE:
            return [packaged_tree(), owner_tree(process.subject)]
        case _:
            return trees_of(process.database)


def release(view: str | None = None, *, has_webhook: bool = False, has_stripe: bool = False) -> Application:
    """The routes that all five databases activate. `view` is the version of the operations projection."""
    from oceanway.contracts.release import application

    routes = application() if view is None else application(("operations", view))
    if has_webhook:
        routes.route(BalanceLow, Destination(WEBHOOK, webhook=True))
    if has_stripe:
        routes.event(PaymentReported)
    return routes


def projections_of(owners: Sequence[str], application: Application) -> list[ProjectionTarget]:
    """The projections that the release requires in these owners' databases."""
    if "operations" not in owners:
        return []
    targets = [member.projection_target for member in application]
    wanted = {(one.projection_name, one.projection_version) for one in targets if one.state == "required"}
    return [ProjectionTarget(name, version) for name, version in sorted(wanted)]


def receipts() -> ReceiptRegistry:
    """The receipt types that an acknowledgement may name."""
    from oceanway.contracts.receipts.registry import RECEIPTS

    return RECEIPTS


def events_of(database: Database, *, has_webhook: bool = False, has_stripe: bool = False) -> list[type[Event]]:
    """The events that the owners of a database write."""
    from oceanway.contracts.events import EVENTS

    events = (*EVENTS, *[BalanceLow] * has_webhook, *[PaymentReported] * has_stripe)
    return [event for event in events if event.event_producer == database]


def inboxes_of(owner: str, reader: Reader, versions: Sequence[str] = ()) -> list[Inbox]:
    """The inboxes of an owner, including those of its projections; empty if it consumes no events.

    Args:
        versions: the versions of the owner's projection; by default the first one.
    """
    match owner:
        case "metering":
            from oceanway.pipeline.metering.consumer import build_inbox

            return [build_inbox(reader)]
        case "billing":
            from oceanway.pipeline.billing.consumers import build_inboxes

            return [*build_inboxes(reader)]
        case "operations":
            from oceanway.pipeline.operations.projector import build_projection

            built = [build_projection(reader, version=version) for version in versions] or [build_projection(reader)]
            return [projection.inbox for projection in built]
        case _:
            return []


def register_reads(serving: Serving, pool: SyncPool) -> None:
    """Add every read operation of a service."""
    match serving.owner:
        case "execution":
            from oceanway.pipeline.execution.reads import register
        case "gateway":
            from oceanway.pipeline.gateway.reads import register
        case "metering":
            from oceanway.pipeline.metering.reads import register
        case "operations":
            from oceanway.pipeline.operations.reads import register
        case "billing":
            from oceanway.pipeline.billing import reads_finalization
            from oceanway.pipeline.billing.reads_settlement import register

            reads_finalization.register(serving, pool)
        case _:
            return
    register(serving, pool)


def steps_of(
    loop: str,
    pool: SyncPool,
    reader: Reader,
    *,
    lease: timedelta,
    charge_failed_attempts: bool = False,
    collect_debt: bool = True,
) -> list[tuple[str, Step]]:
    """The steps of a worker process, each with the name of its loop."""
    match loop:
        case "metering":
            from oceanway.pipeline.metering import worker as metering

            runners = metering.build_runners(pool, reader, lease=lease, charge_failed_attempts=charge_failed_attempts)
        case "finalization":
            from oceanway.pipeline.billing.finalization import worker as finalization

            runners = [finalization.FinalizationRunner(pool, reader, lease=lease)]
        case "catch-up":
            from oceanway.pipeline.billing.catch_up import worker as catch_up
            from oceanway.pipeline.billing.late_commands.collector import DebtCollector

            runners = [catch_up.CatchUpRunner(pool, reader, lease=lease), *([DebtCollector(pool)] * collect_debt)]
        case _:
            raise KeyError(loop)
    return [(f"{loop}-{number}", runner.step) for number, runner in enumerate(runners, start=1)]
