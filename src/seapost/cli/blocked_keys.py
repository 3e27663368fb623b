"""How `status` and `destination blocked` print blocked keys."""

from collections.abc import Sequence

from seapost.runtime.cli.output import Table
from seapost.store.destination import WAITING_CEILING, BlockedKey


def blocked_document(key: BlockedKey) -> dict[str, object]:
    """One key for `--json`."""
    return {
        "key": key.key,
        "revision": key.revision,
        "eventId": key.event_id,
        "state": key.state,
        "errorCode": key.error_code,
        "availableAt": key.available_at,
        "waiting": key.waiting,
    }


def blocked_table(keys: Sequence[BlockedKey]) -> Table:
    """One row per key."""
    return Table(
        ("blocked key", "revision", "event", "state", "error", "next", "waiting"),
        [
            (key.key, key.revision, key.event_id, key.state, key.error_code, key.available_at, _waiting(key))
            for key in keys
        ],
    )


def _waiting(key: BlockedKey) -> str:
    return f"{key.waiting}+" if key.waiting >= WAITING_CEILING else str(key.waiting)
