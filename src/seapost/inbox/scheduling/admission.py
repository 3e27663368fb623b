"""Decides in which order a request's events get their transactions, and which of them must run alone.

`Scheduler` passes each request's validated events through `admit`, before they wait in its `Backlog`. An event gets a
sort key, and perhaps a *partition*: a group of events that must not overtake each other.

- The events of a *run*, which are several events of one ordering key, keep the request's order and form a partition.
- A projection, which derives tables from events, may apply one event at a time. All its events then form one partition,
  in the order of its *serial queue* (`serial_queue.py`).
- Any other `DecidingInbox`, whose handlers build their own receipts, has methods that say both (`deciding/inbox.py`).
- Other events have no partition. They are grouped by the kind of handler, and then sorted by priority and ID.

A *suspect* is an event whose transaction has failed when it could not be divided further. For example, one of 50 events
raises, and raises again alone. When the dispatcher retries it, it gets a transaction of its own at once, and so does
not roll back 49 others again.
"""

from collections.abc import Mapping, Sequence
from typing import Final

from seapost.inbox.deciding.inbox import DecidingInbox, events_max_of
from seapost.inbox.deciding.transaction import arrived
from seapost.inbox.failures import HandlerTimedOut
from seapost.inbox.handlers.handler import Handler
from seapost.inbox.inbox import Inbox
from seapost.inbox.receiving.examine import Accepted
from seapost.inbox.scheduling.answers import Answers
from seapost.inbox.scheduling.backlog import OpenRequest, Pending
from seapost.inbox.scheduling.pacing import (
    DECIDING_TRANSACTION_SECONDS,
    EVENTS_MAX,
    TRANSACTION_SECONDS,
    BatchPace,
    Pace,
)
from seapost.inbox.scheduling.workers import Workers
from seapost.model.task_names import priority_of

SUSPECTS_MAX: Final = 10_000


class Admission:
    """Prepares events for the backlog of one inbox; all methods run on the event loop."""

    def __init__(self, inbox: Inbox, workers: Workers, answers: Answers) -> None:
        self._inbox = inbox
        self._workers = workers
        self._answers = answers
        self._suspects: dict[int, None] = {}  # ids of events that caused a rollback, oldest first
        self.paces = {handler.event: _new_pace(inbox, handler) for handler in inbox.handlers.values()}

    def admit(self, request: OpenRequest, items: Mapping[int, Accepted]) -> list[Pending]:
        """Give each event its sort key and the largest transaction that it may join.

        An event gets a failure instead if its earlier calls still hang, or if the inbox's `order` method raises.
        """
        inbox, refuses = self._inbox, self._workers.refuses
        events: list[Pending] = []
        for position, item in items.items():
            event_id, handler = item.delivery.event_id, item.handler
            pace = self.paces[handler.event]
            group = id(pace) if handler.batch_max else handler.is_async  # keeps the events of a batch together
            rank = -priority_of(item.delivery.event_type, item.opened.payload)
            order = (group, rank, event_id.int) if item.run is None else (-1, item.run.int, position)
            partition = item.run
            try:
                if refuses(event_id):
                    raise HandlerTimedOut
                if request.serial_queue:
                    order, partition = request.serial_queue.ranks[position], inbox.key
                elif isinstance(inbox, DecidingInbox):
                    order, partition = inbox.order(arrived(item)), inbox.partition(arrived(item))
            except Exception as error:  # noqa: BLE001 - `order` is application code
                request.outcomes[position] = self._answers.failed(item.delivery, error)
                continue
            is_alone = event_id.int in self._suspects or (request.has_tenant_limit and _outlives_split(inbox, item))
            events.append(Pending(item, request, position, pace, order, partition, 1 if is_alone else EVENTS_MAX, rank))
        return events

    def suspect(self, events: Sequence[Pending]) -> None:
        """These events have caused a rollback, so each runs alone when it comes again."""
        self._suspects.update((event.item.event_id.int, None) for event in events)
        while len(self._suspects) > SUSPECTS_MAX:
            del self._suspects[next(iter(self._suspects))]


def _new_pace(inbox: Inbox, handler: Handler) -> Pace:
    """The `Pace` of a handler that has not run yet. It will learn how many events should share a transaction."""
    if handler.batch_max is not None:
        return BatchPace(1 if inbox.transaction_per_event else handler.batch_max)
    if not isinstance(inbox, DecidingInbox):
        return Pace(TRANSACTION_SECONDS, 1 if inbox.transaction_per_event else EVENTS_MAX)
    pace = Pace(DECIDING_TRANSACTION_SECONDS, 1 if inbox.transaction_per_event else events_max_of(inbox))
    pace.seconds = 0.0  # skip the first lone event: the slow work is in `prepare`, which wants whole batches
    return pace


def _outlives_split(inbox: Inbox, item: Accepted) -> bool:
    """Whether the event must run alone if its destination limits the concurrent events of each tenant.

    When a shared transaction stalls, it is rolled back and its events run again. A synchronous handler's thread cannot
    be stopped, so it would go on beside its repeat, and exceed the limit.
    """
    return not (item.handler.is_async or item.handler.batch_max or isinstance(inbox, DecidingInbox))
