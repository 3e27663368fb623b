"""The order in which a projection version applies the events of one call, and where a failure ends the call (ORD-02).

The claim decides what a failure means for later calls; see `line_retried`.
"""

from collections.abc import Hashable, Mapping, Sequence

from seapost.inbox.receiving.examine import Accepted
from seapost.model.causes import blocks_serial_queue
from seapost.model.outcome import Outcome
from seapost.transport.protocol import IncomingDelivery


def serial_order(events: Sequence[tuple[int, Hashable, int]]) -> list[int]:
    """The positions of these (ID, aggregate, revision) by ID, except that each follows its aggregate's lower ones."""
    latest: dict[Hashable, int] = {}
    ranks: list[tuple[int, int, int, int]] = []
    for position, (event_id, key, revision) in sorted(enumerate(events), key=lambda one: (one[1][2], one[1][0])):
        latest[key] = rank = max(event_id, latest.get(key, 0))
        ranks.append((rank, revision, event_id, position))
    return [position for *_, position in sorted(ranks)]


class SerialQueue:
    """The deliveries of one call, including those that were refused, but not a second copy of an event.

    Attributes:
        ranks: for each position in the call, its place in the line.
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
