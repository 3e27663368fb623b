"""The dispatcher: claims due deliveries, sends them to their consumers, and stores what became of each.

Start with `loop.py`, which takes one destination through `claim.py`, `request.py` and `settle.py`. These terms recur:

- A *delivery* is one event on its way to one destination. A job is a delivery, and its queue is the destination.
- To *claim* a delivery is to take a lease on it. A `Claim` is one leased delivery.
- A *request* sends a batch of claims to the consumer, which may be an inbox in this process.
- To *settle* a delivery is to store its outcome and end its lease: acknowledge, retry or quarantine.
- A *member* is one route of the delivery set: an event type and version, with its destination.
- A *suspect* is a delivery whose last attempt got no answer, so it may have crashed its consumer.
- A *run* is several consecutive events of one ordering key, claimed together.
- A *serial queue* has the events of a projection that applies one event at a time.
"""

import lazy_loader

__getattr__, __dir__, __all__ = lazy_loader.attach_stub(__name__, __file__)  # pyright: ignore[reportUnknownVariableType]
