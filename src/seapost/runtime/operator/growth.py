"""Reports a retention policy that is missing or does not run."""

from datetime import timedelta
from typing import Final

import psycopg

from seapost.database.doctor import Finding, FindingKind
from seapost.model.commands import in_django
from seapost.runtime.databases import Session
from seapost.runtime.settings import MaintenanceSettings
from seapost.store import deletion as store

_OLD: Final = timedelta(days=7)
_IDLE: Final = timedelta(days=1)
_UNMAINTAINED: Final = timedelta(days=2)  # the manual asks for a daily pass


async def unmaintained(connection: Session, given: MaintenanceSettings | None) -> list[str]:
    """A notice if `archive_to` is set and nothing runs it."""
    if given is None or given.archive_to is None:
        return []
    idle = await store.unmaintained(connection)
    notice = (
        f"maintenance.archive_to is set, but nothing has run it for {idle.days} days, so no event is archived; run "
        f"`seapost maintain` daily{'' if in_django() else ', or start a worker with --maintain'}"
    )
    return [notice] if idle > max(_UNMAINTAINED, timedelta(seconds=2 * given.every_seconds)) else []


async def growth_findings(connection: Session, given: MaintenanceSettings) -> list[Finding]:
    """At most one warning. A damaged schema or a role that may not inspect is reported anyway."""
    try:
        found, notices = await store.growth(connection), await unmaintained(connection, given)
    except psycopg.ProgrammingError, psycopg.errors.InvalidFunctionDefinition:
        return []
    if notices:
        [text] = notices
    elif found.deletes:
        if found.idle is None or found.idle < _IDLE:
            return []
        text = "no pass of maintenance.delete_after_days has finished for a day; run a worker with it, and read its log"
    elif given.delete_after_days is not None and found.needs_archives:
        text = "maintenance.delete_after_days will be refused: a projection or application needs the history"
    elif found.has_archives or given.archive_to or given.delete_after_days or found.age is None or found.age < _OLD:
        return []
    else:
        remedy = "archive_to" if found.needs_archives else "delete_after_days, or maintenance.archive_to"
        text = f"this database has grown for {found.age.days} days with no retention policy; set maintenance.{remedy}"
    return [Finding(FindingKind.WARNING, "retention", text)]
