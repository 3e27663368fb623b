"""The reasons why a legacy table cannot be dropped although all its visible rows are processed (BOOT-09)."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Final, NamedTuple

from seapost.store import bootstrap as store

if TYPE_CHECKING:
    from seapost.store.legacy_sources import Sources
    from seapost.upkeep.bootstrap.reading import LegacyReader

EXAMPLES_MAX: Final = 5
CONFLICTS: Final = frozenset({"reused_revision", "late_event_type", "corrected_rows"})
"""What `--accept-conflicts` accepts."""
UNSEEN: Final = frozenset({"missed_rows", "row_security", "source_unchecked"})
"""What `LegacyOutbox.partial` accepts."""


class BootstrapProblem(NamedTuple):
    """A stable name, the number of rows if it is known, and a message with the remedy."""

    name: str
    rows: int | None
    message: str


def changed(keys: Sequence[str]) -> Iterator[BootstrapProblem]:
    """Rows that no longer match their events; `keys` has only the first ones."""
    if keys:
        yield BootstrapProblem("changed_rows", None, f"rows changed or arrived during verification: {_some(keys)}")


def undelivered(reading: LegacyReader, migration_id: int) -> Iterator[BootstrapProblem]:
    """Imported events without a delivery. An earlier release, or a change of routes, can leave them."""
    source, seen = reading.source, set[tuple[str, str]]()
    for destination in (None, *source.destinations) if source.destinations else ():
        for pair, rows in store.undelivered(reading.connection, migration_id, destination).items():
            if pair not in seen and source.must_reach(reading.active, pair, destination):
                seen |= {pair} if destination is None else set()
                yield BootstrapProblem(
                    "undelivered",
                    rows,
                    f"{rows} imported events of {pair[0]} have no delivery to {destination or 'any destination'}; "
                    "route that version and run `seapost destination replay --undelivered`, or list its class in "
                    "`unrouted`",
                )


def reused_revisions(
    reading: LegacyReader, migration_id: int, refused: Mapping[str, store.Revision]
) -> Iterator[BootstrapProblem]:
    """Rows whose revision new code has used; `refused` has the revisions of quarantined rows."""
    for is_quarantined, outcome in (
        (True, "are quarantined; append them again with new revisions"),
        (False, "are imported too, so consumers get two events with one revision; check those aggregates"),
    ):
        rows, first = store.reused_revisions(
            reading.connection, migration_id, refused, is_quarantined=is_quarantined, limit=EXAMPLES_MAX
        )
        if rows:
            shown = ", ".join(
                f"row {key}" if kind is None else f"row {key}: {kind} {name!r} revision {revision}"
                for key, kind, name, revision in first
            )
            yield BootstrapProblem(
                "reused_revision",
                rows,
                f"{rows} rows have a revision that another event has used ({shown}) and {outcome}, then pass "
                "--accept-conflicts",
            )


def late_types(keys: Sequence[str]) -> Iterator[BootstrapProblem]:
    """Valid rows that are quarantined because the import's delivery set lacks their type."""
    if keys:
        yield BootstrapProblem(
            "late_event_type",
            len(keys),
            f"{len(keys)} valid rows ({_some(keys)}) are quarantined because their type first appeared after the "
            "import began; append them again, then pass --accept-conflicts",
        )


def corrected(keys: Sequence[str]) -> Iterator[BootstrapProblem]:
    """Rows that are valid now. The quarantine has only what they were."""
    if keys:
        yield BootstrapProblem(
            "corrected_rows",
            len(keys),
            f"{len(keys)} rows ({_some(keys)}) became valid after they were quarantined, and are not imported; append "
            "them again, then pass --accept-conflicts",
        )


def unseen(sources: Sources, migration_id: int) -> Iterator[BootstrapProblem]:
    """Rows that exist, or may exist, behind the source and are not in it."""
    source, otherwise = sources.relations[0], "or set `partial = True` if it is meant to show only some rows"
    for one in sources.relations:
        if one.restricted:
            yield BootstrapProblem(
                "row_security",
                None,
                f"row security on {one.name} can hide rows from {', '.join(one.restricted)}; add a policy `for select "
                f"using (true)` or use a role with BYPASSRLS, {otherwise}",
            )
    if source.definition is None:
        return
    if unreadable := ", ".join(one.name for one in sources.relations if not one.is_readable):
        message = f"{source.name} cannot be compared with {unreadable}; grant SELECT on that, {otherwise}"
        yield BootstrapProblem("source_unchecked", None, message)
        return
    stale = [(one, rows) for one in sources.relations if one.is_materialized and (rows := sources.stale(one))]
    for one, rows in stale:
        message = f"{one.name} lacks {rows} new or changed rows; run `refresh materialized view {one.name}`"
        yield BootstrapProblem("stale_view", rows, message)
    if not sources.tables:
        yield BootstrapProblem(
            "source_unchecked", None, f"{source.name} names no table; select from the table, {otherwise}"
        )
    elif not stale and (rows := sources.missed(migration_id)):
        tables = ", ".join(one.name for one in sources.tables)
        message = f"{source.name} lacks {rows} rows of {tables}; correct the view, {otherwise}"
        yield BootstrapProblem("missed_rows", rows, message)


def _some(keys: Sequence[str]) -> str:
    return ", ".join(keys[:EXAMPLES_MAX]) + (", ..." if len(keys) > EXAMPLES_MAX else "")
