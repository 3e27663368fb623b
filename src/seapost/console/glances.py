"""What only the console reads: a line of each listed payload, the features in use, and projections' backlogs."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable
from contextlib import suppress
from typing import Any, Final, LiteralString, cast
from uuid import UUID

from seapost.console.visit import Visit
from seapost.model.delivery_set import ProjectionTarget
from seapost.model.error_text import bounded_message
from seapost.model.inspection import ProjectionRecord
from seapost.runtime import Operator
from seapost.runtime.masking import shown_payload
from seapost.runtime.operator.projection_notices import read_change
from seapost.store.calls import call_async
from seapost.store.inspection import ENVELOPES, PROJECTION_BACKLOG, UNUSED_FEATURES
from seapost.store.status import COUNT_CEILING
from seapost.telemetry.catalog import LogEvent
from seapost.telemetry.logging import get_logger

_IDENTIFIER: Final = re.compile(r"(^|_)(id|number)$|[a-z](Id|ID|Number)$")
_log = get_logger("seapost.console")


async def read(operator: Operator, query: LiteralString, *arguments: object) -> list[tuple[Any, ...]]:
    """Run a query of `store.inspection` on the page's connection."""
    async with operator.readers.connection() as connection:
        return await call_async(connection, query, arguments)


async def unused_features(operator: Operator) -> set[str]:
    """The sections that have nothing to show. A consumer's own database may have projections."""
    found = {name for (name,) in await read(operator, UNUSED_FEATURES)}
    return found if operator.settings.is_one_database else found - {"projections"}


async def backlog(operator: Operator, one: ProjectionRecord) -> dict[str, object]:
    """A version's deliveries in this outbox and, if readers see it, its change that needs a remedy."""
    [(waiting, failing, quarantined)] = await read(operator, PROJECTION_BACKLOG, one.name, one.version, COUNT_CEILING)
    async with operator.readers.connection() as connection:
        target = ProjectionTarget(one.name, one.version)
        change = one.is_current and await read_change(connection, operator.readers, operator.settings, target)
    return {"waiting": waiting - failing, "failing": failing + quarantined, "change": change}


async def previews(visit: Visit, operator: Operator, event_ids: Iterable[UUID]) -> dict[UUID, str | None]:
    """Masked, and empty without the payloads permission. The read is logged, as that of a whole payload is."""
    if not visit.user.payloads or not (found := dict(await read(operator, ENVELOPES, [*{*event_ids}]))):
        return {}
    _log.info(LogEvent.PAYLOAD_VIEWED, actor=visit.user.name, event_ids=sorted(found))
    return {event_id: _line(envelope, operator.settings.display.masked_fields) for event_id, envelope in found.items()}


def _line(envelope: bytes, hidden: tuple[str, ...]) -> str | None:
    """A stored payload is sorted by name, so identifiers are moved to the front, and long values are cut."""
    with suppress(ValueError, LookupError, TypeError, AttributeError):  # a damaged event must not hide the list
        fields = cast("dict[str, object]", shown_payload(envelope, hidden))
        texts = {name: json.dumps(value, ensure_ascii=False) for name, value in fields.items() if value is not None}
        names = sorted(texts, key=lambda name: not _IDENTIFIER.search(name))
        return bounded_message(", ".join(f"{name}: {bounded_message(texts[name], 40)}" for name in names), 140)
    return None
