"""What a batch handler gets beside its events.

A function of `@inbox.batch` is called once with a list of events (`transactions/batch_transaction.py`). It can also
take two parallel lists: each event's metadata, and each result of `prepare`, the function that does an event's slow
work before the transaction.

An event that a handler appends inherits the tenant of the event being handled. If the list has events of tenants A and
B, there is no one tenant to inherit. So the append raises `TenantsMixed`, and the inbox rolls back and splits the
batch.
"""

from collections.abc import Sequence
from functools import cached_property
from typing import Protocol

from seapost.contracts.envelope import Tenant
from seapost.inbox.failures import TenantsMixed
from seapost.inbox.handlers.metadata import Received


class _Item(Protocol):
    @property
    def received(self) -> Received: ...

    @property
    def prepared(self) -> object: ...


class BatchMetadata:
    """The metadata of several events.

    Attributes:
        refusal: the error of an append that could not inherit a tenant. It is kept in case the handler catches it.
    """

    def __init__(self, items: Sequence[_Item]) -> None:
        self._items = items
        self.refusal: TenantsMixed | None = None

    @property
    def received(self) -> list[Received]:
        """The metadata of each event."""
        return [item.received for item in self._items]

    @property
    def prepared(self) -> list[object]:
        """The result of `prepare` for each event."""
        return [item.prepared for item in self._items]

    @cached_property
    def _tenants(self) -> list[Tenant]:
        return list({one.tenant for one in self.received})

    def tenant(self) -> Tenant:
        """The tenant that an append in the handler inherits. Raises `TenantsMixed` if the events have several."""
        if len(self._tenants) > 1:
            self.refusal = TenantsMixed()
            raise self.refusal
        return self._tenants[0]
