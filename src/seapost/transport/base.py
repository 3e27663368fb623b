"""What the dispatcher may ask of a transport beyond the public `Transport`, with the defaults."""

from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping, Sequence
from types import MappingProxyType
from typing import override

from seapost.model.delivery import Claim
from seapost.model.outcome import OUTCOMES, Outcome
from seapost.transport.lookup import ReceiptLookup
from seapost.transport.occupancy import Occupancies
from seapost.transport.progress import OnProgress
from seapost.transport.protocol import Transport


class BaseTransport(ABC):
    """A transport as the dispatcher uses it.

    Attributes:
        reports: whether `deliver` calls `on_progress` during a slow request.
        batch_sizes: for each event type that its consumer starts in batches, their size.
        occupancies: of the other event types, if its consumer is in this process.
        records_starts: its consumer is in this process, and obeys `Claim.start`.
        lookup: asks the consumer for a receipt.
        on_resend: to call when an operator has asked for deliveries to be sent again.
    """

    reports = True
    batch_sizes: Mapping[str, int] = MappingProxyType({})
    occupancies: Occupancies = MappingProxyType({})
    records_starts = False
    lookup: ReceiptLookup | None = None
    on_resend: Callable[[], None] | None = None

    @abstractmethod
    async def deliver(
        self, claims: Sequence[Claim], *, timeout_seconds: float, on_progress: OnProgress | None = None
    ) -> Sequence[Outcome]:
        """As in `Transport`."""

    @abstractmethod
    async def aclose(self) -> None:
        """As in `Transport`."""

    def keeps_order(self, claim: Claim) -> bool:  # noqa: ARG002 - for subclasses
        """Whether it may get this claim together with others of its key."""
        return False


class InvalidAnswers(Exception):
    """The transport did not return one outcome for each claim."""


class PlainTransport(BaseTransport):
    """Wraps a transport that has only the public methods, and checks its answers."""

    reports = False

    def __init__(self, transport: Transport) -> None:
        self._transport = transport

    @override
    async def deliver(
        self, claims: Sequence[Claim], *, timeout_seconds: float, on_progress: OnProgress | None = None
    ) -> Sequence[Outcome]:
        answers = await self._transport.deliver(claims, timeout_seconds=timeout_seconds)
        is_whole = isinstance(answers, Sequence) and len(answers) == len(claims)
        if not (is_whole and all(isinstance(answer, OUTCOMES) for answer in answers)):
            raise InvalidAnswers
        return answers

    @override
    async def aclose(self) -> None:
        await self._transport.aclose()
