"""Reports each answer of a transport to a callback."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from seapost.model.delivery import Claim
from seapost.model.outcome import Outcome
from seapost.telemetry.catalog import LogEvent
from seapost.telemetry.logging import get_logger
from seapost.transport.progress import OnProgress, Progress, deliver_with_progress
from seapost.transport.protocol import Transport

Observer = Callable[[Claim, Outcome], object]


@dataclass(frozen=True, slots=True)
class ObservedTransport:
    """Wraps a transport. A failing observer changes no outcome."""

    transport: Transport
    observer: Observer

    async def deliver(
        self, claims: Sequence[Claim], *, timeout_seconds: float, on_progress: OnProgress | None = None
    ) -> Sequence[Outcome]:
        """Deliver, and call the observer once per claim, as soon as its answer is known."""
        unobserved = {claim.fence.event_id: claim for claim in claims}

        def report(progress: Progress) -> None:
            for event_id, outcome in progress.finished.items():
                self._observe(unobserved.pop(event_id, None), outcome)
            if on_progress is not None:
                on_progress(progress)

        outcomes = await deliver_with_progress(self.transport, claims, timeout_seconds, report)
        for claim, outcome in zip(claims, outcomes, strict=True):
            self._observe(unobserved.get(claim.fence.event_id), outcome)
        return outcomes

    def _observe(self, claim: Claim | None, outcome: Outcome) -> None:
        if claim is None:
            return
        try:
            self.observer(claim, outcome)
        except Exception as error:
            log = get_logger("seapost.transport")
            log.error(LogEvent.CALLBACK_FAILED, destination=claim.destination, exc_info=error)  # noqa: TRY400

    async def aclose(self) -> None:
        """Close the wrapped transport."""
        await self.transport.aclose()
