"""An inbox whose handlers build their own receipts, to record what they decided.

An ordinary receipt says only that an event was applied. Here it can also say how, for example that billing work was
scheduled. A projection, which derives tables from events, is built on this class. It applies the events of each
aggregate, such as an invoice, in the order of their revisions. `transaction.py` runs the handlers.

```python
inbox = seapost.DecidingInbox(
    "metering", destination="metering", receipt=MeteringReceipt, moment="committed_at", receipts=RECEIPTS
)


@inbox.consumer(AttemptFinalized, prepare=read_the_owner)
def advance(transaction, event, context):
    ...
    return MeteringReceipt.assemble(**context.common, outcome="work_scheduled")
```

As in every inbox, the transaction first locks its events, so a second copy of one waits for the first one's commit and
then gets its receipt. The handlers run, and their receipts are stored in the same transaction. A subclass can override
`begin` to return a `Round`, which keeps state for all those handlers, such as rows that it has read in one query.

| The handler | Its writes | Receipt | Outcome |
|---|---|---|---|
| returns the receipt | committed | stored | acknowledged; every redelivery gets the same bytes |
| returns a `Retry` | committed (AMB-17) | none | retryable; the redelivery runs the handler again |
| raises | rolled back | none | as in every inbox |

Slow work that needs no lock, such as reading another service, belongs in `prepare`, which runs before the transaction
(AMB-35). It gets the events of a batch together, and its results reach the handlers as `context.prepared`.
"""

import hmac
from collections.abc import Callable, Hashable, Mapping, Sequence
from dataclasses import dataclass, replace
from types import MappingProxyType
from typing import Any, Final, NoReturn, Protocol, Self
from uuid import UUID

from psycopg import Connection

from seapost.contracts.content_addressed import Quad
from seapost.contracts.digest import ALGORITHM
from seapost.contracts.events import Event
from seapost.contracts.receipt_registry import ReceiptRegistry
from seapost.contracts.receipts import Receipt
from seapost.inbox.deciding.receipts import DecidedReceipts
from seapost.inbox.handlers.handler import ARGUMENTS_MAX, Handler, count_arguments, is_async
from seapost.inbox.handlers.metadata import Received
from seapost.inbox.handlers.signatures import require_event_class
from seapost.inbox.inbox import Inbox, TakesSecond
from seapost.model.delivery_set import ProjectionTarget
from seapost.model.errors import InvalidSetting, Reject, Retry
from seapost.model.outcome import ErrorCode
from seapost.store import inbox as store

TRANSACTION_EVENTS_MAX: Final = 128
"""Maximum events per transaction; each takes an entry of the server's lock table."""


@dataclass(frozen=True, slots=True)
class Arrived:
    """An event as passed to `prepare` and to the methods of a `DecidingInbox`, before its handler runs.

    Attributes:
        envelope: the canonical JSON of the whole event.
        envelope_sha256: its digest, in hexadecimal.
        prepared: in `begin`, the result of `prepare`. None if there is no `prepare` or it decided the outcome.
    """

    event: Event
    received: Received
    envelope: bytes
    envelope_sha256: str
    prepared: Any = None


class LazyArrived(Arrived):
    """Gets its `event` on first use, so that code that reads only metadata causes no decoding."""

    __slots__ = ("_take_event",)

    @classmethod
    def of(cls, take_event: Callable[[], Event], **fields: object) -> Self:
        """Leave the slot `event` empty, for `__getattr__` to fill."""
        arrived = object.__new__(cls)
        for name, value in fields.items():
            object.__setattr__(arrived, name, value)
        object.__setattr__(arrived, "_take_event", take_event)
        return arrived

    def __getattr__(self, name: str) -> Any:  # noqa: ANN401 - the type of any attribute
        if name == "event":
            object.__setattr__(self, name, self._take_event())
        return object.__getattribute__(self, name)


