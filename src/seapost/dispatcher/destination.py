"""One destination of a dispatcher: its settings, its transport and its dedicated delivery loops."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from seapost.dispatcher.breaker import Breaker
from seapost.dispatcher.claim import Claimer
from seapost.dispatcher.context import Context
from seapost.dispatcher.deliver import Deliverer
from seapost.dispatcher.intake import Intake
from seapost.dispatcher.lane import Lane
from seapost.dispatcher.receipt_check import CheckedDelivery
from seapost.dispatcher.renew import Leases
from seapost.dispatcher.settings import DestinationSettings
from seapost.dispatcher.wake import Sleeper, Wake
from seapost.transport.lookup import ReceiptLookup
from seapost.transport.protocol import Transport


@dataclass(frozen=True, slots=True)
class Destination:
    """A destination's settings and transport. The caller must close the transport.

    Attributes:
        lookup: asks the consumer for a receipt, to detect a restore. By default the transport's `has_receipt`, if any.
    """

    settings: DestinationSettings
    transport: Transport
    lookup: ReceiptLookup | None = None

    def __post_init__(self) -> None:
        """Keep the transport's lookup, also if the transport is wrapped later."""
        object.__setattr__(self, "lookup", self.lookup or getattr(self.transport, "has_receipt", None))


class DestinationLoops:
    """The loops of one destination, and the ways to wake them."""

    def __init__(self, context: Context, destination: Destination, *, leases: Leases, listener: Sleeper | None) -> None:
        settings = destination.settings
        self.settings = settings
        self._wake = Wake(
            settings.name,
            listener,
            poll_seconds=context.settings.poll_seconds,
            stopping=context.stopping,
            rng=context.rng,
        )
        self.breaker = Breaker(
            failures_max=settings.breaker_failures,
            open_seconds=settings.breaker_open_seconds,
            batch_size=settings.batch_size,
            clock=context.clock,
            rng=context.rng,
            on_answer=self._wake.nudge,
        )
        self._claimer = Claimer(context, settings)
        transport, lookup = destination.transport, destination.lookup
        checked = None if lookup is None else CheckedDelivery(context, settings.name, transport, lookup)
        intake = Intake(
            context, settings, claimer=self._claimer, wake=self._wake, breaker=self.breaker, checked=checked
        )
        deliverer = Deliverer(context, settings, checked or transport, leases)
        self.lanes: Iterable[Lane] = [
            Lane(context, settings, number, intake=intake, deliverer=deliverer, breaker=self.breaker, wake=self._wake)
            for number in range(1, settings.lanes + 1)
        ]
        context.metrics.declare_destination(settings.name)

    def nudge(self) -> None:
        """Wake the claim loop, because a delivery may be due or shutdown has begun."""
        self._wake.nudge()

    def sweep(self) -> None:
        """Scan the whole queue now, because notifications may have been lost (F72)."""
        self._claimer.sweep()
        self._wake.nudge()
