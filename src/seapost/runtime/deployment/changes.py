"""What a framework's migration command says about Seapost's part in it."""

from seapost.database.installer import MigrationReport
from seapost.model.task_names import TYPE_PREFIXES
from seapost.outbox.routes import RoutePlan


def schema_changes(report: MigrationReport) -> list[str]:
    """A line if the schema was changed, or is newer, and one if the database is paused after a restore."""
    paused = [] if report.hold is None else [f"Seapost: {report.hold}"]
    if report.plan.is_newer:
        return [f"Seapost: {report.to_text().strip()}", *paused]
    roles = "in single-role mode" if report.plan.is_single_role else "with the roles seapost_*"
    return [f"Seapost: migrated the schema to {report.number_after:04d} {roles}", *paused] if report.changed else paused


def route_changes(plan: RoutePlan) -> list[str]:
    """A line for each queue or other route that was added, removed or kept."""
    return [
        f"Seapost: {verb} the queue {route.destination}"
        if route.event_type.startswith(TYPE_PREFIXES)
        else f"Seapost: {verb} the route {route.event_type} -> {route.destination}"
        for verb, routes in (("added", plan.added), ("removed", plan.removed))
        for route in routes
    ] + [f"Seapost: {note}" for note in plan.in_use.notes]
