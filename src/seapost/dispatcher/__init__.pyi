from .destination import Destination
from .dispatcher import Dispatcher
from .liveness import LoopHeartbeat, LoopStatus
from .settings import DestinationSettings, DispatcherSettings, pool_size

__all__ = [
    "Destination",
    "DestinationSettings",
    "Dispatcher",
    "DispatcherSettings",
    "LoopHeartbeat",
    "LoopStatus",
    "pool_size",
]