@dataclass(frozen=True, slots=True)
class Deciding:
    """The `context` argument of a `DecidingInbox` or `Projection` handler.

    Attributes:
        prepared: the result of `prepare` for this event, or None.
        common: values for the standard receipt fields, by Python name: reference, destination, consumer, event and
            commit timestamp.
        committed_at: the commit timestamp recorded in this transaction's receipts.
        surrounding: the result of `begin` for this transaction.
    """

    received: Received
    envelope: bytes
    envelope_sha256: str
    committed_at: str
    prepared: Any
    common: Mapping[str, str]
    surrounding: Any = None


Prepare = Callable[[Sequence[Arrived]], Sequence[object]]
"""Called with the new events of one handler; one result for each, in order.

A result that is a `Retry` or `Reject` is the event's outcome. A raised `Retry` applies to all the events.
"""

Verdict = Retry | Reject | None
"""What a `Round` decides before a handler runs: the event's outcome, or None to let it run."""

NOT_STARTED: Final = Retry("the transaction ended before this event", code="deferred")
"""The result, as a `Round` sees it, of an event whose handler did not run. A later transaction takes it."""


class RevisionAwaited(Retry):
    """A projection's event waits for an earlier revision of its aggregate."""

    def __init__(self, revision: int) -> None:
        self.revision = revision
        super().__init__(f"revision {revision} of the aggregate has not been applied", code=ErrorCode.REVISION_GAP)


class Round(Protocol):
    """State shared by the handlers of one transaction. Positions refer to the events passed to `begin`."""

    def verdict(self, position: int, results: Sequence[object]) -> Verdict:
        """None lets the handler run; anything else is the outcome. `results` are those of the earlier events."""
        _ = position, results
        return None

    def close(self, results: Sequence[object]) -> None:
        """Called after the last handler. Each result is a receipt, or the exception that is the event's outcome."""
        ...


