"""One destination of a dispatcher: its settings, its transport and its dedicated delivery loops."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from seapost.dispatcher.breaker import Breaker
from seapost.dispatcher.claim import Claimer
from seapost.dispatcher.context import Context
from seapost.dispatcher.deliver import Deliverer
from seapost.dispatcher.intake import Intake
from seapost.dispatcher.lane import Lane, Parts
from seapost.dispatcher.lanes import Lanes
from seapost.dispatcher.liveness import LoopStatus
from seapost.dispatcher.receipt_check import CheckedDelivery
from seapost.dispatcher.renew import Leases
from seapost.dispatcher.settings import DestinationSettings
from seapost.dispatcher.stall import StallWatch
from seapost.dispatcher.wake import Sleeper, Wake
from seapost.transport.lookup import ReceiptLookup
from seapost.transport.protocol import Transport


@dataclass(frozen=True, slots=True)
class Destination:
    """A destination's settings and transport. The caller must close the transport.

    Attributes:
        lookup: asks the consumer for a receipt, to detect a restore. By default the transport's `has_receipt`, if any.
        reopen: builds the destination anew, with a fresh transport, when no request gets out. The dispatcher closes
            the transports that it replaces or builds.
    """

    settings: DestinationSettings
    transport: Transport
    lookup: ReceiptLookup | None = None
    reopen: Callable[[], Destination] | None = None

    def __post_init__(self) -> None:
        """Keep the transport's lookup, also if the transport is wrapped later."""
        object.__setattr__(self, "lookup", self.lookup or getattr(self.transport, "has_receipt", None))

    @classmethod
    def replaceable(cls, settings: DestinationSettings, open_transport: Callable[[], Transport]) -> Destination:
        """A destination with a transport from `open_transport`, which the dispatcher calls again after a stall."""
        return cls(settings, open_transport(), reopen=partial(cls.replaceable, settings, open_transport))


class DestinationLoops:
    """The loops of one destination, and the ways to wake them."""

    def __init__(self, context: Context, destination: Destination, *, leases: Leases, listener: Sleeper | None) -> None:
        settings = destination.settings
        self.settings = settings
        self._wake = Wake(
            settings.name,
            listener,
            poll_seconds=context.settings.poll_seconds[:-1],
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
        self.watch = StallWatch(context, destination)
        has_lookup = destination.lookup is not None
        self.checked = CheckedDelivery(context, settings.name, self.watch, self.watch.lookup) if has_lookup else None
        intake = Intake(context, settings, claimer=self._claimer, wake=self._wake, breaker=self.breaker)
        keeps_order = getattr(destination.transport, "keeps_order", None)
        deliverer = Deliverer(context, settings, self.checked or self.watch, leases, keeps_order)
        parts = Parts(intake, deliverer, self.breaker, self._wake, self.watch, self.checked)
        self.lanes = Lanes(context, settings, partial(Lane, context, settings, parts))
        context.metrics.declare_destination(settings.name)

    @property
    def is_idle(self) -> bool:
        """Whether it claims again only when it is woken."""
        return self._wake.is_idle

    def progress(self) -> list[LoopStatus]:
        """The heartbeat of each lane, and an overdue status if no request gets out."""
        return [*(lane.heartbeat.status() for lane in self.lanes.all), *filter(None, [self.watch.status()])]

    def nudge(self) -> None:
        """Wake the claim loop, because a delivery may be due or shutdown has begun."""
        self._wake.nudge()

    def sweep(self) -> None:
        """Scan the whole queue now, because notifications may have been lost (F72)."""
        self._claimer.sweep()
        self._wake.nudge()
