"""Routes deliveries among the versions of a projection, which share a destination and consumer name.

A projection is an inbox that derives tables from events. While the application moves to a new version of it, both
versions have an inbox, each run by a `Receiving`. The worker and the HTTP receiver pass every request through
`Versions`, even for an ordinary consumer with a single inbox.

A delivery refers to the route under which it was stored, called its *member* (`directory.py`). That route never
changes, and names the version that must apply the event (SET-32). For example, just after the switch, a request has
three older events for version 1 and two newer ones for version 2. Each inbox gets its share at the same time, and the
five outcomes are returned in the request's order.
"""

import asyncio
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from time import monotonic

from seapost.inbox.deciding.inbox import DecidingInbox
from seapost.inbox.receipts.reading import CONFLICTING, NOT_FOUND, ReceiptReadRequest, ReceiptReadResult, read_receipt
from seapost.inbox.receiving.directory import MemberDirectory
from seapost.inbox.receiving.receive import Receiving
from seapost.model.delivery import Claim
from seapost.model.delivery_set import Member
from seapost.model.errors import InvalidSetting
from seapost.model.outcome import Outcome
from seapost.transport.inprocess import InProcessTransport
from seapost.transport.occupancy import Occupancy
from seapost.transport.protocol import DeliveryRequest


class Versions:
    """The inboxes of one consumer: usually one, or one for each version of a projection.

    Args:
        receivings: of one database. The first one answers for deliveries that name no version of these.
    """

    def __init__(self, receivings: Sequence[Receiving]) -> None:
        self._receivings = receivings
        self._positions = {one.inbox.projection: position for position, one in enumerate(receivings)}
        self._directory = MemberDirectory(receivings[0].pool)

    def transport(self) -> InProcessTransport:
        """The transport for a dispatcher in this process.

        It tells the dispatcher how much to claim: the size of a batch handler's batches, or how many slots another
        function has and uses. It also says whether the inbox writes start records, which make an effect with one
        attempt start at most once.
        """
        transport, first = InProcessTransport(self.receive, keeps_order=self.keeps_order), self._receivings[0]
        sizes: dict[str, int] = {}
        occupancies: dict[tuple[str, str], partial[Occupancy]] = {}
        for key, handler in first.inbox.handlers.items():
            if handler.batch_max and not handler.prepare:
                sizes[key[0]] = handler.batch_max
            elif len(self._receivings) == 1:
                occupancies[key] = partial(first.occupancy, handler)
        transport.batch_sizes, transport.occupancies = sizes, occupancies
        transport.records_starts = first.records_starts
        return transport

    async def ready(self) -> None:
        """Raise unless every inbox is ready."""
        await asyncio.gather(*(one.ready() for one in self._receivings))

    async def start_sampling(self) -> None:
        """Keep the gauges of these inboxes current until they are closed."""
        await asyncio.gather(*(one.sampler.start() for one in self._receivings))

    def keeps_order(self, claim: Claim) -> bool:
        """Whether the event may come in one request with others of its ordering key (KEY-08)."""
        inbox, member = self._receivings[0].inbox, claim.member
        if len(self._receivings) > 1 or isinstance(inbox, DecidingInbox) or member.consumer_name != inbox.name:
            return False
        handler = inbox.handlers.get((member.event_type, member.schema_version))
        return handler is not None and handler.several_per_key

    async def receive(self, request: DeliveryRequest) -> Sequence[Outcome]:
        """One outcome for each delivery, in order."""
        if len(self._receivings) == 1:
            return await self._receivings[0].receive(request)
        started = monotonic()
        try:
            if not any(one.inbox.require_registration for one in self._receivings):
                await self._directory.accept(request)
            await self._directory.know(delivery.definition for delivery in request.deliveries)
        except Exception:  # noqa: BLE001 - the registry cannot be read, as the first inbox will find and say itself
            return await self._receivings[0].receive(request)
        timeout = request.timeout_seconds and request.timeout_seconds - (monotonic() - started)
        outcomes: dict[int, Outcome] = {}

        async def receive_share(receiving: Receiving, positions: list[int]) -> None:
            deliveries = tuple(request.deliveries[position] for position in positions)
            share = replace(request, deliveries=deliveries, timeout_seconds=timeout)
            outcomes.update(zip(positions, await receiving.receive(share), strict=True))

        await asyncio.gather(*map(receive_share, self._receivings, self._shares(request), strict=False))
        return [outcomes[position] for position in range(len(request.deliveries))]

    async def read(self, request: ReceiptReadRequest) -> ReceiptReadResult:
        """Read one receipt, of whichever version it is."""
        answer = NOT_FOUND
        for one in self._receivings:
            found = await read_receipt(one, request)
            if found.result == "found":
                return found
            if found.result == "conflicting":
                answer = found
        return answer

    def _shares(self, request: DeliveryRequest) -> list[list[int]]:
        """The positions of the deliveries that each inbox gets."""
        shares: list[list[int]] = [[] for _ in self._receivings]
        for position, one in enumerate(request.deliveries):
            member = self._directory.find(one.definition, one.event_type, one.schema_version, request.destination)
            projection = member.projection if isinstance(member, Member) else None
            shares[self._positions.get(projection, 0)].append(position)
        return shares


def by_consumer(receivings: Iterable[Receiving]) -> dict[tuple[str, str], Versions]:
    """The inboxes by destination and consumer name.

    Raises:
        InvalidSetting: two inboxes have the same destination and name, and are not two versions of one projection.
    """
    grouped: dict[tuple[str, str], list[Receiving]] = {}
    for receiving in receivings:
        inbox = receiving.inbox
        key = (inbox.destination, inbox.name)
        others = [one.inbox.projection for one in grouped.setdefault(key, [])]
        if any(
            one is None or inbox.projection is None or one.name != inbox.projection.name or one == inbox.projection
            for one in others
        ):
            raise InvalidSetting(
                f"Two inboxes serve {key[0]} as {key[1]}; only versions of one projection may share both names."
            )
        grouped[key].append(receiving)
    return {key: Versions(found) for key, found in grouped.items()}


async def answer_read(inboxes: Mapping[tuple[str, str], Versions], body: bytes) -> bytes:
    """Answer a read request from these inboxes, by destination and consumer name.

    For a consumer that is not among them, the answer is `conflicting`, which does not count as a lost receipt.
    """
    request = ReceiptReadRequest.decode(body)
    inbox = inboxes.get((request.destination, request.consumer_name))
    return (CONFLICTING if inbox is None else await inbox.read(request)).canonical()
