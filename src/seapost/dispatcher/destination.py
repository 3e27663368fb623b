"""A destination as a program gives it to the dispatcher: its settings and its transport.

The *transport* carries a batch to the consumer and returns the outcomes, by a call in this process, HTTP or a broker
(`transport/protocol.py`). `link.py` uses it, and replaces it if it gets stuck.
"""

from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial

from seapost.dispatcher.settings import DestinationSettings
from seapost.model.delivery import Claim
from seapost.model.outcome import Outcome
from seapost.transport.lookup import ReceiptLookup
from seapost.transport.protocol import Transport

Observer = Callable[[Claim, Outcome], object]


@dataclass(frozen=True, slots=True)
class OpenDestination:
    """A destination's settings and transport. The caller must close the transport.

    Attributes:
        lookup: asks the consumer whether it still has a receipt, to detect that its database was restored from a
            backup (`receipt_check.py`). By default the transport's own, if any.
        reopen: builds the destination anew, with a fresh transport, when no request gets out. The dispatcher closes
            the transports that it replaces or builds.
        on_outcome: called with each claim that the consumer has tried, and its outcome.
    """

    settings: DestinationSettings
    transport: Transport
    lookup: ReceiptLookup | None = None
    reopen: Callable[[], OpenDestination] | None = None
    on_outcome: Observer | None = field(default=None, kw_only=True)

    @classmethod
    def replaceable(cls, settings: DestinationSettings, open_transport: Callable[[], Transport]) -> OpenDestination:
        """A destination with a transport from `open_transport`, which the dispatcher calls again if it is stuck."""
        return cls(settings, open_transport(), reopen=partial(cls.replaceable, settings, open_transport))