class DecidingInbox(Inbox):
    """An inbox whose synchronous handlers build and return their own receipts (DLV-19, SET-11).

    Args:
        name: the consumer's name in the delivery set.
        destination: the destination to serve. Defaults to `name`.
        receipt: the receipt type that handlers return.
        moment: Python name of the receipt's commit timestamp field.
        receipts: the application's receipt types. Their checks run before commit, so the inbox never stores a receipt
            that the dispatcher would reject.
        projection: the projection version, if `receipt` is a projection receipt.
        key: the key under which receipts are stored. Defaults to `name`.
        transaction_per_event, handler_timeout_seconds: see `Inbox`.

    Raises:
        ContractError: the name or destination is invalid, or the receipt type is not registered.
        InvalidSetting: `moment` or `projection` does not match the receipt type.
    """

    def __init__(
        self,
        name: str,
        *,
        destination: str | None = None,
        receipt: type[Receipt],
        moment: str = "committed_at",
        receipts: ReceiptRegistry,
        projection: ProjectionTarget | None = None,
        key: str | None = None,
        transaction_per_event: bool = False,
        handler_timeout_seconds: float | None = None,
    ) -> None:
        kind = receipts.get(receipt.__name__, receipt.schema_version)
        super().__init__(
            name,
            destination=destination,
            transaction_per_event=transaction_per_event,
            handler_timeout_seconds=handler_timeout_seconds,
        )
        self.key = self.name if key is None else key
        self.projection = projection
        self.decisions = self.receipts = DecidedReceipts(
            kind, moment=moment, consumer_name=self.name, destination=self.destination, key=self.key, target=projection
        )
        self._prepares: dict[type[Event], Prepare] = {}
        self._prepared = MappingProxyType(self._prepares)

    def consumer[EventT: Event, ResultT](  # pyright: ignore[reportIncompatibleMethodOverride] - its `prepare` takes a list
        self, event: type[EventT], *, prepare: Prepare | None = None
    ) -> Callable[[TakesSecond[EventT, ResultT]], Callable[..., ResultT]]:
        """Register the decorated function as the handler of one event type and schema version (SET-39).

        It must be synchronous, take `(transaction, event, context)` and return a receipt or a `Retry`. It runs in a
        thread; `transaction` is a psycopg `Connection` and `context` is a `Deciding`. Returning `Retry` commits the
        handler's writes, while raising it rolls them back.

        Raises:
            InvalidSetting: the event already has a handler, the function is `async def` or has the wrong signature, or
                the inbox has started.
        """
        require_event_class(event)

        def register[Function: Callable[..., Any]](function: Function) -> Function:
            if is_async(function) or count_arguments(function) != ARGUMENTS_MAX:
                raise InvalidSetting(
                    "A DecidingInbox handler must be a synchronous function of (transaction, event, context)."
                )
            self._register(replace(Handler.of(event, function), decides=True))
            if prepare is not None:
                self._prepares[event] = prepare
            return function

        return register

    def effect(self, event: type[Event], **_options: Any) -> NoReturn:
        """Not supported: this inbox builds its receipts inside a transaction."""
        raise InvalidSetting(
            f"{event.event_type}: DecidingInbox does not support effect handlers; use an ordinary Inbox."
        )

    def batch(self, event: type[Event], **_options: Any) -> NoReturn:
        """Not supported: each handler call returns the receipt of one event."""
        raise InvalidSetting(
            f"{event.event_type}: DecidingInbox does not support batch handlers; "
            "override `begin`, or use `Projection.on_many`."
        )

    @property
    def prepares(self) -> Mapping[type[Event], Prepare]:
        """The `prepare` functions by event type and schema version. They run before the transaction."""
        return self._prepared

    def order(self, item: Arrived, /) -> tuple[object, ...]:
        """Return the event's sort key within a transaction."""
        return (item.received.event_id.int,)

    def partition(self, item: Arrived, /) -> Hashable:
        """Events of one partition run in `order`, never concurrently; by default the first element of `order`."""
        return repr(self.order(item)[:1])

    def begin(self, transaction: Connection[Any], items: Sequence[Arrived], /) -> Round | None:
        """Called once in each transaction, with its new events, before the first handler."""
        _ = transaction, items
        return None


@dataclass(frozen=True, slots=True)
class Conflicting:
    """Returned when the stored receipt differs from the expected one, which is not disclosed (RCP-07)."""


def read_decided(
    connection: Connection[Any], inbox: DecidingInbox, *, quad: Quad, event_id: str, event_digest: str
) -> Receipt | Conflicting | None:
    """Look up one receipt. Return it, None if it does not exist, or `Conflicting` on a mismatch (RCP-09).

    The receipt's full identity, the event ID and the event digest (hexadecimal) must match. The caller must compare any
    other fields. Receipts cannot be listed.

    Raises:
        psycopg.Error: the query failed.
    """
    receipts = inbox.decisions
    stored = store.read_sync(
        connection,
        consumer=inbox.key,
        event_id=UUID(event_id),
        event_digest=bytes.fromhex(event_digest),
        receipt_ref=quad.ref,
        receipt_digest=bytes.fromhex(quad.digest),
    )
    if stored.result == "not_found":
        return None
    if stored.receipt_ref is None or stored.candidate is None or stored.committed_at is None:
        return Conflicting()
    if (quad.schema_version, quad.digest_algorithm_version) != (receipts.schema_version, ALGORITHM):
        return Conflicting()
    receipt = receipts.restore(stored.candidate, reference=stored.receipt_ref, committed_at=stored.committed_at)
    return receipt if hmac.compare_digest(receipt.event_id, event_id) else Conflicting()


def events_max_of(inbox: DecidingInbox) -> int:
    """The most events of one transaction.

    Each event takes a lock. A projection that applies one event at a time has only one transaction open, so that one
    may take twice as many.
    """
    return TRANSACTION_EVENTS_MAX * (2 if inbox.is_in_line else 1)
