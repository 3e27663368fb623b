"""A queue in which tenants take turns (F23)."""

from collections import deque
from collections.abc import Hashable, Iterator
from typing import Final

DEFAULT_TENANT: Final = "organization/default"
"""The tenant of events that were appended without one, as claims and `status` name it."""
SHARED_LIMIT: Final = "events without a tenant share one limit; pass `tenant=` to `append` to give each its own"


class Turns[ItemT]:
    """First in, first out for each tenant, and round robin among tenants."""

    def __init__(self) -> None:
        self._queues: dict[Hashable, deque[ItemT]] = {}
        self._tenants: deque[Hashable] = deque()

    def __bool__(self) -> bool:
        return bool(self._tenants)

    def __iter__(self) -> Iterator[ItemT]:
        return (item for queue in self._queues.values() for item in queue)

    def add(self, tenant: Hashable, item: ItemT) -> None:
        """Queue an item behind those of its tenant."""
        if tenant not in self._queues:
            self._queues[tenant] = deque()
            self._tenants.append(tenant)
        self._queues[tenant].append(item)

    def take(self) -> ItemT:
        """Remove the oldest item of the tenant whose turn it is."""
        queue = self._queues[self._tenants[0]]
        if len(queue) > 1:
            self._tenants.rotate(-1)
        else:
            del self._queues[self._tenants.popleft()]
        return queue.popleft()
