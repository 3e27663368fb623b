"""Shows the state of partitions and purges, for `seapost retention`."""

from seapost.runtime.cli.output import Block, Table
from seapost.store.retention import SourceStatus
from seapost.upkeep.retention import Removal


def source_document(one: SourceStatus) -> dict[str, object]:
    """The state of one source, as JSON."""
    return {
        "source": one.source_kind,
        "partitions": one.partition_count,
        "ahead": one.ahead_count,
        "floorAt": one.floor_at,
        "dueAt": one.due_at,
        "behindEvents": one.behind_events,
        "behindHours": round(one.behind_seconds / 3600, 1),
    }


def status_table(found: list[SourceStatus]) -> Table:
    """The state of all sources."""
    columns = ("source", "partitions", "ahead", "purged up to", "overdue (estimate)", "hours overdue")
    rows = [
        (
            one.source_kind,
            one.partition_count,
            f"{one.ahead_count} of {one.ahead_wanted}",
            one.floor_at,
            f"{one.behind_events} events",
            round(one.behind_seconds / 3600, 1),
        )
        for one in found
    ]
    return Table(columns, rows)


def removal_document(one: Removal, limit: int) -> dict[str, object]:
    """A purge or its plan, as JSON."""
    return {
        "source": one.source_kind,
        "run": one.run_id,
        "before": one.border_at,
        "examined": one.examined,
        "left": one.left,
        "stayed": one.stay_counts,
        "examples": [{"eventId": event_id, "reason": reason} for event_id, reason in one.examples[:limit]],
        "refusal": one.refusal,
        "archives": one.manifest_digests,
    }


def removal_blocks(one: Removal, limit: int, verb: str) -> list[Block]:
    """A purge or its plan, with up to `limit` events that stay."""
    blocks: list[Block] = [f"{one.source_kind} before {one.border_at}: {one.left} of {one.examined} events {verb}"]
    if one.refusal is not None:
        blocks.append(f"refused: {one.refusal}")
    if one.examples:
        blocks.append(Table(("event", "kept because"), one.examples[:limit]))
    return blocks
