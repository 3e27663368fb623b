"""Orders the events of one request for a projection version that applies one event at a time (ORD-02).

A projection is an inbox that derives tables from events. An aggregate is the entity that an event is about, and a
revision numbers its events. `Receiving` builds a `SerialQueue` for each request, and `blocked` is asked before each
transaction starts.

They run in the order of their IDs, except that an aggregate's revisions always ascend. An event that is unfinished or
must be retried blocks those behind it. What a failure means for later requests is decided in SQL; see
`sql/functions/ordering/retried.sql`.

For example, a request has the IDs 1 (invoice A, revision 2), 2 (invoice B, revision 1) and 3 (invoice A, revision 1).
They run in the order 2, 3, 1, because 1 must wait for A's first revision. If 2 fails, neither of the others starts.
"""

from collections.abc import Hashable, Mapping, Sequence

from seapost.inbox.receiving.examine import Accepted
from seapost.model.causes import blocks_serial_queue
from seapost.model.outcome import Outcome
from seapost.transport.protocol import IncomingDelivery


def serial_order(events: Sequence[tuple[int, Hashable, int]]) -> list[int]:
    """The positions of these (ID, aggregate, revision), by ID, but each after its aggregate's lower revisions."""
    latest: dict[Hashable, int] = {}
    ranks: list[tuple[int, int, int, int]] = []
    for position, (event_id, key, revision) in sorted(enumerate(events), key=lambda one: (one[1][2], one[1][0])):
        latest[key] = rank = max(event_id, latest.get(key, 0))
        ranks.append((rank, revision, event_id, position))
    return [position for *_, position in sorted(ranks)]


class SerialQueue:
    """The deliveries of one request, including those that were refused, but not a second copy of an event.

    Attributes:
        ranks: for each position in the request, the position in the serial queue.
    """

    def __init__(self, deliveries: Sequence[IncomingDelivery], accepted: Mapping[int, Accepted]) -> None:
        events: list[tuple[int, Hashable, int]] = []
        for position, delivery in enumerate(deliveries):
            if (item := accepted.get(position)) is None:
                events.append((delivery.event_id.int, position, 0))
            else:
                one = item.received.aggregate
                events.append((delivery.event_id.int, (item.received.producer, one.kind, one.id), one.revision))
        self.ranks = {position: rank for rank, position in enumerate(serial_order(events))}
        firsts = {deliveries[position].event_id.int: position for position in reversed(range(len(deliveries)))}
        self._firsts = [at for at in self.ranks if firsts[events[at][0]] == at]

    def blocked(self, starting: set[int], outcomes: Mapping[int, Outcome]) -> set[int]:
        """Those of the starting positions that would overtake an event which is unfinished, or has failed."""
        rest = starting.intersection(self._firsts)
        for position in self._firsts:
            if position in rest:
                rest.remove(position)
            elif not rest or position not in outcomes or blocks_serial_queue(outcomes[position]):
                break
        return rest
