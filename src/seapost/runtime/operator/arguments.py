"""Validates the operator client's arguments and cursors."""

import re
from collections.abc import Collection
from datetime import UTC, datetime
from typing import Final
from uuid import UUID

from seapost.model.errors import InvalidSetting
from seapost.model.inspection import GapRecord
from seapost.store.status import QuarantineKey, QuarantineRecord

PAGE_MAX: Final = 1_000
TEXT_MAX: Final = 500
ID_MAX: Final = 2**63 - 1
BAD_CURSOR: Final = "cursor: must be the complete `next` of the previous page."

_UNSTORABLE: Final = re.compile("[\x00\ud800-\udfff]")


def check_times(**times: object) -> None:
    """Raise `InvalidSetting` unless each is None or a datetime with a time zone."""
    for name, at in times.items():
        if at is not None and (not isinstance(at, datetime) or at.utcoffset() is None):
            raise InvalidSetting(f"{name}: must be a datetime with a time zone.")


def check_uuid(event_id: UUID | str) -> UUID:
    """Parse an event ID."""
    try:
        return UUID(str(event_id))
    except ValueError:
        raise InvalidSetting("event_id: must be a UUID.") from None


def check_uuids(event_ids: UUID | str | Collection[UUID | str]) -> list[UUID]:
    """Parse one event ID or several."""
    if isinstance(event_ids, str) or not isinstance(event_ids, Collection):
        return [check_uuid(event_ids)]
    return [check_uuid(one) for one in event_ids]


def check_limit(value: int, name: str = "limit", maximum: int = PAGE_MAX) -> int:
    """Return a count from 1 to `maximum`."""
    if type(value) is not int or not 1 <= value <= maximum:
        raise InvalidSetting(f"{name}: must be an integer from 1 to {maximum}.")
    return value


def check_texts(**values: object) -> None:
    """Require each value to be None or a short string that PostgreSQL accepts."""
    for name, value in values.items():
        if value is not None and (not isinstance(value, str) or len(value) > TEXT_MAX or _UNSTORABLE.search(value)):
            raise InvalidSetting(f"{name}: must be text of at most {TEXT_MAX} characters, without NUL.")


def parse_id_cursor(cursor: str | None, default: int = ID_MAX) -> int:
    """Parse the cursor of a list that is ordered by a serial number."""
    if cursor is not None and not re.fullmatch("[0-9]{1,18}", cursor):
        raise InvalidSetting(BAD_CURSOR)
    return default if cursor is None else int(cursor)


def quarantine_cursor(last: QuarantineRecord) -> str:
    """The cursor that follows this record."""
    return f"{last.quarantined_at.astimezone(UTC).isoformat()}/{last.event_id}/{last.destination}"


def parse_quarantine_cursor(cursor: str) -> QuarantineKey:
    """Parse the `next` of a quarantine page, or raise `InvalidSetting`."""
    check_texts(cursor=cursor)
    try:
        at, event_id, destination = cursor.split("/", 2)
        return QuarantineKey(datetime.fromisoformat(at).astimezone(UTC), UUID(event_id), destination)
    except ValueError, OverflowError:
        raise InvalidSetting(BAD_CURSOR) from None


def gap_cursor(last: GapRecord) -> str:
    """The cursor that follows this gap. Only its last part can contain a slash."""
    at = last.first_seen_at.astimezone(UTC).isoformat()
    return f"{at}/{last.expected_revision}/{last.producer}/{last.aggregate_kind}/{last.aggregate_id}"


def parse_gap_cursor(cursor: str | None) -> tuple[datetime, str, str, str, int]:
    """Parse the `next` of a page of gaps."""
    if cursor is None:
        return datetime.min.replace(tzinfo=UTC), "", "", "", 0
    if _UNSTORABLE.search(cursor):
        raise InvalidSetting(BAD_CURSOR)
    try:
        at, revision, producer, kind, key = cursor.split("/", 4)
        return datetime.fromisoformat(at).astimezone(UTC), producer, kind, key, parse_id_cursor(revision)
    except ValueError, OverflowError:
        raise InvalidSetting(BAD_CURSOR) from None
