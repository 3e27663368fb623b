"""Describes a destination's limit per tenant for `seapost status`."""

from typing import Final

from seapost.model.turns import DEFAULT_TENANT, SHARED_LIMIT
from seapost.store.status import DestinationRecord

NAMED_MAX: Final = 5


def limit_notes(queue: DestinationRecord) -> list[str]:
    """The limit, and the tenants whose deliveries wait because of it."""
    if queue.tenant_concurrency is None:
        return []
    notes, tenants = [f"at most {queue.tenant_concurrency} running per tenant"], queue.tenants_at_limit
    if tenants:
        more = f" and {len(tenants) - NAMED_MAX} more" if len(tenants) > NAMED_MAX else ""
        notes.append(f"waiting at that limit: {', '.join(tenants[:NAMED_MAX])}{more}")
    return [*notes, SHARED_LIMIT] if DEFAULT_TENANT in tenants else notes
