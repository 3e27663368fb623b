"""Reports each answer of a transport to a callback."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from seapost.model.delivery import Claim
from seapost.model.outcome import Outcome
from seapost.telemetry.catalog import LogEvent
from seapost.telemetry.logging import get_logger
from seapost.transport.protocol import Transport

Observer = Callable[[Claim, Outcome], object]


@dataclass(frozen=True, slots=True)
class ObservedTransport:
    """Wraps a transport. A failing observer changes no outcome."""

    transport: Transport
    observer: Observer

    async def deliver(self, claims: Sequence[Claim], *, timeout_seconds: float) -> Sequence[Outcome]:
        """Deliver, then call the observer once per claim."""
        outcomes = await self.transport.deliver(claims, timeout_seconds=timeout_seconds)
        for claim, outcome in zip(claims, outcomes, strict=True):
            try:
                self.observer(claim, outcome)
            except Exception as error:
                log = get_logger("seapost.transport")
                log.error(LogEvent.CALLBACK_FAILED, destination=claim.destination, exc_info=error)  # noqa: TRY400
        return outcomes

    async def aclose(self) -> None:
        """Close the wrapped transport."""
        await self.transport.aclose()
